# The number of nodes, from 1 to 9. Change it with `helm upgrade`, which adds and removes members, and never with
# `kubectl scale`. Three nodes survive the loss of one, and five the loss of two.
replicas: 3

# Further members that serve the reader endpoint, but never vote, lead or delay a write. With `replicas`, there can be
# nine. They can run elsewhere than the voters, such as in another region that the Kubernetes cluster spans.
readReplicas:
  count: 0
  # These replace the values of the same names below, unless they are empty.
  nodeSelector: {}
  tolerations: []

# The number of shards, from 1 to 16. Each has `replicas` nodes and proxies of its own, and clients need the Redis Cluster
# protocol for more than one. `helm upgrade` moves the slots when it changes, but cannot change it from or to 1.
shards: 1

# W, the number of followers that must acknowledge a write. The default is half of the nodes, rounded down.
writeQuorum: null

image:
  repository: kvstore-node
  # The default is the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# The prefix of all names. The default is the release's name, followed by "-kvstore" unless it contains that.
fullnameOverride: ""

auth:
  # A Secret with the keys cluster-secret, of at least 16 characters, and redis-password. Without one, the chart
  # generates a Secret, and keeps it across upgrades and after `helm uninstall`. Tools that use `helm template`, such as
  # Argo CD, need this value.
  existingSecret: ""
  # Whether clients need the default user's password. Without it, every pod that can connect may read and write.
  requirePassword: true
  # The password for the generated Secret. The default is random. Nodes read it when they start, so follow a change with
  # `kubectl rollout restart statefulset`.
  password: ""

# The names besides those of the Services under which HTTP clients without a password reach the cluster, such as
# kvstore.example.com or "*.example.com".
allowedHosts: []

# Admits connections only from the release's own pods and from the clients. It needs a network plugin that enforces it.
networkPolicy:
  # "nodes" covers the nodes, whose ports also serve replication and administration, and admits Prometheus too. true
  # also covers the proxies and the cluster page. false creates no policy.
  enabled: nodes
  # The peers of a NetworkPolicy: podSelector, namespaceSelector or ipBlock. Include Prometheus and ingress controllers.
  # The default is every pod in the release's namespace.
  clients:
    - podSelector: {}

storage:
  size: 8Gi
  # The default is the Kubernetes cluster's default class.
  className: ""
  # The limit on the stored data, such as 5Gi. By default, only the volume limits it.
  quota: ""
  # What happens to a volume when its node is removed, and when the release is uninstalled: Retain or Delete.
  whenScaled: Retain
  whenDeleted: Retain

cache:
  # Such as 512Mi. The default is a quarter of the memory limit.
  size: ""

# Databases that are caches, such as {database: 1, maxSize: 2Gi, policy: allkeys-lru}. The limit is on stored data,
# not on memory. With "database: shared", an item applies to the sum of all databases that have none of their own.
eviction: []

resources:
  requests: {cpu: 100m, memory: 512Mi}
  limits: {memory: 1Gi}

# How long a leader may be silent before it is replaced. A wait for its volume is not silence.
# If it is not set, the nodes use their default of 800.
electionTimeoutMs: null

# Whether FLUSHALL and FLUSHDB are allowed.
allowFlush: false

# Choose TLS when you install. The certificate comes from existingSecret, else from cert-manager, else the chart
# generates one with an authority of its own.
tls:
  enabled: false
  # A Secret with the keys tls.crt, tls.key and ca.crt.
  existingSecret: ""
  # The cert-manager issuer of a private authority, such as {name: internal, kind: ClusterIssuer}.
  issuerRef: {}
  # Further names for the certificate, such as that of a load balancer.
  extraHosts: []
  clusterDomain: cluster.local

backup:
  # s3://bucket/prefix, azblob://container/prefix, or /backups together with existingClaim. Empty for no backups.
  url: ""
  # A Secret with the AWS_… variables, or with AZURE_STORAGE_CONNECTION_STRING.
  existingSecret: ""
  # Reaches Azure Blob Storage with Microsoft Entra Workload ID, which needs no Secret.
  azure:
    # The storage account, such as https://ACCOUNT.blob.core.windows.net
    endpoint: ""
    # The managed identity's client ID. With serviceAccount.name, annotate that account instead.
    clientId: ""
  # A ReadWriteMany claim, which is mounted at /backups.
  existingClaim: ""
  intervalHours: 24
  retentionHours: 168

# Starts a new cluster from a backup. A cluster that already has data is never changed. Set shards to their number at
# the restored point.
restore:
  enabled: false
  # The default is backup.url.
  url: ""
  # The point to restore: a time such as "2026-03-01T09:30:00Z", or a log index. The default is the latest write.
  time: ""
  index: ""
  # The ID of the cluster that wrote the backup. The default is the most recent one. With shards, one ID for each,
  # separated by commas, which --set needs escaped: --set 'restore.cluster=ID1\,ID2'.
  cluster: ""
  # The path of a snapshot file on a mounted volume, to restore in place of a backup.
  snapshotFile: ""

# The proxies behind the primary Service, which always reaches the leader, and behind the reader Service.
primary:
  replicas: 3
  # The default is image.tag.
  imageTag: ""
  # Runs a proxy on every machine instead, and sends each client to the one on its own machine. The loss of another
  # machine then never leaves a client waiting on a dead connection.
  onEveryMachine: false
  service:
    # The default is <fullname>-primary.
    name: ""
    type: ClusterIP
    annotations: {}
  resources:
    requests: {cpu: 50m, memory: 96Mi}
    limits: {memory: 1Gi}
  extraEnv: []

# The cluster page.
web:
  enabled: false
  image:
    repository: kvstore-web
    tag: ""
  resources:
    requests: {cpu: 50m, memory: 128Mi}
    limits: {memory: 512Mi}
  extraEnv: []

monitoring:
  # The destination of traces, metrics and logs, such as http://collector.monitoring:4317.
  otlpEndpoint: ""
  # These two need the Prometheus Operator, which usually selects them by their labels.
  serviceMonitor:
    enabled: false
    interval: 15s
    labels: {}
  prometheusRule:
    # The text of a rule file: --set-file monitoring.prometheusRule.rules=deploy/monitoring/alerts.yml
    rules: ""
    labels: {}

# Lets a drain evict one node at a time, and only if the others can still acknowledge writes and elect a leader.
podDisruptionBudget:
  enabled: true

# With "required", a pod waits instead of making the spread uneven. Required zones need a zone label on the machines.
spread:
  hosts: preferred
  zones: preferred

# The nodes' service account, for example for a web identity with access to the backups.
serviceAccount:
  # An existing account. Without one, the chart creates an account with these annotations.
  name: ""
  annotations: {}

# Further settings and volumes of the nodes. An `env` value is always a string: {name: SCRUB_RATE_MB, value: "8"}
extraEnv: []
extraVolumes: []
extraVolumeMounts: []

# The remaining values apply to all pods.
nodeSelector: {}
tolerations: []
priorityClassName: ""
podLabels: {}
podAnnotations: {}
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 1654
  fsGroup: 1654
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
securityContext:
  readOnlyRootFilesystem: true
  allowPrivilegeEscalation: false
  capabilities: {drop: [ALL]}
