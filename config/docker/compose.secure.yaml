# Adds TLS, authentication and ACLs to compose.yaml:
#
#   docker compose --file config/docker/compose.yaml --file config/docker/compose.secure.yaml up
#
# SECRETS is the absolute path of a directory with the file "environment", which holds the cluster secret, and with each node's
# certificate in node-1/, node-2/ and node-3/. docs/operations/secure-cluster.md shows how to create it.
x-node: &node
  env_file: ["${SECRETS:?see docs/operations/secure-cluster.md}/environment"]
x-environment: &environment
  ODRADEK_SECURITY_TLS_CERT_FILE: /etc/odradek/cert.pem
  ODRADEK_SECURITY_TLS_KEY_FILE: /etc/odradek/key.pem
  ODRADEK_SECURITY_TLS_CA_FILE: /etc/odradek/ca.pem
  ODRADEK_SECURITY_LOGIN_REQUIRED: "true"
  ODRADEK_SECURITY_ACLS: "true"
  ODRADEK_SECURITY_SUPER_USERS: User:admin
  # For the CLI in "docker compose exec", which authenticates with the cluster secret.
  ODRADEK_BOOTSTRAP: wss://node-1:7001,wss://node-2:7001,wss://node-3:7001
  NODE_EXTRA_CA_CERTS: /etc/odradek/ca.pem
services:
  node-1:
    <<: *node
    environment: *environment
    volumes: ["${SECRETS}/node-1:/etc/odradek:ro"]
  node-2:
    <<: *node
    environment: *environment
    volumes: ["${SECRETS}/node-2:/etc/odradek:ro"]
  node-3:
    <<: *node
    environment: *environment
    volumes: ["${SECRETS}/node-3:/etc/odradek:ro"]
