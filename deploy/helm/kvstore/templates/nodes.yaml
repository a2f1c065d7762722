{{/* The voters of one shard or, with .IsReadReplica, its read replicas. */}}
{{- define "kvstore.statefulSet" }}
{{- $name := printf "%s%s" (include "kvstore.fullname" .) (.IsReadReplica | ternary "-replica" "") }}
{{- $component := .IsReadReplica | ternary "read-replica" "node" }}
{{- $scheme := include "kvstore.scheme" . }}
{{- if gt (len $name) 52 }}
{{- fail (printf "With read replicas, the name %s is longer than 52 characters. Install a release with a shorter name." $name) }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "kvstore.labels" (list . $component) | nindent 4 }}
spec:
  serviceName: {{ $name }}
  replicas: {{ .IsReadReplica | ternary (include "kvstore.readReplicaCount" .) (int .Values.replicas) }}
  # A pod is ready only once it has joined a cluster, so the pods cannot start one after another.
  podManagementPolicy: Parallel
  persistentVolumeClaimRetentionPolicy:
    whenScaled: {{ .Values.storage.whenScaled }}
    whenDeleted: {{ .Values.storage.whenDeleted }}
  selector:
    matchLabels: {{- include "kvstore.selector" (list . $component) | nindent 6 }}
  template:
    metadata: {{- include "kvstore.podMetadata" (list . $component) | nindent 6 }}
    spec:
      {{- include "kvstore.podSpec" . | nindent 6 }}
      {{- include "kvstore.placement" . | nindent 6 }}
      {{- include "kvstore.spread" (list . $component) | nindent 6 }}
      serviceAccountName: {{ .Values.serviceAccount.name | default (include "kvstore.baseName" .) }}
      {{- if not .IsReadReplica }}
      # How long the preStop hook may wait for a node that is down: a week.
      terminationGracePeriodSeconds: 604800
      {{- end }}
      {{- if and .Values.restore.enabled (not .IsReadReplica) }}
      initContainers:
        - name: restore
          {{- include "kvstore.nodeContainer" . | nindent 10 }}
          command:
            - bash
            - -c
            - {{ .Files.Get "scripts/restore.sh" | toYaml | indent 12 | trim }}
            - restore
          args: {{ include "kvstore.restoreArguments" . }}
      {{- end }}
      containers:
        - name: node
          {{- include "kvstore.nodeContainer" . | nindent 10 }}
          ports:
            - {name: http, containerPort: 8080}
            - {name: redis, containerPort: 6379}
          # A node that was killed under load has to replay its log before it responds.
          startupProbe:
            httpGet: {path: /alive, port: http, scheme: {{ upper $scheme }}}
            periodSeconds: 1
            timeoutSeconds: 5
            failureThreshold: 600
            terminationGracePeriodSeconds: 30
          # Only an unresponsive process is restarted. A restart rarely fixes a problem that /health reports.
          livenessProbe:
            httpGet: {path: /alive, port: http, scheme: {{ upper $scheme }}}
            timeoutSeconds: 5
            terminationGracePeriodSeconds: 30
          # Succeeds once the node has rejoined and caught up, which is when a rollout or a drain may stop the next one.
          readinessProbe:
            httpGet: {path: /health, port: http, scheme: {{ upper $scheme }}}
            periodSeconds: 2
            timeoutSeconds: 3
          # A rollout of parallel pods ignores both the disruption budget and the pods that are already down.
          # A voter therefore keeps running until the others can do without it. The read Service stops sending
          # connections to a pod only some time after the pod is told to terminate.
          lifecycle:
            preStop:
              exec:
                {{- if .IsReadReplica }}
                command: [sleep, "2"]
                {{- else }}
                command: [sh, -c, 'sleep 2 & kvstore member wait-to-stop "$NODE_ID" >/proc/1/fd/1 2>&1; wait']
                {{- end }}
      volumes:
        {{- include "kvstore.volumes" . | nindent 8 }}
        {{- with .Values.backup.existingClaim }}
        - name: backups
          persistentVolumeClaim: {claimName: {{ quote . }}}
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ quote .Values.storage.size }}}
{{- end }}

{{- define "kvstore.nodeResources" }}
---
{{- $fullname := include "kvstore.fullname" . }}
{{- include "kvstore.validateBackup" . }}
{{- include "kvstore.statefulSet" (set (omit . "IsReadReplica") "IsReadReplica" false) }}
{{- if ne (include "kvstore.readReplicaCount" .) "0" }}
---
{{- include "kvstore.statefulSet" (set (omit . "IsReadReplica") "IsReadReplica" true) }}
{{- end }}
{{- if and .Values.podDisruptionBudget.enabled (gt (int .Values.replicas) 1) }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $fullname }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "kvstore.labels" (list . "node") | nindent 4 }}
spec:
  # Never more than one, so that a larger cluster keeps a margin for a failure during the drain.
  maxUnavailable: {{ include "kvstore.spareNodes" . | min 1 }}
  selector:
    matchLabels: {{- include "kvstore.selector" (list . "node") | nindent 6 }}
{{- end }}
{{- end }}
{{- include "kvstore.forEachShard" (list . "kvstore.nodeResources") }}
