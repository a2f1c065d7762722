# Adds Prometheus, with the alert rules, and Grafana, with the dashboard, to docker-compose.yml. It is meant for trying
# them out: neither keeps its data, and no alert is sent anywhere.
#   docker compose -f docker-compose.yml -f docker-compose.monitoring.yml up --build --detach

services:
  prometheus:
    image: prom/prometheus:v3.5.0
    volumes:
    - ./deploy/monitoring:/etc/prometheus:ro
    ports:
    - 127.0.0.1:${PROMETHEUS_PORT:-9090}:9090
    restart: unless-stopped
  grafana:
    image: grafana/grafana:12.1.0
    environment:
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /etc/grafana/dashboards/kvstore.json
    volumes:
    - ./deploy/monitoring/grafana/provisioning:/etc/grafana/provisioning:ro
    - ./deploy/monitoring/grafana/dashboards:/etc/grafana/dashboards:ro
    ports:
    - 127.0.0.1:${GRAFANA_PORT:-3000}:3000
    restart: unless-stopped
