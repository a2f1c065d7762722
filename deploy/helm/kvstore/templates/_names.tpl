{{/* Short enough for the suffixes of all Services, and for the revision label of the StatefulSet's pods. */}}
{{- define "kvstore.baseName" -}}
{{- $default := ternary .Release.Name (printf "%s-kvstore" .Release.Name) (contains "kvstore" .Release.Name) -}}
{{- /* A release name can start with a digit, but a Service name cannot. */ -}}
{{- $default = ternary (printf "kvstore-%s" .Release.Name) $default (regexMatch "^[0-9]" .Release.Name) -}}
{{- $name := .Values.fullnameOverride | default $default | replace "." "-" | trunc 48 | trimSuffix "-" -}}
{{- if and (include "kvstore.isSharded" .) (gt (len $name) 40) -}}
  {{- fail (printf "With shards, the name %s can have at most 40 characters. Install a release with a shorter name." $name) -}}
{{- end -}}
{{- $name -}}
{{- end }}

{{/* The prefix of one shard's names. Those of the first shard are the ones that a cluster without shards has. */}}
{{- define "kvstore.fullname" -}}
{{- include "kvstore.baseName" . }}{{ include "kvstore.shardSuffix" . -}}
{{- end }}

{{- define "kvstore.primaryName" -}}
{{- with .Values.primary.service.name }}{{ . }}{{ include "kvstore.shardSuffix" $ }}
{{- else }}{{ include "kvstore.fullname" . }}-primary{{ end -}}
{{- end }}

{{- define "kvstore.secretName" -}}
{{- .Values.auth.existingSecret | default (include "kvstore.baseName" .) -}}
{{- end }}

{{- define "kvstore.tlsSecretName" -}}
{{- .Values.tls.existingSecret | default (printf "%s-tls" (include "kvstore.baseName" .)) -}}
{{- end }}

{{/* The labels that select all pods of the release. */}}
{{- define "kvstore.releaseSelector" -}}
app.kubernetes.io/name: kvstore
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/* The labels that select one component's pods. Takes (list $ component). */}}
{{- define "kvstore.selector" -}}
{{ include "kvstore.releaseSelector" (first .) }}
app.kubernetes.io/component: {{ last . }}
{{- with (first .).Shard }}
kvstore/shard: {{ . }}
{{- end }}
{{- end }}

{{/* The labels of one component's resources. Takes (list $ component). */}}
{{- define "kvstore.labels" -}}
{{- $ := first . -}}
{{ include "kvstore.selector" . }}
app.kubernetes.io/version: {{ $.Chart.AppVersion | replace "+" "_" | quote }}
app.kubernetes.io/managed-by: {{ $.Release.Service }}
helm.sh/chart: {{ printf "%s-%s" $.Chart.Name $.Chart.Version | replace "+" "_" }}
{{- end }}
