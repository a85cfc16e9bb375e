# Three nodes on one machine: docker compose --file config/docker/compose.yaml up
#
# On the host, Kafka clients connect to localhost:19091, localhost:19092 and localhost:19093. Odradek clients, including browsers, reach
# all nodes through node 1: new Odradek({ bootstrap: 'ws://localhost:7001', oneAddress: true }). Containers on the same network
# use the service names: node-1:9091 or ws://node-1:7001.
x-node: &node
  image: odradek
  # Only node-1 builds the image, because parallel builds of the same tag conflict.
  pull_policy: never
  # A node exits on a disk error and relies on its supervisor to start it again.
  restart: unless-stopped
  stop_grace_period: 60s
x-environment: &environment
  ODRADEK_VOTERS: 1@node-1:7001,2@node-2:7001,3@node-3:7001
  ODRADEK_TOPIC_DEFAULTS_MIN_INSYNC_REPLICAS: "2"
  ODRADEK_LISTENERS_OUTSIDE_ENCODING: kafka
  ODRADEK_LISTENERS_OUTSIDE_PORT: "9092"
  ODRADEK_LISTENERS_OUTSIDE_ADVERTISED_HOST: localhost
services:
  node-1:
    <<: *node
    build: { context: ../.., dockerfile: config/docker/Dockerfile }
    environment:
      <<: *environment
      ODRADEK_NODE_ID: "1"
      ODRADEK_ADVERTISED_HOST: node-1
      ODRADEK_LISTENERS_OUTSIDE_ADVERTISED_PORT: "19091"
    ports: ["127.0.0.1:7001:7001", "127.0.0.1:19091:9092"]
    volumes: ["node-1:/var/lib/odradek"]
  node-2:
    <<: *node
    depends_on: [node-1]
    environment:
      <<: *environment
      ODRADEK_NODE_ID: "2"
      ODRADEK_ADVERTISED_HOST: node-2
      ODRADEK_LISTENERS_OUTSIDE_ADVERTISED_PORT: "19092"
    ports: ["127.0.0.1:19092:9092"]
    volumes: ["node-2:/var/lib/odradek"]
  node-3:
    <<: *node
    depends_on: [node-1]
    environment:
      <<: *environment
      ODRADEK_NODE_ID: "3"
      ODRADEK_ADVERTISED_HOST: node-3
      ODRADEK_LISTENERS_OUTSIDE_ADVERTISED_PORT: "19093"
    ports: ["127.0.0.1:19093:9092"]
    volumes: ["node-3:/var/lib/odradek"]
volumes: { node-1: {}, node-2: {}, node-3: {} }
