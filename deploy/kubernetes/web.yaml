# The cluster page. It logs its login link at startup.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
spec:
  selector:
    matchLabels: {app: web}
  template:
    metadata:
      labels: {app: web}
    spec:
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1654
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: web
          image: kvstore-web
          imagePullPolicy: IfNotPresent
          ports:
            - {name: http, containerPort: 8010}
          env:
            - name: NODES
              value: kvstore-0=http://kvstore-0.kvstore:8080,kvstore-1=http://kvstore-1.kvstore:8080,kvstore-2=http://kvstore-2.kvstore:8080,kvstore-3=http://kvstore-3.kvstore:8080,kvstore-4=http://kvstore-4.kvstore:8080,kvstore-5=http://kvstore-5.kvstore:8080
            - name: CLUSTER_SECRET
              valueFrom: {secretKeyRef: {name: kvstore, key: cluster-secret}}
            # The Aspire dashboard's URL as seen by a browser, through kubectl port-forward.
            - {name: ASPIRE_DASHBOARD_URL, value: "http://localhost:18888"}
            - {name: HTTP_PORTS, value: "8010"}
            - {name: OTEL_SERVICE_NAME, value: web}
            - {name: OTEL_EXPORTER_OTLP_ENDPOINT, value: "http://dashboard:18889"}
            - {name: OTEL_DOTNET_EXPERIMENTAL_OTLP_RETRY, value: in_memory}
          readinessProbe:
            httpGet: {path: /health, port: http}
          resources:
            requests: {cpu: 50m, memory: 128Mi}
            limits: {memory: 512Mi}
          securityContext:
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: tmp, mountPath: /tmp}
      volumes:
        - name: tmp
          emptyDir: {}
---
apiVersion: v1
kind: Service
metadata:
  name: web
spec:
  selector: {app: web}
  ports:
    - {name: http, port: 8010}
