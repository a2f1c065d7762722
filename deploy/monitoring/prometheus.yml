# Scrapes the cluster of docker-compose.yml. To monitor your own, copy both jobs and change the targets. For several
# clusters, add one entry to the static_configs of each job, with a kvstore_cluster label of its own.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files: [alerts.yml]

scrape_configs:
  # Every node is scraped at its own address. The primary endpoint answers /metrics with the proxy's metrics.
  - job_name: kvstore
    static_configs:
      - targets: [leader:8080, follower1:8080, follower2:8080, follower3:8080, follower4:8080, follower5:8080]
        labels: {kvstore_cluster: kvstore}

  - job_name: kvstore-proxy
    static_configs:
      - targets: [primary:8090]
        labels: {kvstore_cluster: kvstore}
