{{- define "kvstore.maxReplicas" -}}9{{- end }}

{{- define "kvstore.scheme" -}}
{{- ternary "https" "http" .Values.tls.enabled -}}
{{- end }}

{{/* The value of NODES. */}}
{{- define "kvstore.nodes" -}}
{{- $nodes := list -}}
{{- range until (int .Values.replicas) -}}
  {{- $id := printf "%s-%d" (include "kvstore.fullname" $) . -}}
  {{- $nodes = append $nodes (printf "%s=%s://%s.%s.svc:8080" $id (include "kvstore.scheme" $) $id $.Release.Namespace) -}}
{{- end -}}
{{- join "," $nodes -}}
{{- end }}

{{/* The value is missing if --reuse-values takes those of an earlier chart. */}}
{{- define "kvstore.readReplicaCount" -}}
{{- $count := (.Values.readReplicas).count | default 0 | int -}}
{{- if gt (add $count .Values.replicas) (include "kvstore.maxReplicas" . | int) -}}
  {{- fail (printf "replicas=%d and readReplicas.count=%d make more than nine members. Lower one of them." (int .Values.replicas) $count) -}}
{{- end -}}
{{- $count -}}
{{- end }}

{{/* The read replicas, in the form of NODES. */}}
{{- define "kvstore.readReplicas" -}}
{{- $nodes := list -}}
{{- range until (include "kvstore.readReplicaCount" . | int) -}}
  {{- $id := printf "%s-replica-%d" (include "kvstore.fullname" $) . -}}
  {{- $nodes = append $nodes (printf "%s=%s://%s.%s.svc:8080" $id (include "kvstore.scheme" $) $id $.Release.Namespace) -}}
{{- end -}}
{{- join "," $nodes -}}
{{- end }}

{{/* The names of the pods that a shard has or may get later, as a JSON array. Each has a Service. */}}
{{- define "kvstore.podNames" -}}
{{- $fullname := include "kvstore.fullname" . -}}
{{- $max := include "kvstore.maxReplicas" . | int -}}
{{- $names := list -}}
{{- range until $max }}{{ $names = append $names (printf "%s-%d" $fullname .) }}{{ end -}}
{{- range until (eq (include "kvstore.readReplicaCount" .) "0" | ternary 0 (sub $max 1) | int) -}}
  {{- $names = append $names (printf "%s-replica-%d" $fullname .) -}}
{{- end -}}
{{- toJson $names -}}
{{- end }}

{{- define "kvstore.writeQuorum" -}}
{{- $followers := sub .Values.replicas 1 -}}
{{- if kindIs "invalid" .Values.writeQuorum -}}
  {{- div .Values.replicas 2 -}}
{{- else if or (gt (int .Values.writeQuorum) $followers) (lt (int .Values.writeQuorum) (min 1 $followers)) -}}
  {{- fail (printf "writeQuorum is %d, but must be from %d to %d for replicas=%d. Change it, or set it to null for the default."
      (int .Values.writeQuorum) (min 1 $followers) $followers (int .Values.replicas)) -}}
{{- else -}}
  {{- int .Values.writeQuorum -}}
{{- end -}}
{{- end }}

{{/* The write quorum that the values choose. Empty for the default, which follows the voters. */}}
{{- define "kvstore.chosenWriteQuorum" -}}
{{- if not (kindIs "invalid" .Values.writeQuorum) }}{{ include "kvstore.writeQuorum" . }}{{ end -}}
{{- end }}

{{/* How many nodes can be down while the others still elect a leader and acknowledge writes. */}}
{{- define "kvstore.spareNodes" -}}
{{- $majority := div .Values.replicas 2 | add1 -}}
{{- sub .Values.replicas (max $majority (include "kvstore.writeQuorum" . | add1)) -}}
{{- end }}

{{/* The names that the certificate needs, as a JSON array. */}}
{{- define "kvstore.hosts" -}}
{{- $hosts := include "kvstore.forEachShard" (list . "kvstore.shardHosts") | splitList " " | compact -}}
{{- concat (list "localhost") $hosts .Values.tls.extraHosts | toJson -}}
{{- end }}

{{/* Those of one shard, each followed by a space. They include the nodes that may be added later. */}}
{{- define "kvstore.shardHosts" -}}
{{- $fullname := include "kvstore.fullname" . -}}
{{- $services := list (include "kvstore.primaryName" .) (printf "%s-read" $fullname) (printf "%s-reader" $fullname) -}}
{{- if and .Values.web.enabled (not (include "kvstore.shardSuffix" .)) -}}
  {{- $services = append $services (printf "%s-web" $fullname) -}}
{{- end -}}
{{- range $services -}}
  {{- $host := printf "%s.%s" . $.Release.Namespace -}}
  {{- printf "%s %s %s.svc %s.svc.%s " . $host $host $host $.Values.tls.clusterDomain -}}
{{- end -}}
{{- range include "kvstore.podNames" . | fromJsonArray -}}
  {{- printf "%s.%s.svc " . $.Release.Namespace -}}
{{- end -}}
{{- end }}

{{/*
The value of ALLOWED_HOSTS. Names that end with .svc or .local need no entry. The namespace is no wildcard, because it
can also be a public domain, such as dev.
*/}}
{{- define "kvstore.allowedHosts" -}}
{{- $fullname := include "kvstore.fullname" . -}}
{{- $services := list $fullname (printf "%s-read" $fullname) (include "kvstore.primaryName" .) -}}
{{- range until (include "kvstore.maxReplicas" . | int) -}}
  {{- $services = append $services (printf "%s-%d" $fullname .) -}}
{{- end -}}
{{- $hosts := list (printf "*.svc.%s" .Values.tls.clusterDomain) -}}
{{- range $services -}}
  {{- $hosts = append $hosts (printf "%s.%s" . $.Release.Namespace) -}}
{{- end -}}
{{- concat $hosts (.Values.allowedHosts | default list) | join "," -}}
{{- end }}

{{/* Converts a size such as 2Gi to a number of MiB. */}}
{{- define "kvstore.mebibytes" -}}
{{- $factors := dict "Mi" 1 "Gi" 1024 "Ti" 1048576 -}}
{{- mul (regexFind "^[0-9]+" . | atoi) (get $factors (regexFind "[MGT]i$" .)) -}}
{{- end }}
