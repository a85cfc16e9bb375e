import type { Metric } from '../../platform/ports.ts';

/**
 * The controller's metrics. A node updates them only while it is the active controller, so sum each metric
 * over all nodes to get the cluster's value.
 */
export const CONTROLLER_METRICS = {
  active: {
    name: 'odradek_controller_active',
    type: 'gauge',
    help: '1 on the active controller, 0 on other nodes',
    worry: 'the sum over all nodes is not 1 for longer than an election takes',
  },
  brokers: {
    name: 'odradek_controller_brokers',
    type: 'gauge',
    labels: ['state'],
    help: 'Registered brokers by state (active or fenced). Reported by the active controller',
    worry: 'any broker is fenced',
  },
  consoleSessions: {
    name: 'odradek_controller_console_sessions',
    type: 'gauge',
    help: 'Valid sessions of the web console, including those of closed tabs. Reported by the active controller',
    worry: 'it nears the limit of 2,000',
  },
  degraded: {
    name: 'odradek_controller_broker_degraded',
    type: 'gauge',
    labels: ['broker', 'cause'],
    help: '1 for each broker that the controller keeps work away from, by cause: `network`, `slow-disk`, `full-disk`, `lagging` or `unstable`. Reported by the active controller',
    worry: 'it is present: `odradek cluster describe` gives the details',
  },
  failureImpact: {
    name: 'odradek_controller_failure_impact',
    type: 'gauge',
    labels: ['broker', 'effect', 'kind'],
    help: 'The number of things that would be `lost` or `stopped` if this broker failed, by kind: `quorum`, `schemas`, `queue`, `application`, `source`, `http` or `topic`. Reported by the active controller',
    worry: 'it is present in a cluster of several nodes: `odradek cluster describe` gives the names',
  },
  domainFailureImpact: {
    name: 'odradek_controller_domain_failure_impact',
    type: 'gauge',
    labels: ['domain', 'name', 'effect', 'kind'],
    help: 'Like `odradek_controller_failure_impact`, for each `machine` or `rack` whose failure would do more than that of one of its brokers. Reported by the active controller',
    worry:
      'it is present although the cluster spans three machines or racks: `odradek cluster describe` gives the next step',
  },
  deadReplicas: {
    name: 'odradek_controller_replicas_to_replace',
    type: 'gauge',
    labels: ['broker'],
    help: 'Replicas that remain on a broker that has been down for `dead.broker.replacement.ms`. Reported by the active controller',
    worry: 'it does not fall to 0: `odradek cluster status` names the obstacle',
  },
  operation: {
    name: 'odradek_controller_operation',
    type: 'gauge',
    labels: ['kind', 'state'],
    help: '1 while the cluster runs an operation: `scale`, `remove`, `drain`, `rebalance`, `replace` or `repair`. Reported by the active controller',
  },
  operationBytesLeft: {
    name: 'odradek_controller_operation_remaining_bytes',
    type: 'gauge',
    help: 'Bytes that the running operation has yet to copy. Reported by the active controller',
  },
  operationObstacle: {
    name: 'odradek_controller_operation_obstacle',
    type: 'gauge',
    labels: ['kind', 'obstacle'],
    help: '1 while the running operation stands still, by obstacle, such as `no-room` or `node-down`. Reported by the active controller',
    worry: 'it is present for minutes: `odradek cluster status` gives the remedy',
  },
  topics: {
    name: 'odradek_controller_topics',
    type: 'gauge',
    help: 'Number of topics. Reported by the active controller',
  },
  partitions: {
    name: 'odradek_controller_partitions',
    type: 'gauge',
    help: 'Number of partitions. Reported by the active controller',
  },
  offline: {
    name: 'odradek_controller_partitions_offline',
    type: 'gauge',
    help: 'Partitions without a leader. Reported by the active controller',
    worry: 'it is above 0: these partitions cannot be read or written',
  },
  lost: {
    name: 'odradek_controller_partitions_lost',
    type: 'gauge',
    help: 'Offline partitions whose last in-sync replica lost its data. Reported by the active controller',
    worry:
      'it is above 0: they stay offline until the loss is accepted with `odradek topics elect-leaders --unclean`',
  },
  reassigning: {
    name: 'odradek_controller_partitions_reassigning',
    type: 'gauge',
    help: 'Partitions with a reassignment in progress. Reported by the active controller',
    worry: 'it stays above 0 for longer than copying takes: a new replica cannot catch up',
  },
  restoring: {
    name: 'odradek_controller_topics_restoring',
    type: 'gauge',
    help: 'Topics that an unfinished restore has staged. Reported by the active controller',
    worry: 'it stays above 0: a restore was interrupted; run it again, or run `odradek restore --cancel`',
  },
  pending: {
    name: 'odradek_controller_pending_requests',
    type: 'gauge',
    help: 'Requests waiting for their metadata change to commit. Reported by the active controller',
    worry: 'it keeps growing',
  },
  featureLevel: {
    name: 'odradek_controller_catalogue_level',
    type: 'gauge',
    help: 'The feature level: the highest protocol version that every node supports. Reported by the active controller',
    worry: 'it does not rise after a rolling upgrade: a node still reports an older version',
  },
  elections: {
    name: 'odradek_controller_leader_elections_total',
    type: 'counter',
    labels: ['kind'],
    help:
      'Partition leader elections by kind: first (new partition), failover, preferred, same (same leader, new epoch), ' +
      'moved (a reassignment removed the leader), unclean (may lose records), none (no eligible replica)',
    worry: 'the kind unclean or none increases, or failover increases although no node was stopped',
  },
  shrinks: {
    name: 'odradek_controller_isr_shrinks_total',
    type: 'counter',
    help: 'In-sync replica sets that lost a member',
    worry: 'it increases although no node was stopped: followers are too slow',
  },
  expansions: {
    name: 'odradek_controller_isr_expansions_total',
    type: 'counter',
    help: 'In-sync replica sets that gained a member',
  },
  fences: {
    name: 'odradek_controller_fences_total',
    type: 'counter',
    help: 'Brokers fenced because their session expired or their process exited',
    worry: 'it increases although no node was stopped',
  },
} satisfies Record<string, Metric>;
