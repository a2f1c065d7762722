{{- if and .Values.tls.enabled (not .Values.tls.existingSecret) }}
{{- $name := include "kvstore.tlsSecretName" . }}
{{- $hosts := include "kvstore.hosts" . | fromJsonArray }}
{{- if .Values.tls.issuerRef }}
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "kvstore.labels" (list . "node") | nindent 4 }}
spec:
  secretName: {{ $name }}
  issuerRef: {{- toYaml .Values.tls.issuerRef | nindent 4 }}
  commonName: {{ include "kvstore.fullname" . }}
  dnsNames: {{- toYaml $hosts | nindent 4 }}
  usages: [digital signature, key encipherment, server auth, client auth]
{{- else }}
{{- /* The authority is kept, so that clients still trust a certificate that is issued for other names. */}}
{{- $installed := lookup "v1" "Secret" .Release.Namespace $name }}
{{- $data := $installed.data | default dict }}
{{- if ne (dig "metadata" "annotations" "kvstore/hosts" "" $installed) (join "," $hosts) }}
  {{- if not (hasKey $data "ca.key") }}
    {{- $created := genCA (printf "%s authority" (include "kvstore.fullname" .)) 3650 }}
    {{- $data = dict "ca.crt" (b64enc $created.Cert) "ca.key" (b64enc $created.Key) }}
  {{- end }}
  {{- $authority := buildCustomCert (get $data "ca.crt") (get $data "ca.key") }}
  {{- $issued := genSignedCert (include "kvstore.fullname" .) (list "127.0.0.1") $hosts 3650 $authority }}
  {{- $data = merge (dict "tls.crt" (b64enc $issued.Cert) "tls.key" (b64enc $issued.Key)) $data }}
{{- end }}
apiVersion: v1
kind: Secret
type: kubernetes.io/tls
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "kvstore.labels" (list . "node") | nindent 4 }}
  annotations:
    kvstore/hosts: {{ join "," $hosts | quote }}
    {{- if eq .Values.storage.whenDeleted "Retain" }}
    helm.sh/resource-policy: keep
    {{- end }}
data: {{- toYaml $data | nindent 2 }}
{{- end }}
{{- end }}
