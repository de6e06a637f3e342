{{/* Short enough for the label that Kubernetes makes of a StatefulSet's name and revision. */}}
{{- define "posthouse.name" -}}
{{- $name := .Release.Name -}}
{{- if not (contains "posthouse" $name) }}{{ $name = printf "%s-posthouse" $name }}{{ end -}}
{{- /* A Service's name begins with a letter. */ -}}
{{- if regexMatch "^[0-9]" $name }}{{ $name = printf "ph-%s" $name }}{{ end -}}
{{- if gt (len $name) 52 -}}
  {{- $name = printf "%s-%s" (trunc 43 $name) (sha256sum .Release.Name | trunc 8) -}}
{{- end -}}
{{- $name | replace "." "-" -}}
{{- end }}

{{- define "posthouse.selector" -}}
app.kubernetes.io/name: posthouse
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/* Takes the root, and what follows the name. */}}
{{- define "posthouse.metadata" -}}
{{- $root := first . -}}
name: {{ include "posthouse.name" $root }}{{ last . }}
namespace: {{ $root.Release.Namespace | quote }}
labels:
  {{- include "posthouse.selector" $root | nindent 2 }}
{{- end }}

{{- define "posthouse.tlsSecret" -}}
{{ .Values.tls.existingSecret | default (printf "%s-tls" (include "posthouse.name" .)) }}
{{- end }}

{{/* Not empty if the cluster obtains a certificate. Reused values of an older chart lack `acme`. */}}
{{- define "posthouse.hasACME" -}}
{{ if (.Values.acme | default dict).names }}true{{ end }}
{{- end }}

{{- define "posthouse.placement" -}}
enableServiceLinks: false
{{- range list "imagePullSecrets" "nodeSelector" "tolerations" "priorityClassName" }}
{{- if get $.Values . }}
{{ . }}: {{ get $.Values . | toJson }}
{{- end }}
{{- end }}
{{- end }}

{{/* The value `replicas`, or "none". */}}
{{- define "posthouse.askedSize" -}}
{{- if kindIs "invalid" .Values.replicas -}}
  none
{{- else if .Values.autoscaling.enabled -}}
  {{- fail "replicas and autoscaling.enabled are both set; remove replicas" -}}
{{- else if has (int .Values.replicas) (list 1 2) -}}
  {{- fail "a cluster needs three pods; set replicas to 3 or more" -}}
{{- else -}}
  {{- int .Values.replicas -}}
{{- end -}}
{{- end }}

{{/* The size to set now, if any. Only a changed value may shrink the cluster. */}}
{{- define "posthouse.newSize" -}}
{{- $live := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "posthouse.name" .) -}}
{{- $asked := include "posthouse.askedSize" . -}}
{{- $before := dig "metadata" "annotations" "posthouse/asked-size" $asked $live -}}
{{- $grows := gt (int $asked) (dig "spec" "replicas" -1 $live | int) -}}
{{- if and (ne $asked "none") (or $grows (ne $asked $before)) }}{{ $asked }}{{ end -}}
{{- end }}

{{/*
The present size, if the manifest has to repeat it. The chart of 0.3.0 has set the field, and a
field that Helm stops setting falls to 1, unless Helm applies on the server and another has set it.
*/}}
{{- define "posthouse.repeatedSize" -}}
{{- $name := include "posthouse.name" . -}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace $name -}}
  {{- $notes := .metadata.annotations | default dict -}}
  {{- $wasSet := hasKey $notes "posthouse/repeats-size" -}}
  {{- if not (hasKey $notes "posthouse/asked-size") -}}
    {{- /* That chart left it out only in a first revision with its autoscaler. */ -}}
    {{- $scaler := lookup "autoscaling/v2" "HorizontalPodAutoscaler" $.Release.Namespace $name -}}
    {{- $isOurs := dig "metadata" "annotations" "meta.helm.sh/release-name" "" $scaler -}}
    {{- $wasSet = not (and $isOurs (eq $.Release.Revision 2)) -}}
  {{- end -}}
  {{- $isApplied := false -}}
  {{- $isScaled := false -}}
  {{- range .metadata.managedFields -}}
    {{- $isApplied = or $isApplied (and (hasPrefix "helm" .manager) (eq .operation "Apply")) -}}
    {{- $isScaled = or $isScaled (eq (get . "subresource") "scale") -}}
  {{- end -}}
  {{- $isHelm3 := hasPrefix "v3" $.Capabilities.HelmVersion.Version -}}
  {{- if and $wasSet (not (and $isApplied $isScaled (not $isHelm3))) }}{{ .spec.replicas }}{{ end -}}
{{- end -}}
{{- end }}

