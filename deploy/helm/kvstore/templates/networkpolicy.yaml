{{- /* The value is missing if --reuse-values takes those of an earlier chart. */}}
{{- if (.Values.networkPolicy).enabled }}
# Admits connections to the release's pods only from each other and from the listed clients. Egress is not restricted.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "kvstore.fullname" . }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "kvstore.labels" (list . "node") | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "kvstore.releaseSelector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: {{- include "kvstore.releaseSelector" . | nindent 14 }}
        {{- /* A rule without sources would admit everyone, so the clients share the rule of the release's pods. */}}
        {{- /* With the values of an earlier chart, the clients are missing too, which differs from an empty list. */}}
        {{- range dig "clients" (list (dict "podSelector" dict)) .Values.networkPolicy }}
        - {{ toJson . }}
        {{- end }}
      ports:
        - {port: http}
        - {port: redis}
        - {port: reader}
{{- end }}
