{{/* What a node's container shares with the one that restores its data. */}}
{{- define "kvstore.nodeContainer" -}}
{{- $scheme := include "kvstore.scheme" . -}}
{{ include "kvstore.container" (list . .Values.image) }}
{{- with .Values.backup.existingSecret }}
envFrom:
  - secretRef: {name: {{ quote . }}}
{{- end }}
env:
  - name: NODE_ID
    valueFrom: {fieldRef: {fieldPath: metadata.name}}
  {{- include "kvstore.env" . | nindent 2 }}
  {{- include "kvstore.zoneEnv" . | nindent 2 }}
  - name: WRITE_QUORUM
    valueFrom: {configMapKeyRef: {name: {{ include "kvstore.fullname" . }}, key: write-quorum}}
  {{- if .Values.auth.requirePassword }}
  - name: REDIS_PASSWORD
    valueFrom: {secretKeyRef: {name: {{ include "kvstore.secretName" . }}, key: redis-password}}
  {{- else }}
  - {name: PROTECTED_MODE, value: "false"}
  {{- end }}
  - {name: PUBLIC_URL, value: "{{ $scheme }}://$(NODE_ID).{{ .Release.Namespace }}.svc:8080"}
  - {name: ASPNETCORE_URLS, value: "{{ $scheme }}://*:8080"}
  - {name: ASPNETCORE_HTTP_PORTS, value: ""}
  - {name: REDIS_PORT, value: "6379"}
  - {name: DATA_DIR, value: /data/$(NODE_ID)}
  {{- if .Shard }}
  - {name: SHARD, value: {{ .Shard }}}
  - name: SHARDS
    valueFrom: {configMapKeyRef: {name: {{ include "kvstore.fullname" . }}, key: shard-addresses}}
  {{- /* Cluster clients connect to every replica, and tls.existingSecret may lack the name of the reader Service. */}}
  - {name: READER_ADDRESS, value: "{{ include "kvstore.primaryName" . }}.{{ .Release.Namespace }}.svc:6391"}
  {{- end }}
  - {name: PREFERRED_LEADER, value: none}
  - {name: MAX_DELAY_MS, value: "0"}
  {{- with .Values.electionTimeoutMs }}
  - {name: ELECTION_TIMEOUT_MS, value: {{ . | int | quote }}}
  {{- end }}
  - {name: ALLOW_FLUSH, value: {{ quote .Values.allowFlush }}}
  {{- with .Values.cache.size }}
  - {name: CACHE_SIZE_MB, value: {{ include "kvstore.mebibytes" . | quote }}}
  {{- end }}
  {{- with .Values.storage.quota }}
  - {name: QUOTA_MB, value: {{ include "kvstore.mebibytes" . | quote }}}
  {{- end }}
  {{- $suffixes := list }}
  {{- range .Values.eviction }}
  {{- $suffix := kindIs "string" .database | ternary "" (printf "_DB%d" (int .database)) }}
  {{- if has $suffix $suffixes }}{{ fail (printf "eviction has two items for database %v." .database) }}{{ end }}
  {{- $suffixes = append $suffixes $suffix }}
  - {name: MAXMEMORY_POLICY{{ $suffix }}, value: {{ quote .policy }}}
  {{- with .maxSize }}
  - {name: MAXMEMORY{{ $suffix }}, value: "{{ include "kvstore.mebibytes" . }}mb"}
  {{- end }}
  {{- end }}
  {{- with .Values.backup.url }}
  - {name: BACKUP_URL, value: {{ quote . }}}
  - {name: BACKUP_INTERVAL_HOURS, value: {{ quote $.Values.backup.intervalHours }}}
  - {name: BACKUP_RETENTION_HOURS, value: {{ quote $.Values.backup.retentionHours }}}
  {{- end }}
  {{- with (.Values.backup.azure).endpoint }}
  - {name: AZURE_STORAGE_CONNECTION_STRING, value: {{ quote . }}}
  - {name: AZURE_TOKEN_CREDENTIALS, value: WorkloadIdentityCredential}
  {{- end }}
  {{- include "kvstore.telemetryEnv" (list . "$(NODE_ID)") | nindent 2 }}
  {{- with .Values.extraEnv }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
resources: {{- toYaml .Values.resources | nindent 2 }}
volumeMounts:
  - {name: data, mountPath: /data}
  {{- include "kvstore.volumeMounts" . | nindent 2 }}
  {{- if .Values.backup.existingClaim }}
  - {name: backups, mountPath: /backups}
  {{- end }}
  {{- with .Values.extraVolumeMounts }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- end }}

{{/* The arguments of the kvstore command that restores the data, as a JSON array. */}}
{{- define "kvstore.restoreArguments" -}}
{{- $restore := .Values.restore -}}
{{- /* Helm reads a number in a values file as a float, and would print 10000000 as 1e+07. */ -}}
{{- $index := kindIs "string" $restore.index | ternary $restore.index (int64 $restore.index | toString) -}}
{{- if gt (list $restore.time $index $restore.snapshotFile | compact | len) 1 -}}
  {{- fail "Set only one of restore.time, restore.index and restore.snapshotFile." -}}
{{- end -}}
{{- if and .Shard (or $index $restore.snapshotFile) -}}
  {{- fail "restore.index and restore.snapshotFile concern one shard. With shards, use restore.time or none." -}}
{{- end -}}
{{- if $restore.snapshotFile -}}
  {{- list "snapshot" "restore" $restore.snapshotFile | toJson -}}
{{- else -}}
  {{- $url := $restore.url | default .Values.backup.url | required "restore.enabled needs restore.url, backup.url or restore.snapshotFile." -}}
  {{- with .Shard }}{{ $url = printf "%s/%s" (trimSuffix "/" $url) . }}{{ end -}}
  {{- $arguments := list "backup" "restore" "--url" $url -}}
  {{- range $option, $value := dict "--time" $restore.time "--index" $index "--cluster" $restore.cluster -}}
    {{- if $value }}{{ $arguments = concat $arguments (list $option $value) }}{{ end -}}
  {{- end -}}
  {{- toJson $arguments -}}
{{- end -}}
{{- end }}
