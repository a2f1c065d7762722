{{- if not .Values.auth.existingSecret }}
{{- $name := include "kvstore.secretName" . }}
{{- $installed := (lookup "v1" "Secret" .Release.Namespace $name).data | default dict }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "kvstore.labels" (list . "node") | nindent 4 }}
  {{- if eq .Values.storage.whenDeleted "Retain" }}
  annotations:
    # The credentials stay for as long as the volumes do.
    helm.sh/resource-policy: keep
  {{- end }}
data:
  cluster-secret: {{ get $installed "cluster-secret" | default (randAlphaNum 48 | b64enc) | quote }}
  redis-password: {{ b64enc .Values.auth.password | default (get $installed "redis-password") | default (randAlphaNum 32 | b64enc) | quote }}
{{- end }}
