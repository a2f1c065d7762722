# The Aspire dashboard, which collects the traces, logs and metrics of all nodes. It logs its login link at startup.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: dashboard
spec:
  selector:
    matchLabels: {app: dashboard}
  template:
    metadata:
      labels: {app: dashboard}
    spec:
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1654
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: dashboard
          image: mcr.microsoft.com/dotnet/aspire-dashboard:13.6
          ports:
            - {name: http, containerPort: 18888}
            - {name: otlp-grpc, containerPort: 18889}
            - {name: otlp-http, containerPort: 18890}
          env:
            # The OTLP endpoints are unauthenticated: any pod in the Kubernetes cluster can send telemetry.
            - {name: DASHBOARD__OTLP__SUPPRESSUNSECUREDMESSAGE, value: "true"}
          readinessProbe:
            tcpSocket: {port: http}
          resources:
            requests: {cpu: 50m, memory: 256Mi}
            limits: {memory: 1Gi}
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
  name: dashboard
spec:
  selector: {app: dashboard}
  ports:
    - {name: http, port: 18888}
    - {name: otlp-grpc, port: 18889}
    - {name: otlp-http, port: 18890}
