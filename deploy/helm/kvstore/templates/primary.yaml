{{- define "kvstore.primaryResources" }}
---
{{- $name := printf "%s-primary" (include "kvstore.fullname" .) }}
{{- $scheme := include "kvstore.scheme" . }}
{{- $primary := .Values.primary }}
# Stateless proxies that relay Redis connections and HTTP requests to whichever node is the leader.
# They also serve the reader endpoint.
apiVersion: apps/v1
kind: {{ ternary "DaemonSet" "Deployment" $primary.onEveryMachine }}
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "kvstore.labels" (list . "primary") | nindent 4 }}
spec:
  {{- if $primary.onEveryMachine }}
  # A machine's clients have no other proxy, so the new one starts before the old one stops.
  updateStrategy:
    rollingUpdate: {maxSurge: 25%, maxUnavailable: 0}
  {{- else }}
  replicas: {{ int $primary.replicas }}
  {{- end }}
  selector:
    matchLabels: {{- include "kvstore.selector" (list . "primary") | nindent 6 }}
  template:
    metadata: {{- include "kvstore.podMetadata" (list . "primary") | nindent 6 }}
    spec:
      {{- include "kvstore.podSpec" . | nindent 6 }}
      {{- if $primary.onEveryMachine }}
      nodeSelector: {kubernetes.io/os: linux}
      tolerations: [{operator: Exists}]
      {{- else }}
      {{- include "kvstore.placement" . | nindent 6 }}
      {{- include "kvstore.spread" (list . "primary") | nindent 6 }}
      {{- end }}
      containers:
        - name: proxy
          {{- $image := dict "repository" .Values.image.repository "tag" $primary.imageTag }}
          {{- include "kvstore.container" (list . $image) | nindent 10 }}
          args: [proxy]
          ports:
            - {name: http, containerPort: 8090}
            - {name: redis, containerPort: 6390}
            - {name: reader, containerPort: 6391}
          env:
            {{- include "kvstore.env" . | nindent 12 }}
            {{- include "kvstore.zoneEnv" . | nindent 12 }}
            # After a recovery, a read replica may be the only member.
            - name: JOIN
              valueFrom: {configMapKeyRef: {name: {{ include "kvstore.fullname" . }}, key: read-replica-urls, optional: true}}
            {{- with .Shard }}
            - {name: SHARD, value: {{ . }}}
            {{- end }}
            - {name: ASPNETCORE_URLS, value: "{{ $scheme }}://*:8090"}
            - {name: ASPNETCORE_HTTP_PORTS, value: ""}
            {{- include "kvstore.telemetryEnv" (list . $name) | nindent 12 }}
            {{- with $primary.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          startupProbe:
            httpGet: {path: /alive, port: http, scheme: {{ upper $scheme }}}
            periodSeconds: 1
            timeoutSeconds: 5
            failureThreshold: 120
          livenessProbe:
            httpGet: {path: /alive, port: http, scheme: {{ upper $scheme }}}
            timeoutSeconds: 5
          # A proxy that cannot reach the leader leaves the Service. The failures that this takes outlast an election,
          # during which the proxies hold requests.
          readinessProbe:
            httpGet: {path: /ready, port: http, scheme: {{ upper $scheme }}}
            periodSeconds: 2
            timeoutSeconds: 3
            failureThreshold: 8
          # The Service stops sending connections to a pod only some time after the pod is told to terminate.
          lifecycle:
            preStop:
              exec: {command: [sleep, "5"]}
          resources: {{- toYaml $primary.resources | nindent 12 }}
          volumeMounts: {{- include "kvstore.volumeMounts" . | nindent 12 }}
      volumes: {{- include "kvstore.volumes" . | nindent 8 }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "kvstore.primaryName" . }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "kvstore.labels" (list . "primary") | nindent 4 }}
  {{- with $primary.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- if and .Shard (ne $primary.service.type "ClusterIP") }}
  {{- fail "With shards, primary.service.type must be ClusterIP, because clients are redirected to the Services' names." }}
  {{- end }}
  type: {{ $primary.service.type }}
  {{- if .Shard }}
  # Cluster clients read through this Service, and CLIENT TRACKING REDIRECT needs two connections on the same proxy.
  sessionAffinity: ClientIP
  {{- end }}
  internalTrafficPolicy: {{ ternary "Local" "Cluster" $primary.onEveryMachine }}
  selector: {{- include "kvstore.selector" (list . "primary") | nindent 4 }}
  ports:
    - {name: http, port: 8090}
    - {name: redis, port: 6390}
    - {name: reader, port: 6391}
---
# The reader endpoint alone: reads that followers answer, and that are never stale.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "kvstore.fullname" . }}-reader
  namespace: {{ .Release.Namespace }}
  labels: {{- include "kvstore.labels" (list . "reader") | nindent 4 }}
spec:
  # The two connections of CLIENT TRACKING REDIRECT need the same proxy.
  sessionAffinity: ClientIP
  internalTrafficPolicy: {{ ternary "Local" "Cluster" $primary.onEveryMachine }}
  selector: {{- include "kvstore.selector" (list . "primary") | nindent 4 }}
  ports:
    - {name: reader, port: 6391}
{{- if and .Values.podDisruptionBudget.enabled (not $primary.onEveryMachine) }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "kvstore.labels" (list . "primary") | nindent 4 }}
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {{- include "kvstore.selector" (list . "primary") | nindent 6 }}
{{- end }}
{{- end }}
{{- include "kvstore.forEachShard" (list . "kvstore.primaryResources") }}
