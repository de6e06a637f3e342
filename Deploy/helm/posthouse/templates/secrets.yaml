{{- /* What an earlier release has made is kept. */}}
{{- $name := include "posthouse.name" . }}
{{- if not .Values.join.existingSecret }}
{{- $old := lookup "v1" "Secret" .Release.Namespace (printf "%s-join" $name) }}
---
apiVersion: v1
kind: Secret
metadata:
  {{- include "posthouse.metadata" (list . "-join") | nindent 2 }}
data:
  secret: {{ dig "data" "secret" (randAlphaNum 48 | b64enc) $old }}
{{- end }}
{{- if not .Values.tls.existingSecret }}
{{- $old := lookup "v1" "Secret" .Release.Namespace (printf "%s-tls" $name) }}
---
apiVersion: v1
kind: Secret
metadata:
  {{- include "posthouse.metadata" (list . "-tls") | nindent 2 }}
type: kubernetes.io/tls
data:
  {{- if $old }}
  {{- toYaml $old.data | nindent 2 }}
  {{- else }}
  {{- $hosts := list .Values.hostname "localhost" }}
  {{- range list $name (printf "%s-http" $name) (printf "%s-admin" $name) (printf "%s-api" $name) }}
  {{- $short := printf "%s.%s" . $.Release.Namespace }}
  {{- $hosts = concat $hosts (list . $short (print $short ".svc") (print $short ".svc.cluster.local")) }}
  {{- end }}
  {{- $ca := genCA (printf "%s CA" $name) 3650 }}
  {{- $own := genSignedCert $name (list "127.0.0.1") $hosts 3650 $ca }}
  ca.crt: {{ b64enc $ca.Cert }}
  tls.crt: {{ print $own.Cert $ca.Cert | b64enc }}
  tls.key: {{ b64enc $own.Key }}
  {{- end }}
{{- end }}
