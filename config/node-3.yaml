# Node 3 of the three-node cluster that `bin/cluster up` starts. Omitted keys use their defaults.
# Override any key with an ODRADEK_* variable (ODRADEK_LOG_LEVEL) or with `bin/odradek start --config FILE --set key=value`.

# Selects safe defaults (docs/reference/editions.md). Use the same value on every node.
edition: 2027

# Must be unique in the cluster. Never reuse the id for a different node.
nodeId: 3

# Holds all persistent state. If it is wiped, the node must copy its replicas again and rejoin the voter set.
dataDir: data/node-3

# The main listener serves Odradek clients and other nodes (ws://), and HTTP health checks (/healthz, /readyz).
host: 127.0.0.1
port: 7003
kafka:
  port: 9093

# The node's failure domain. The replicas of a partition are spread across racks.
rack: rack-3

# Give nodes that share a machine the same value, so that a partition's replicas are placed on different machines.
# machine: machine-a

# The voters of the metadata quorum. Use the same list on every node. The cluster is created once all of them are running.
voters:
  - 1@127.0.0.1:7001
  - 2@127.0.0.1:7002
  - 3@127.0.0.1:7003

# Defaults for topics that are created without these settings.
topicDefaults:
  partitions: 1
  replicationFactor: 3

logLevel: info
