# Scrapes the pods of deploy/kubernetes from a Prometheus in the same Kubernetes cluster, which needs permission to
# list and watch them. The namespace names the cluster, so add a namespace for each further one.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files: [alerts.yml]

scrape_configs:
  - job_name: kvstore
    kubernetes_sd_configs:
      - role: pod
        namespaces: {names: [kvstore]}
        selectors: [{role: pod, label: app=kvstore}]
    relabel_configs: &relabel
      - {source_labels: [__meta_kubernetes_pod_container_port_name], regex: http, action: keep}
      - {source_labels: [__meta_kubernetes_namespace], target_label: kvstore_cluster}
      # Unlike its address, a node's pod name survives a restart.
      - {source_labels: [__meta_kubernetes_pod_name], target_label: instance}

  - job_name: kvstore-proxy
    kubernetes_sd_configs:
      - role: pod
        namespaces: {names: [kvstore]}
        selectors: [{role: pod, label: app=primary}]
    relabel_configs: *relabel
