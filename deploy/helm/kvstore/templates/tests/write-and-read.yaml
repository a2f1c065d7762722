apiVersion: v1
kind: Pod
metadata:
  name: {{ include "kvstore.fullname" . }}-test
  namespace: {{ .Release.Namespace }}
  labels: {{- include "kvstore.labels" (list . "test") | fromYaml | merge (dict) .Values.podLabels | toYaml | nindent 4 }}
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation
spec:
  {{- include "kvstore.podSpec" . | nindent 2 }}
  {{- include "kvstore.placement" . | nindent 2 }}
  restartPolicy: Never
  containers:
    - name: test
      {{- include "kvstore.container" (list . .Values.image) | nindent 6 }}
      command:
        - bash
        - -c
        - {{ .Files.Get "scripts/test.sh" | toYaml | indent 8 | trim }}
        - test
      args:
        - {{ include "kvstore.primaryName" . }}.{{ .Release.Namespace }}.svc:6390
        - {{ include "kvstore.fullname" . }}-read.{{ .Release.Namespace }}.svc:6379
        - {{ include "kvstore.primaryName" . }}.{{ .Release.Namespace }}.svc:6391
        {{- /* Your own certificate may lack the name of the reader Service. */}}
        {{- if not .Values.tls.existingSecret }}
        - {{ include "kvstore.fullname" . }}-reader.{{ .Release.Namespace }}.svc:6391
        {{- end }}
      env: {{- include "kvstore.env" . | nindent 8 }}
      resources: {{- include "kvstore.toolResources" . | nindent 8 }}
      volumeMounts: {{- include "kvstore.volumeMounts" . | nindent 8 }}
  volumes: {{- include "kvstore.volumes" . | nindent 4 }}
