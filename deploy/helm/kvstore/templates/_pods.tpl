{{/* The metadata of a pod. Takes (list $ component). */}}
{{- define "kvstore.podMetadata" -}}
{{- $ := first . -}}
{{- $labels := merge (dict) ($.Values.podLabels | default dict) -}}
{{- /* Azure's webhook gives a token only to the pods with this label, and only the nodes need one. */ -}}
{{- if and ($.Values.backup.azure).endpoint (has (last .) (list "node" "read-replica")) -}}
  {{- $_ := set $labels "azure.workload.identity/use" "true" -}}
{{- end -}}
labels:
  {{- include "kvstore.selector" . | nindent 2 }}
  {{- with $labels }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- with $.Values.podAnnotations }}
annotations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{/* What the specs of all pods share. Service links are off, because a Service named redis would set REDIS_PORT. */}}
{{- define "kvstore.podSpec" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext: {{- toYaml .Values.podSecurityContext | nindent 2 }}
{{- with .Values.imagePullSecrets }}
imagePullSecrets: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
{{- end }}

{{- define "kvstore.placement" -}}
{{- $own := empty .IsReadReplica | ternary dict .Values.readReplicas -}}
nodeSelector: {{- merge (dict) ($own.nodeSelector | default .Values.nodeSelector) (dict "kubernetes.io/os" "linux") | toYaml | nindent 2 }}
{{- with $own.tolerations | default .Values.tolerations }}
tolerations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{/*
Spreads one component's pods. Takes (list $ component). The preference for other hosts is an anti-affinity, because the
scheduler ignores all preferred spread constraints on a machine that lacks the label of one, such as the zone.
*/}}
{{- define "kvstore.spread" -}}
{{- $ := first . -}}
{{- $selector := include "kvstore.selector" . -}}
affinity:
  podAntiAffinity:
    preferredDuringSchedulingIgnoredDuringExecution:
      - weight: 100
        podAffinityTerm:
          topologyKey: kubernetes.io/hostname
          labelSelector:
            matchLabels: {{- $selector | nindent 14 }}
topologySpreadConstraints:
  {{- range $key, $mode := dict "kubernetes.io/hostname" $.Values.spread.hosts "topology.kubernetes.io/zone" $.Values.spread.zones }}
  - topologyKey: {{ $key }}
    maxSkew: 1
    whenUnsatisfiable: {{ eq $mode "required" | ternary "DoNotSchedule" "ScheduleAnyway" }}
    nodeTaintsPolicy: Honor
    labelSelector:
      matchLabels: {{- $selector | nindent 8 }}
  {{- end }}
{{- end }}

{{/* The image and security context of a container. Takes (list $ image). */}}
{{- define "kvstore.container" -}}
{{- $ := first . -}}
{{- $image := last . -}}
image: {{ printf "%s:%s" $image.repository ($image.tag | default $.Values.image.tag | default $.Chart.AppVersion) | quote }}
imagePullPolicy: {{ $.Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext: {{- toYaml $.Values.securityContext | nindent 2 }}
{{- end }}

{{/* The variables with which every program reaches the nodes. */}}
{{- define "kvstore.env" -}}
{{- if .IsReadReplica -}}
- {name: JOIN, value: "{{ include "kvstore.scheme" . }}://{{ include "kvstore.fullname" . }}-read.{{ .Release.Namespace }}.svc:8080"}
- {name: READ_REPLICA, value: "true"}
{{- else -}}
- name: NODES
  valueFrom: {configMapKeyRef: {name: {{ include "kvstore.fullname" . }}, key: nodes}}
{{- end }}
- name: CLUSTER_SECRET
  valueFrom: {secretKeyRef: {name: {{ include "kvstore.secretName" . }}, key: cluster-secret}}
- {name: ALLOWED_HOSTS, value: {{ include "kvstore.allowedHosts" . | quote }}}
{{- if .Values.tls.enabled }}
- {name: TLS_CERT_FILE, value: /certificates/tls.crt}
- {name: TLS_KEY_FILE, value: /certificates/tls.key}
- {name: TLS_CA_CERT_FILE, value: /certificates/ca.crt}
{{- end }}
{{- end }}

{{/* The value is empty unless Kubernetes copies the machine's zone to its pods, or podLabels has one. */}}
{{- define "kvstore.zoneEnv" -}}
- name: ZONE
  valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
{{- end }}

{{/* Takes (list $ serviceName). */}}
{{- define "kvstore.telemetryEnv" -}}
- {name: OTEL_SERVICE_NAME, value: {{ last . | quote }}}
{{- with (first .).Values.monitoring.otlpEndpoint }}
- {name: OTEL_EXPORTER_OTLP_ENDPOINT, value: {{ quote . }}}
- {name: OTEL_DOTNET_EXPERIMENTAL_OTLP_RETRY, value: in_memory}
{{- end }}
{{- end }}

{{- define "kvstore.volumeMounts" -}}
- {name: tmp, mountPath: /tmp}
{{- if .Values.tls.enabled }}
- {name: certificates, mountPath: /certificates, readOnly: true}
{{- end }}
{{- end }}

{{- define "kvstore.volumes" -}}
- name: tmp
  emptyDir: {}
{{- if .Values.tls.enabled }}
- name: certificates
  secret:
    secretName: {{ include "kvstore.tlsSecretName" . }}
    # Leaves out the key of a generated authority.
    items: [{key: tls.crt, path: tls.crt}, {key: tls.key, path: tls.key}, {key: ca.crt, path: ca.crt}]
{{- end }}
{{- end }}

{{- define "kvstore.toolResources" -}}
requests: {cpu: 10m, memory: 64Mi}
limits: {memory: 256Mi}
{{- end }}
