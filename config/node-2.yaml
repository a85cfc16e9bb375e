# Node 2 of the three-node cluster that `bin/cluster up` starts. Every key that is not here has a default;
# ODRADEK_* variables (ODRADEK_LOG_LEVEL) and `bin/odradek start --config FILE --set key=value` override any of them.

# Unique in the cluster. A node id is never given to another machine.
nodeId: 2

# All that this node must not lose. Wiping it makes the node a new one, which has to copy its replicas and regain its vote.
dataDir: data/node-2

# One listener serves clients and peers (ws://) and health checks (http://: /healthz, /readyz).
host: 127.0.0.1
port: 7002
kafka:
  port: 9092

# Replicas of a partition are spread over racks (failure domains) first.
rack: rack-2

# Where one machine runs several nodes (each uses about one core), give them its name: their replicas are kept apart.
# machine: machine-a

# The voters of the metadata quorum: the same list on every node. A first start waits until all of them are there.
voters:
  - 1@127.0.0.1:7001
  - 2@127.0.0.1:7002
  - 3@127.0.0.1:7003

# What a topic gets when its creator does not say.
topicDefaults:
  partitions: 1
  replicationFactor: 3
  minInsyncReplicas: 2

logLevel: info
