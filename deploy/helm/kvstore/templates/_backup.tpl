{{/* Fails if the nodes could not reach their backups. After --reuse-values, backup.azure can be missing. */}}
{{- define "kvstore.validateBackup" -}}
{{- $backup := .Values.backup -}}
{{- $url := $backup.url | default "" -}}
{{- $azure := $backup.azure | default dict -}}
{{- $account := .Values.serviceAccount -}}
{{- if and (hasPrefix "/" $url) (not $backup.existingClaim) (not .Values.extraVolumes) -}}
  {{- fail "backup.url is a directory, which all nodes must share. Set backup.existingClaim to a ReadWriteMany claim, or use s3://bucket/prefix or azblob://container/prefix." -}}
{{- end -}}
{{- if and (hasPrefix "azblob://" $url) (not (or $azure.endpoint $backup.existingSecret .Values.extraEnv)) -}}
  {{- fail "backup.url needs a storage account. Set backup.azure.endpoint, or backup.existingSecret to a Secret with AZURE_STORAGE_CONNECTION_STRING." -}}
{{- end -}}
{{- if and $azure.clientId (not $azure.endpoint) -}}
  {{- fail "backup.azure.clientId needs backup.azure.endpoint, such as https://ACCOUNT.blob.core.windows.net." -}}
{{- end -}}
{{- if and $azure.clientId $account.name -}}
  {{- fail "backup.azure.clientId cannot change the account in serviceAccount.name. Give that account the annotation azure.workload.identity/client-id instead." -}}
{{- end -}}
{{- if and $azure.endpoint (not (or $azure.clientId $account.name (get ($account.annotations | default dict) "azure.workload.identity/client-id"))) -}}
  {{- fail "backup.azure.endpoint needs an identity. Set backup.azure.clientId to the client ID of a managed identity." -}}
{{- end -}}
{{- end }}
