{{/* Empty without shards. The value is missing if --reuse-values takes those of an earlier chart. */}}
{{- define "kvstore.isSharded" -}}
{{- if gt (.Values.shards | default 1 | int) 1 }}true{{ end -}}
{{- end }}

{{/* Renders a template once for each shard, whose name it gets as .Shard. Without shards that is empty. Takes (list $ name). */}}
{{- define "kvstore.forEachShard" -}}
{{- $root := first . -}}
{{- range $index := until ($root.Values.shards | default 1 | int) -}}
  {{- $shard := include "kvstore.isSharded" $root | empty | ternary "" (printf "shard%d" (add1 $index)) -}}
  {{- include (last $) (dict "Values" $root.Values "Release" $root.Release "Chart" $root.Chart "Files" $root.Files "Shard" $shard) -}}
{{- end -}}
{{- end }}

{{- define "kvstore.shardSuffix" -}}
{{- if and .Shard (ne .Shard "shard1") }}-{{ .Shard }}{{ end -}}
{{- end }}

{{/* One entry of SHARDS, and a comma. */}}
{{- define "kvstore.shardEntry" -}}
{{- $host := printf "%s.%s.svc" (include "kvstore.primaryName" .) .Release.Namespace -}}
{{ .Shard }}={{ $host }}:6390 {{ include "kvstore.scheme" . }}://{{ $host }}:8090,
{{- end }}

{{/* The URL of a shard's primary endpoint, and a space. */}}
{{- define "kvstore.shardUrl" -}}
{{- printf "%s://%s.%s.svc:8090 " (include "kvstore.scheme" .) (include "kvstore.primaryName" .) .Release.Namespace -}}
{{- end }}
