{{- define "kvstore.serviceMonitors" }}
{{- $fullname := include "kvstore.fullname" . }}
{{- $monitor := .Values.monitoring.serviceMonitor }}
{{- if $monitor.enabled }}
{{- range $component, $job := dict "node" "kvstore" "primary" "kvstore-proxy" }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $fullname }}-{{ $component }}
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "kvstore.labels" (list $ $component) | fromYaml | merge (dict) $monitor.labels | toYaml | nindent 4 }}
spec:
  selector:
    matchLabels: {{- include "kvstore.selector" (list $ $component) | nindent 6 }}
  endpoints:
    - port: http
      interval: {{ $monitor.interval }}
      scheme: {{ include "kvstore.scheme" $ }}
      {{- if $.Values.tls.enabled }}
      tlsConfig:
        serverName: {{ include "kvstore.primaryName" $ }}.{{ $.Release.Namespace }}.svc
        ca:
          secret: {name: {{ include "kvstore.tlsSecretName" $ }}, key: ca.crt}
      {{- end }}
      # The labels that the alert rules and the Grafana dashboard expect.
      relabelings:
        - {action: replace, targetLabel: job, replacement: {{ $job }}}
        - {action: replace, targetLabel: kvstore_cluster, replacement: "{{ $.Release.Namespace }}/{{ $.Release.Name }}{{ with $.Shard }}/{{ . }}{{ end }}"}
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
{{- end }}
{{- end }}
{{- end }}
{{- include "kvstore.forEachShard" (list . "kvstore.serviceMonitors") }}
{{- with .Values.monitoring.prometheusRule }}
{{- if .rules }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "kvstore.fullname" $ }}
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "kvstore.labels" (list $ "node") | fromYaml | merge (dict) .labels | toYaml | nindent 4 }}
spec:
  groups: {{- (fromYaml .rules).groups | required "monitoring.prometheusRule.rules must be the text of a Prometheus rule file." | toYaml | nindent 4 }}
{{- end }}
{{- end }}
