{{- define "kvstore.configMap" }}
---
{{- $fullname := include "kvstore.fullname" . }}
{{- $installed := dig "data" "nodes" "" (lookup "v1" "ConfigMap" .Release.Namespace $fullname) }}
{{- if and $installed (ne (contains "=https://" $installed) .Values.tls.enabled) }}
{{- fail "tls.enabled cannot change in an upgrade, because nodes with and without TLS cannot form one cluster. See \"TLS\" in docs/how-to/kubernetes.md." }}
{{- end }}
{{- $installedShards := dig "data" "shards" "1" (lookup "v1" "ConfigMap" .Release.Namespace $fullname) }}
{{- if and $installed (eq (eq $installedShards "1") (not (empty .Shard))) }}
{{- fail "shards cannot change from or to 1 in an upgrade. Install another release, and import the data." }}
{{- end }}
{{- if and $installed .Values.restore.enabled (gt (int .Values.shards) (int $installedShards)) }}
{{- fail "An upgrade cannot add shards while restore.enabled is set. If the restore has failed because the backups have more shards, uninstall the release, and install it again with their number. If the cluster already serves its data, set restore.enabled=false." }}
{{- end }}
{{- if and $installed (lt (.Values.shards | default 1 | int) (int $installedShards)) }}
{{- $nodes := lookup "apps/v1" "StatefulSet" .Release.Namespace $fullname }}
{{- if eq (dig "spec" "persistentVolumeClaimRetentionPolicy" "whenDeleted" "" $nodes) "Delete" }}
{{- fail "Without its hooks, this upgrade would delete the data of a shard. Upgrade to storage.whenDeleted=Retain first." }}
{{- end }}
{{- end }}
{{- if and .Release.IsUpgrade (include "kvstore.shardSuffix" .) (not $installed) (lookup "v1" "PersistentVolumeClaim" .Release.Namespace (printf "data-%s-0" $fullname)) }}
{{- fail (printf "%s has the volumes of an earlier shard. If kvstore status does not list it, delete the claims data-%s-*. Otherwise, run helm rollback with the number of the last revision that had the shard." .Shard $fullname) }}
{{- end }}
# The values that depend on the number of nodes. They are not part of any pod template, so scaling restarts no pod.
# NODES always lists every pod: a new cluster is bootstrapped only if none of them has data, so a pod with an empty
# volume waits for the existing cluster instead of starting a second one.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $fullname }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "kvstore.labels" (list . "node") | nindent 4 }}
data:
  replicas: {{ int .Values.replicas | quote }}
  pods-wait-to-stop: "true"
  read-replica-urls: {{ regexReplaceAll "[^,=]+=" (include "kvstore.readReplicas" .) "" | quote }}
  {{- if .Shard }}
  shards: {{ int .Values.shards | quote }}
  shard-addresses: {{ include "kvstore.forEachShard" (list . "kvstore.shardEntry") | trimSuffix "," | quote }}
  {{- end }}
  nodes: {{ include "kvstore.nodes" . | quote }}
  write-quorum: {{ include "kvstore.chosenWriteQuorum" . | quote }}
{{- end }}
{{- include "kvstore.forEachShard" (list . "kvstore.configMap") }}
