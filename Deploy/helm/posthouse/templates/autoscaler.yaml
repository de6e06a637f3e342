{{- if .Values.autoscaling.enabled -}}
{{- if gt (int .Values.autoscaling.minReplicas) (int .Values.autoscaling.maxReplicas) -}}
  {{- fail "autoscaling.minReplicas is above maxReplicas; raise maxReplicas" -}}
{{- end -}}
{{- $name := include "posthouse.name" . -}}
{{- $size := lookup "apps/v1" "StatefulSet" .Release.Namespace $name | dig "spec" "replicas" 0 | int -}}
{{- $isNew := not (lookup "autoscaling/v2" "HorizontalPodAutoscaler" .Release.Namespace $name) -}}
{{- if and $isNew (gt $size (int .Values.autoscaling.maxReplicas)) -}}
  {{- fail (printf "the cluster has %d pods; raise autoscaling.maxReplicas, or scale down first" $size) -}}
{{- end -}}
{{- $resources := .Values.resources | default dict -}}
{{- $byCPU := ne (.Values.autoscaling.by | default "cpu") "bottleneck" -}}
{{- if and $byCPU (not (or ($resources.requests).cpu ($resources.limits).cpu)) -}}
  {{- fail "the autoscaler measures against resources.requests.cpu; set it" -}}
{{- end -}}
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  {{- include "posthouse.metadata" (list . "") | nindent 2 }}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: StatefulSet, name: {{ $name }}}
  minReplicas: {{ .Values.autoscaling.minReplicas }}
  maxReplicas: {{ .Values.autoscaling.maxReplicas }}
  metrics:
    {{- if $byCPU }}
    - type: Resource
      resource:
        name: cpu
        target:
          type: Utilization
          averageUtilization: {{ .Values.autoscaling.targetCPUUtilizationPercentage }}
    {{- else }}
    # Each pod tells the same figure, for the whole cluster.
    - type: Pods
      pods:
        metric: {name: posthouse_nodes_wanted_ratio}
        target: {type: AverageValue, averageValue: "1"}
    {{- end }}
  behavior:
    {{- if not $byCPU }}
    # A short burst is over before a new pod has joined.
    scaleUp:
      stabilizationWindowSeconds: 60
    {{- end }}
    # A pod that leaves copies its mail to the others, which is load too.
    scaleDown:
      stabilizationWindowSeconds: 900
      policies:
        - {type: Pods, value: 1, periodSeconds: 120}
{{- end }}