{{- define "posthouse.settings" -}}
{{- $peers := printf "%s-peers" (include "posthouse.name" .) -}}
# Each pod fills in its name when it starts.
[node]
name = "@POD@"
hostname = {{ toJson .Values.hostname }}
data = "/var/lib/posthouse/data"
zone_file = "/var/lib/posthouse/zone"

[cluster]
name = "{{ include "posthouse.name" . }}"
listen = "{{ include "posthouse.any" . }}:7650"
advertise = "@POD@.{{ $peers }}:7650"
# The first three pods always stay. While one of them is silent, no pod founds a cluster.
join = [
  {{- range until 3 }}
  "{{ include "posthouse.name" $ }}-{{ . }}.{{ $peers }}:7650",
  {{- end }}
  "{{ $peers }}:7650",
]
join_secret_file = "/join/secret"
{{- range .Values.listeners }}

[[listener]]
address = "{{ include "posthouse.any" $ }}:{{ add .port 2000 }}"
{{- $keys := omit . "name" "port" "nodePort" }}
{{- /* YAML reads a bare `off` as false. */}}
{{- if eq (.tls | default "off") "off" }}
{{- $keys = omit $keys "tls" }}
{{- else if not (include "posthouse.hasACME" $) }}
{{- $keys = merge $keys (dict "certificate" "/tls/tls.crt" "key" "/tls/tls.key") }}
{{- end }}
{{- range $key, $value := $keys }}
{{ $key }} = {{ toJson $value }}
{{- end }}
{{- end }}
{{- if kindIs "slice" .Values.allow }}

[relay]
allow = {{ toJson .Values.allow }}
{{- end }}

[delivery]
needs_pool = {{ not .Values.fixedOutgoingAddress }}
{{- with .Values.postmaster }}
postmaster = {{ toJson . }}
{{- end }}

[admin]
listen = "{{ include "posthouse.any" . }}:8680"
certificate = "/tls/tls.crt"
key = "/tls/tls.key"
{{- if .Values.api.enabled }}

[api]
listen = "{{ include "posthouse.any" . }}:8443"
{{- if not (include "posthouse.hasACME" .) }}
certificate = "/tls/tls.crt"
key = "/tls/tls.key"
{{- else if not (hasKey .Values.api "tls") }}
tls = true
{{- end }}
{{- range $key, $value := omit .Values.api "enabled" }}
{{ $key }} = {{ toJson $value }}
{{- end }}
{{- end }}
{{- if include "posthouse.hasACME" . }}

[acme]
listen = "{{ include "posthouse.any" . }}:8402"
{{- range $key, $value := .Values.acme }}
{{ $key }} = {{ toJson $value }}
{{- end }}
{{- end }}
{{- end }}

{{/* The listeners' ports in a pod. */}}
{{- define "posthouse.ports" -}}
{{- $taken := list "peer" 7650 "admin" 8680 "api" 8443 | toStrings -}}
{{- if include "posthouse.hasACME" . }}{{ $taken = concat $taken (list "acme" "8402" "2080") }}{{ end -}}
{{- range .Values.listeners }}
{{- $port := add .port 2000 }}
{{- if or (has .name $taken) (has (toString $port) $taken) }}
  {{- fail (printf "the name or port of the listener %s is taken; choose another" .name) }}
{{- end }}
{{- $taken = concat $taken (list .name (toString $port)) -}}
- {name: {{ quote .name }}, containerPort: {{ $port }}}
{{ end }}
{{- end }}

{{- define "posthouse.any" -}}
{{ ternary "[::]" "0.0.0.0" .Values.ipv6 }}
{{- end }}
