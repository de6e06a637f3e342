apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "posthouse.metadata" (list . "") | nindent 2 }}
data:
  posthouse.toml: |
    {{- include "posthouse.settings" . | nindent 4 }}
  values.toml: {{ toJson .Values.settings }}
  {{- with .Values.apiServerAuthority }}
  ca.crt: {{ toJson . }}
  {{- end }}
  pod: |
    {{- .Files.Get "files/pod" | trim | nindent 4 }}
