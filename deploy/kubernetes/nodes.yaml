# The six nodes, kvstore-0 to kvstore-5, each with its own volume. kvstore-0 is the preferred leader.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: kvstore
spec:
  serviceName: kvstore
  replicas: 6
  # Bootstrapping needs all nodes, so the pods cannot start one after another.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: kvstore}
  template:
    metadata:
      labels: {app: kvstore}
    spec:
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1654
        fsGroup: 1654
        seccompProfile: {type: RuntimeDefault}
      # Schedules each pod on a different machine, if there are enough.
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app: kvstore}
      # Longer than the write timeout, so that every write in flight gets a response.
      terminationGracePeriodSeconds: 20
      containers:
        - name: node
          image: kvstore-node
          imagePullPolicy: IfNotPresent
          ports:
            - {name: http, containerPort: 8080}
            - {name: redis, containerPort: 6379}
          # BACKUP_URL and the AWS_… variables. Without this Secret, the cluster makes no backups.
          envFrom:
            - secretRef: {name: kvstore-backup, optional: true}
          env:
            - name: NODE_ID
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: NODES
              value: kvstore-0=http://kvstore-0.kvstore:8080,kvstore-1=http://kvstore-1.kvstore:8080,kvstore-2=http://kvstore-2.kvstore:8080,kvstore-3=http://kvstore-3.kvstore:8080,kvstore-4=http://kvstore-4.kvstore:8080,kvstore-5=http://kvstore-5.kvstore:8080
            - {name: PUBLIC_URL, value: "http://$(NODE_ID).kvstore.kvstore:8080"}
            - {name: WRITE_QUORUM, value: "3"}
            - {name: MIN_DELAY_MS, value: "0"}
            - {name: MAX_DELAY_MS, value: "1000"}
            - {name: WRITE_TIMEOUT_MS, value: "5000"}
            - {name: ALLOW_FLUSH, value: "false"}
            - {name: DATA_DIR, value: /data/$(NODE_ID)}
            - name: CLUSTER_SECRET
              valueFrom: {secretKeyRef: {name: kvstore, key: cluster-secret}}
            - name: REDIS_PASSWORD
              valueFrom: {secretKeyRef: {name: kvstore, key: redis-password, optional: true}}
            - {name: HTTP_PORTS, value: "8080"}
            - {name: REDIS_PORT, value: "6379"}
            - {name: OTEL_SERVICE_NAME, value: $(NODE_ID)}
            - {name: OTEL_EXPORTER_OTLP_ENDPOINT, value: "http://dashboard:18889"}
            - {name: OTEL_DOTNET_EXPERIMENTAL_OTLP_RETRY, value: in_memory}
          # A node that was killed under load has to replay its log before it responds.
          startupProbe:
            httpGet: {path: /alive, port: http}
            periodSeconds: 2
            failureThreshold: 300
          # Only an unresponsive process is restarted. A restart rarely fixes a problem that /health reports.
          livenessProbe:
            httpGet: {path: /alive, port: http}
            timeoutSeconds: 5
          readinessProbe:
            httpGet: {path: /health, port: http}
            periodSeconds: 5
            timeoutSeconds: 3
          resources:
            requests: {cpu: 50m, memory: 192Mi}
            limits: {memory: 1Gi}
          securityContext:
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: tmp, mountPath: /tmp}
      volumes:
        - name: tmp
          emptyDir: {}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 4Gi}
---
# Provides DNS names such as kvstore-0.kvstore. The nodes must be able to resolve each other before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: kvstore
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: kvstore}
  ports:
    - {name: http, port: 8080}
    - {name: redis, port: 6379}
---
# http://leader:8080 routes to the preferred leader even while it is not ready, so that clients see its 503 response.
apiVersion: v1
kind: Service
metadata:
  name: leader
spec:
  publishNotReadyAddresses: true
  selector: {statefulset.kubernetes.io/pod-name: kvstore-0}
  ports:
    - {name: http, port: 8080}
    - {name: redis, port: 6379}
