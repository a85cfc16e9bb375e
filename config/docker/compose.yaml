# Three nodes on one machine: docker compose --file config/docker/compose.yaml up
#
# From the host, the nodes have these addresses:
#
#   ws://localhost:17001 to 17003   Odradek clients, including the CLI and browsers
#   localhost:19091 to 19093        Kafka clients
#   http://localhost:7001 to 7003   the console, the schema registry, metrics, and Odradek clients that set oneAddress
#
# Containers on the same network use the service names: ws://node-1:7001 or node-1:9091.
# compose.secure.yaml adds TLS, authentication and ACLs.
x-node: &node
  image: odradek
  # Only node-1 builds the image, because parallel builds of the same tag conflict.
  pull_policy: never
  # A node exits on a disk error and relies on its supervisor to start it again.
  restart: unless-stopped
  stop_grace_period: 60s
x-environment: &environment
  ODRADEK_EDITION: "2027"
  # Each node uses a third of the machine's memory. Remove this variable if you give each container a mem_limit.
  ODRADEK_LOCAL_NODES: "3"
  # The nodes fail together. On several hosts, give each node the zone or rack of its host.
  ODRADEK_RACK: local
  ODRADEK_VOTERS: 1@node-1:7001,2@node-2:7001,3@node-3:7001
  ODRADEK_TOPIC_DEFAULTS_MIN_INSYNC_REPLICAS: "2"
  ODRADEK_LISTENERS_OUTSIDE_ENCODING: kafka
  ODRADEK_LISTENERS_OUTSIDE_PORT: "9092"
  ODRADEK_LISTENERS_OUTSIDE_ADVERTISED_HOST: localhost
  ODRADEK_LISTENERS_WEB_ENCODING: websocket
  ODRADEK_LISTENERS_WEB_PORT: "7002"
  ODRADEK_LISTENERS_WEB_ADVERTISED_HOST: localhost
services:
  node-1:
    <<: *node
    build: { context: ../.., dockerfile: config/docker/Dockerfile }
    environment:
      <<: *environment
      ODRADEK_NODE_ID: "1"
      ODRADEK_ADVERTISED_HOST: node-1
      ODRADEK_LISTENERS_OUTSIDE_ADVERTISED_PORT: "19091"
      ODRADEK_LISTENERS_WEB_ADVERTISED_PORT: "17001"
    ports: ["127.0.0.1:7001:7001", "127.0.0.1:17001:7002", "127.0.0.1:19091:9092"]
    volumes: ["node-1:/var/lib/odradek"]
  node-2:
    <<: *node
    depends_on: [node-1]
    environment:
      <<: *environment
      ODRADEK_NODE_ID: "2"
      ODRADEK_ADVERTISED_HOST: node-2
      ODRADEK_LISTENERS_OUTSIDE_ADVERTISED_PORT: "19092"
      ODRADEK_LISTENERS_WEB_ADVERTISED_PORT: "17002"
    ports: ["127.0.0.1:7002:7001", "127.0.0.1:17002:7002", "127.0.0.1:19092:9092"]
    volumes: ["node-2:/var/lib/odradek"]
  node-3:
    <<: *node
    depends_on: [node-1]
    environment:
      <<: *environment
      ODRADEK_NODE_ID: "3"
      ODRADEK_ADVERTISED_HOST: node-3
      ODRADEK_LISTENERS_OUTSIDE_ADVERTISED_PORT: "19093"
      ODRADEK_LISTENERS_WEB_ADVERTISED_PORT: "17003"
    ports: ["127.0.0.1:7003:7001", "127.0.0.1:17003:7002", "127.0.0.1:19093:9092"]
    volumes: ["node-3:/var/lib/odradek"]
volumes: { node-1: {}, node-2: {}, node-3: {} }
