# Three nodes behind HAProxy, with Jaeger as the trace viewer. All of them run on one machine, so
# use this to try out failover and tracing, not for high availability. From this directory:
#
#   MAIL_SMARTHOST=mail.corp.example:25 docker compose up --build --detach
#   swaks --server 127.0.0.1:2525 --to you@corp.example
#   docker compose kill mx1
#   docker compose exec mx2 quorumta cluster status
#
# The traces are at http://127.0.0.1:16686. Without MAIL_SMARTHOST, mail is delivered by MX records.
name: quorumta

x-image: &image
  image: quorumta:compose
  pull_policy: never

x-node: &node
  <<: *image
  depends_on:
    keys: {condition: service_completed_successfully}
  restart: unless-stopped
  stop_grace_period: 90s # draining takes at most 85 s

x-environment: &environment
  MAIL_SMARTHOST: ${MAIL_SMARTHOST:-}
  OTEL_EXPORTER_OTLP_ENDPOINT: http://jaeger:4318
  OTEL_METRICS_EXPORTER: none

services:
  # Generates the cluster's certificates on the first start.
  keys:
    <<: *image
    build: {context: ../.., dockerfile: deploy/container/Dockerfile}
    entrypoint: [sh, -ec]
    command:
      - |
        cd /var/lib/quorumta
        [ ! -e q ] || exit 0
        rm -rf new
        quorumta init --dir new --json --node mx1=172.30.25.11 --node mx2=172.30.25.12 --node mx3=172.30.25.13 >/dev/null
        mv new q
    network_mode: none
    volumes: ["keys:/var/lib/quorumta"]

  mx1:
    <<: *node
    environment: {<<: *environment, QUORUMTA_NODE: mx1, QUORUMTA_KEYS: /keys/q/mx1}
    networks: {mail: {ipv4_address: 172.30.25.11}}
    volumes: ["mx1:/var/lib/quorumta", "keys:/keys:ro", ".:/config:ro"]

  mx2:
    <<: *node
    environment: {<<: *environment, QUORUMTA_NODE: mx2, QUORUMTA_KEYS: /keys/q/mx2}
    networks: {mail: {ipv4_address: 172.30.25.12}}
    volumes: ["mx2:/var/lib/quorumta", "keys:/keys:ro", ".:/config:ro"]

  mx3:
    <<: *node
    environment: {<<: *environment, QUORUMTA_NODE: mx3, QUORUMTA_KEYS: /keys/q/mx3}
    networks: {mail: {ipv4_address: 172.30.25.13}}
    volumes: ["mx3:/var/lib/quorumta", "keys:/keys:ro", ".:/config:ro"]

  haproxy:
    image: haproxy:3.0-alpine
    restart: unless-stopped
    networks: {mail: {ipv4_address: 172.30.25.10}}
    # Keep this on loopback: connections from the host arrive from the gateway, which may relay.
    ports: ["127.0.0.1:2525:2525"]
    volumes: ["./haproxy.cfg:/usr/local/etc/haproxy/haproxy.cfg:ro"]

  jaeger:
    image: jaegertracing/all-in-one:1.62.0
    restart: unless-stopped
    environment: {COLLECTOR_OTLP_HTTP_HOST_PORT: "0.0.0.0:4318"}
    networks: [mail]
    ports: ["127.0.0.1:16686:16686"]

networks:
  mail:
    ipam:
      config: [{subnet: 172.30.25.0/24, gateway: 172.30.25.1, ip_range: 172.30.25.128/25}]

volumes: {keys: {}, mx1: {}, mx2: {}, mx3: {}}
