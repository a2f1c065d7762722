{{- /* The value is missing if --reuse-values takes those of an earlier chart. */}}
{{- $values := .Values.networkPolicy | default dict }}
{{- $scope := dig "enabled" "nodes" $values | toString }}
{{- if ne $scope "false" }}
# Admits connections only from the release's pods and from the listed clients. Egress is not restricted.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "kvstore.fullname" . }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "kvstore.labels" (list . "node") | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "kvstore.releaseSelector" . | nindent 6 }}
    {{- if eq $scope "nodes" }}
    # The proxies are left out. A rule that admitted everyone to them would override the namespace's own policies.
    matchExpressions:
      - {key: app.kubernetes.io/component, operator: In, values: [node, read-replica]}
    {{- end }}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: {{- include "kvstore.releaseSelector" . | nindent 14 }}
        {{- /* A rule without sources would admit everyone, so the clients share the rule of the release's pods. */}}
        {{- /* With the values of an earlier chart, the clients are missing too, which differs from an empty list. */}}
        {{- range dig "clients" (list (dict "podSelector" dict)) $values }}
        - {{ toJson . }}
        {{- end }}
      ports:
        - {port: http}
        - {port: redis}
        - {port: reader}
    {{- if eq $scope "nodes" }}
    # Prometheus usually has a namespace of its own, and scrapes each node.
    - from:
        - namespaceSelector: {}
          podSelector:
            matchLabels: {app.kubernetes.io/name: prometheus}
      ports:
        - {port: http}
    {{- end }}
{{- end }}
