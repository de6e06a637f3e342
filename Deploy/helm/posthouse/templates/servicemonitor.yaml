{{- if .Values.serviceMonitor.enabled -}}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  {{- include "posthouse.metadata" (list . "") | nindent 2 }}
    {{- with .Values.serviceMonitor.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  # The alerts of Deploy/prometheus expect the job `posthouse`, and tell releases apart by the
  # labels namespace and service, which the operator adds.
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels:
      {{- include "posthouse.selector" . | nindent 6 }}
      app.kubernetes.io/component: peers
  endpoints:
    - port: https
      scheme: https
      interval: {{ .Values.serviceMonitor.interval }}
      authorization:
        credentials: {name: {{ quote .Values.serviceMonitor.tokenSecret }}, key: token}
      tlsConfig:
        serverName: {{ .Values.serviceMonitor.serverName | default (printf "%s-http" (include "posthouse.name" .)) }}
        {{- if .Values.serviceMonitor.trustsSecret }}
        ca:
          secret: {name: {{ include "posthouse.tlsSecret" . | quote }}, key: ca.crt}
        {{- end }}
{{- end }}
