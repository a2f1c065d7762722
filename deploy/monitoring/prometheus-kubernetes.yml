# Scrapes every release of the Helm chart from a Prometheus in the same Kubernetes cluster, which needs permission to
# list and watch pods. With the Prometheus Operator, set monitoring.serviceMonitor.enabled in the chart instead.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files: [alerts.yml]

scrape_configs:
  - job_name: kvstore
    kubernetes_sd_configs:
      - role: pod
        selectors:
          - {role: pod, label: "app.kubernetes.io/name=kvstore,app.kubernetes.io/component in (node,read-replica)"}
    relabel_configs: &relabel
      - {source_labels: [__meta_kubernetes_pod_container_port_name], regex: http, action: keep}
      - source_labels: [__meta_kubernetes_namespace, __meta_kubernetes_pod_label_app_kubernetes_io_instance]
        separator: /
        target_label: kvstore_cluster
      # Each shard is a cluster of its own.
      - source_labels: [kvstore_cluster, __meta_kubernetes_pod_label_kvstore_shard]
        separator: /
        regex: (.+/.+/.+)
        target_label: kvstore_cluster
      # Unlike its address, a node's pod name survives a restart.
      - {source_labels: [__meta_kubernetes_pod_name], target_label: instance}

  - job_name: kvstore-proxy
    kubernetes_sd_configs:
      - role: pod
        selectors: [{role: pod, label: "app.kubernetes.io/name=kvstore,app.kubernetes.io/component=primary"}]
    relabel_configs: *relabel
