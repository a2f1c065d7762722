{{- if not .Values.serviceAccount.name }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "kvstore.fullname" . }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "kvstore.labels" (list . "node") | nindent 4 }}
  {{- $annotations := merge (dict) (.Values.serviceAccount.annotations | default dict) }}
  {{- with (.Values.backup.azure).clientId }}
  {{- $_ := set $annotations "azure.workload.identity/client-id" . }}
  {{- end }}
  {{- with $annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
automountServiceAccountToken: false
{{- end }}
