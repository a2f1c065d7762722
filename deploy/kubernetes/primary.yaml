# The primary endpoint: stateless proxies that relay Redis connections and HTTP requests to whichever node is the leader.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: primary
spec:
  replicas: 2
  selector:
    matchLabels: {app: primary}
  template:
    metadata:
      labels: {app: primary}
    spec:
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1654
        seccompProfile: {type: RuntimeDefault}
      # Schedules each pod on a different machine, if there are enough.
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app: primary}
      containers:
        - name: proxy
          image: kvstore-node
          imagePullPolicy: IfNotPresent
          args: [proxy]
          ports:
            - {name: http, containerPort: 8090}
            - {name: redis, containerPort: 6390}
          env:
            - name: NODES
              value: kvstore-0=http://kvstore-0:8080,kvstore-1=http://kvstore-1:8080,kvstore-2=http://kvstore-2:8080,kvstore-3=http://kvstore-3:8080,kvstore-4=http://kvstore-4:8080,kvstore-5=http://kvstore-5:8080
            - name: CLUSTER_SECRET
              valueFrom: {secretKeyRef: {name: kvstore, key: cluster-secret}}
            - {name: HTTP_PORTS, value: "8090"}
            - {name: REDIS_PORT, value: "6390"}
            - {name: OTEL_SERVICE_NAME, value: primary}
            - {name: OTEL_EXPORTER_OTLP_ENDPOINT, value: "http://dashboard:18889"}
            - {name: OTEL_DOTNET_EXPERIMENTAL_OTLP_RETRY, value: in_memory}
          startupProbe:
            httpGet: {path: /alive, port: http}
            periodSeconds: 2
            failureThreshold: 60
          livenessProbe:
            httpGet: {path: /alive, port: http}
            timeoutSeconds: 5
          # A proxy that cannot reach the leader leaves the Service. The three failures that this takes outlast an
          # election, during which the proxies hold requests.
          readinessProbe:
            httpGet: {path: /ready, port: http}
            periodSeconds: 5
            timeoutSeconds: 3
            failureThreshold: 3
          # The Service stops sending connections to a pod only some time after the pod is told to terminate.
          lifecycle:
            preStop:
              exec: {command: [sleep, "5"]}
          resources:
            requests: {cpu: 50m, memory: 96Mi}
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
# redis://primary.kvstore:6390 and http://primary.kvstore:8090 always reach the leader.
apiVersion: v1
kind: Service
metadata:
  name: primary
spec:
  selector: {app: primary}
  ports:
    - {name: http, port: 8090}
    - {name: redis, port: 6390}
---
# Draining machines never evicts both proxies at once.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: primary
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {app: primary}
