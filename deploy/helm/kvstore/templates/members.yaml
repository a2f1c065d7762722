{{- define "kvstore.memberHooks" }}
{{- $fullname := include "kvstore.fullname" . }}
{{- /*
Two hooks keep the members in step with the pods. The first removes members before their pods are deleted, and adds
members before their pods exist: a new pod is not ready until it is a member, and with --wait, Helm runs the second hook
only once all pods are ready. The second waits until the new members vote, and then raises a chosen write quorum.
Those of the first shard also empty the surplus shards before the upgrade, and fill the new ones after it.
*/}}
{{- range $phase, $events := dict "before" "pre-upgrade,pre-rollback" "after" "post-install,post-upgrade,post-rollback" }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $fullname }}-members-{{ $phase }}
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "kvstore.labels" (list $ "members") | nindent 4 }}
  annotations:
    helm.sh/hook: {{ $events }}
    {{- /* A hook that goes on adding shards after Helm has given up would work against a rollback. */}}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded{{ if eq $.Shard "shard1" }},hook-failed{{ end }}
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  {{- if eq $phase "before" }}
  # A pod that starts only after Helm has given up, for example because its image was missing, must not change anything.
  activeDeadlineSeconds: 280
  {{- end }}
  template:
    metadata: {{- include "kvstore.podMetadata" (list $ "members") | nindent 6 }}
    spec:
      {{- include "kvstore.podSpec" $ | nindent 6 }}
      {{- include "kvstore.placement" $ | nindent 6 }}
      restartPolicy: Never
      containers:
        - name: members
          {{- include "kvstore.container" (list $ $.Values.image) | nindent 10 }}
          {{- if eq $phase "before" }}
          command:
            - bash
            - -c
            - {{ $.Files.Get "scripts/before-upgrade.sh" | toYaml | indent 12 | trim }}
            - before-upgrade
          {{- else if eq $.Shard "shard1" }}
          command:
            - bash
            - -c
            - {{ $.Files.Get "scripts/after-upgrade.sh" | toYaml | indent 12 | trim }}
            - after-upgrade
          {{- else }}
          command: [kvstore, member, sync, --max-time, "86400"]
          {{- end }}
          args: [$(NODES), --write-quorum, {{ include "kvstore.chosenWriteQuorum" $ | default "default" | quote }}]
          # Argo CD runs the first hook before the installation too, when nothing that it refers to exists.
          env:
            - {name: NODES, value: {{ include "kvstore.nodes" $ | quote }}}
            - {name: REPLICAS, value: {{ int $.Values.replicas | quote }}}
            - name: INSTALLED_REPLICAS
              valueFrom: {configMapKeyRef: {name: {{ $fullname }}, key: replicas, optional: true}}
            - name: INSTALLED_PODS_WAIT_TO_STOP
              valueFrom: {configMapKeyRef: {name: {{ $fullname }}, key: pods-wait-to-stop, optional: true}}
            - {name: READ_REPLICAS, value: {{ include "kvstore.readReplicas" $ | default "none" | quote }}}
            - {name: SHARD_COUNT, value: {{ $.Values.shards | default 1 | int | quote }}}
            - name: INSTALLED_SHARDS
              valueFrom: {configMapKeyRef: {name: {{ $fullname }}, key: shards, optional: true}}
            {{- if eq $.Shard "shard1" }}
            - {name: SHARD_URLS, value: {{ include "kvstore.forEachShard" (list $ "kvstore.shardUrl") | trim | quote }}}
            {{- end }}
            - name: CLUSTER_SECRET
              valueFrom: {secretKeyRef: {name: {{ include "kvstore.secretName" $ }}, key: cluster-secret, optional: true}}
            {{- if $.Values.tls.enabled }}
            - {name: TLS_CA_CERT_FILE, value: /certificates/ca.crt}
            {{- end }}
          resources: {{- include "kvstore.toolResources" $ | nindent 12 }}
          volumeMounts: {{- include "kvstore.volumeMounts" $ | nindent 12 }}
      volumes:
        - name: tmp
          emptyDir: {}
        {{- if $.Values.tls.enabled }}
        - name: certificates
          secret:
            secretName: {{ include "kvstore.tlsSecretName" $ }}
            items: [{key: ca.crt, path: ca.crt}]
            optional: {{ eq $phase "before" }}
        {{- end }}
{{- end }}
{{- end }}
{{- include "kvstore.forEachShard" (list . "kvstore.memberHooks") }}
