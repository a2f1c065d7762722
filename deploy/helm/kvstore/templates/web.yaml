{{- if .Values.web.enabled }}
{{- $name := printf "%s-web" (include "kvstore.fullname" .) }}
{{- $scheme := include "kvstore.scheme" . }}
# The cluster page. It prints its login link at startup.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "kvstore.labels" (list . "web") | nindent 4 }}
spec:
  selector:
    matchLabels: {{- include "kvstore.selector" (list . "web") | nindent 6 }}
  template:
    metadata: {{- include "kvstore.podMetadata" (list . "web") | nindent 6 }}
    spec:
      {{- include "kvstore.podSpec" . | nindent 6 }}
      {{- include "kvstore.placement" . | nindent 6 }}
      containers:
        - name: web
          {{- include "kvstore.container" (list . .Values.web.image) | nindent 10 }}
          ports:
            - {name: http, containerPort: 8010}
          env:
            {{- include "kvstore.env" . | nindent 12 }}
            - {name: ASPNETCORE_URLS, value: "{{ $scheme }}://*:8010"}
            - {name: HTTP_PORTS, value: ""}
            {{- include "kvstore.telemetryEnv" (list . $name) | nindent 12 }}
            {{- with .Values.web.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          readinessProbe:
            httpGet: {path: /health, port: http, scheme: {{ upper $scheme }}}
          resources: {{- toYaml .Values.web.resources | nindent 12 }}
          volumeMounts: {{- include "kvstore.volumeMounts" . | nindent 12 }}
      volumes: {{- include "kvstore.volumes" . | nindent 8 }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "kvstore.labels" (list . "web") | nindent 4 }}
spec:
  selector: {{- include "kvstore.selector" (list . "web") | nindent 4 }}
  ports:
    - {name: http, port: 8010}
{{- end }}
