{{- define "kvstore.services" }}
---
{{- $fullname := include "kvstore.fullname" . }}
# Governs the StatefulSet, and lists every node for Prometheus.
apiVersion: v1
kind: Service
metadata:
  name: {{ $fullname }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "kvstore.labels" (list . "node") | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "kvstore.selector" (list . "node") | nindent 4 }}
  ports:
    - {name: http, port: 8080}
    - {name: redis, port: 6379}
---
# Reaches any node that is ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $fullname }}-read
  namespace: {{ .Release.Namespace }}
  labels: {{- include "kvstore.labels" (list . "read") | nindent 4 }}
spec:
  selector: {{- include "kvstore.selector" (list . "node") | nindent 4 }}
  ports:
    - {name: http, port: 8080}
    - {name: redis, port: 6379}
{{- if ne (include "kvstore.readReplicaCount" .) "0" }}
---
# Governs the read replicas' StatefulSet, and lists them for Prometheus.
apiVersion: v1
kind: Service
metadata:
  name: {{ $fullname }}-replica
  namespace: {{ .Release.Namespace }}
  labels: {{- include "kvstore.labels" (list . "node") | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "kvstore.selector" (list . "read-replica") | nindent 4 }}
  ports:
    - {name: http, port: 8080}
    - {name: redis, port: 6379}
{{- end }}
{{- range include "kvstore.podNames" . | fromJsonArray }}
---
# A node's address. Unlike that of its pod, it never changes, so DNS caches cannot be out of date. It exists before
# the node is added, because caches also remember that a name does not exist.
apiVersion: v1
kind: Service
metadata:
  name: {{ . }}
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "kvstore.labels" (list $ "node-address") | nindent 4 }}
spec:
  publishNotReadyAddresses: true
  selector:
    statefulset.kubernetes.io/pod-name: {{ . }}
  ports:
    - {name: http, port: 8080}
    - {name: redis, port: 6379}
{{- end }}
{{- end }}
{{- include "kvstore.forEachShard" (list . "kvstore.services") }}
