# Adds TLS to docker-compose.yml. The directory CERTIFICATES must contain tls.crt, tls.key and ca.crt, and the
# certificate must be valid for the names of all nodes, and for the names by which clients reach `primary` and `web`.
#   CERTIFICATES=DIRECTORY docker compose -f docker-compose.yml -f docker-compose.tls.yml up --build --detach

x-nodes: &nodes
  NODES: leader=https://leader:8080,follower1=https://follower1:8080,follower2=https://follower2:8080,follower3=https://follower3:8080,follower4=https://follower4:8080,follower5=https://follower5:8080
  TLS_CA_CERT_FILE: /run/secrets/ca.crt
  TLS_CERT_FILE: /run/secrets/tls.crt
  TLS_KEY_FILE: /run/secrets/tls.key
x-node: &node
  <<: *nodes
  ASPNETCORE_URLS: https://*:8080
x-secrets: &secrets [ca.crt, tls.crt, tls.key]
services:
  leader:
    environment:
      <<: *node
      PUBLIC_URL: https://localhost:${LEADER_PORT:-8000}
    secrets: *secrets
  follower1:
    environment:
      <<: *node
      PUBLIC_URL: https://localhost:${FOLLOWER1_PORT:-8001}
    secrets: *secrets
  follower2:
    environment:
      <<: *node
      PUBLIC_URL: https://localhost:${FOLLOWER2_PORT:-8002}
    secrets: *secrets
  follower3:
    environment:
      <<: *node
      PUBLIC_URL: https://localhost:${FOLLOWER3_PORT:-8003}
    secrets: *secrets
  follower4:
    environment:
      <<: *node
      PUBLIC_URL: https://localhost:${FOLLOWER4_PORT:-8004}
    secrets: *secrets
  follower5:
    environment:
      <<: *node
      PUBLIC_URL: https://localhost:${FOLLOWER5_PORT:-8005}
    secrets: *secrets
  primary:
    environment:
      <<: *nodes
      ASPNETCORE_URLS: https://*:8090
    secrets: *secrets
  web:
    environment:
      <<: *nodes
      ASPNETCORE_URLS: https://*:8010
      HTTP_PORTS: ""
      PUBLIC_URL: https://localhost:${WEB_PORT:-8010}
      PRIMARY_URL: https://localhost:${PRIMARY_PORT:-8090}
      PRIMARY_REDIS_URL: rediss://localhost:${PRIMARY_REDIS_PORT:-6390}
    secrets: *secrets
secrets:
  ca.crt:
    file: ${CERTIFICATES}/ca.crt
  tls.crt:
    file: ${CERTIFICATES}/tls.crt
  tls.key:
    file: ${CERTIFICATES}/tls.key
