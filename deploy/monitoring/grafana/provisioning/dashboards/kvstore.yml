apiVersion: 1
providers:
  - name: KvStore
    type: file
    options: {path: /etc/grafana/dashboards}
