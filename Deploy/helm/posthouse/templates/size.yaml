{{- /* The size is changed like `kubectl scale` does it; see Docs/Internals/Membership.md. */ -}}
{{- $name := include "posthouse.name" . -}}
{{- $own := printf "%s-size" $name -}}
{{- $live := lookup "apps/v1" "StatefulSet" .Release.Namespace $name -}}
{{- $role := lookup "rbac.authorization.k8s.io/v1" "Role" .Release.Namespace $own -}}
{{- /* The pods need this right also during a rollback to a chart that lacks it. */ -}}
{{- $isKept := and $live (or (not $role) (dig "metadata" "annotations" "helm.sh/resource-policy" "" $role)) -}}
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{- include "posthouse.metadata" (list . "-size") | nindent 2 }}
  {{- if $isKept }}
  annotations: {helm.sh/resource-policy: keep}
  {{- end }}
rules:
  # By these the pods grow to three, and undo a size that would strand mail.
  - {apiGroups: [apps], resources: [statefulsets], resourceNames: [{{ $name }}], verbs: [get]}
  - {apiGroups: [apps], resources: [statefulsets/scale], resourceNames: [{{ $name }}], verbs: [patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- include "posthouse.metadata" (list . "-size") | nindent 2 }}
  {{- if $isKept }}
  annotations: {helm.sh/resource-policy: keep}
  {{- end }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $own }}}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}, namespace: {{ quote .Release.Namespace }}}
{{- with $size := include "posthouse.newSize" . }}
---
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "posthouse.metadata" (list $ (printf "-size-%s" $size)) | nindent 2 }}
  annotations:
    helm.sh/hook: post-install,post-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  # It must not come to run long after it was asked for.
  activeDeadlineSeconds: 300
  ttlSecondsAfterFinished: 60
  template:
    metadata:
      labels: {{ $.Values.podLabels | default dict | toJson }}
    spec:
      serviceAccountName: {{ $name }}
      restartPolicy: OnFailure
      {{- include "posthouse.placement" $ | nindent 6 }}
      {{- with $.Values.nodeAffinity }}
      affinity: {nodeAffinity: {{ toJson . }}}
      {{- end }}
      securityContext: {{ toJson $.Values.podSecurityContext }}
      containers:
        - name: resize
          image: {{ $.Values.image.repository }}:{{ $.Values.image.tag | default $.Chart.AppVersion }}
          imagePullPolicy: {{ $.Values.image.pullPolicy }}
          command: [bash, /chart/pod, resize, {{ quote $size }}]
          env:
            - {name: SET, value: {{ $name }}}
            - {name: NAMESPACE, value: {{ quote $.Release.Namespace }}}
          resources:
            requests: {cpu: 10m, memory: 32Mi}
            limits: {cpu: 500m, memory: 64Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: chart, mountPath: /chart, readOnly: true}
      volumes:
        - {name: chart, configMap: {name: {{ $name }}}}
{{- end }}
