/**
 * The controller's metrics. A node updates them only while it is the active controller, so sum each metric
 * over all nodes to get the cluster's value.
 */
import { counter, gauge } from '../../platform/metrics/declare.ts';

export const CONTROLLER_METRICS = {
  active: gauge('odradek_controller_active', {
    help: '1 on the active controller, 0 on other nodes',
    worry: 'the sum over all nodes is not 1 for longer than an election takes',
  }),
  brokers: gauge('odradek_controller_brokers', {
    labels: ['state'],
    help: 'Registered brokers by state (active or fenced). Reported by the active controller',
    worry: 'any broker is fenced',
  }),
  consoleSessions: gauge('odradek_controller_console_sessions', {
    help: 'Valid sessions of the web console, including those of closed tabs. Reported by the active controller',
    worry: 'it nears the limit of 2,000',
  }),
  degraded: gauge('odradek_controller_broker_degraded', {
    labels: ['broker', 'cause'],
    help: '1 for each broker that the controller keeps work away from, by cause: `network`, `slow-disk`, `full-disk`, `lagging` or `unstable`. Reported by the active controller',
    worry: 'it is present: `odradek cluster describe` gives the details',
  }),
  failureImpact: gauge('odradek_controller_failure_impact', {
    labels: ['broker', 'effect', 'kind'],
    help: 'The number of things that would be `lost` or `stopped` if this broker failed, by kind: `quorum`, `schemas`, `queue`, `application`, `source`, `http` or `topic`. Reported by the active controller',
    worry: 'it is present in a cluster of several nodes: `odradek cluster describe` gives the names',
  }),
  domainFailureImpact: gauge('odradek_controller_domain_failure_impact', {
    labels: ['domain', 'name', 'effect', 'kind'],
    help: 'Like `odradek_controller_failure_impact`, for each `machine` or `rack` whose failure would do more than that of one of its brokers. Reported by the active controller',
    worry:
      'it is present although the cluster spans three machines or racks: `odradek cluster describe` gives the next step',
  }),
  deadReplicas: gauge('odradek_controller_replicas_to_replace', {
    labels: ['broker'],
    help: 'Replicas that remain on a broker that has been down for `dead.broker.replacement.ms`. Reported by the active controller',
    worry: 'it does not fall to 0: `odradek cluster status` names the obstacle',
  }),
  operation: gauge('odradek_controller_operation', {
    labels: ['kind', 'state'],
    help: '1 while the cluster runs an operation: `scale`, `remove`, `drain`, `rebalance`, `replace` or `repair`. Reported by the active controller',
  }),
  operationBytesLeft: gauge('odradek_controller_operation_remaining_bytes', {
    help: 'Bytes that the running operation has yet to copy. Reported by the active controller',
  }),
  operationObstacle: gauge('odradek_controller_operation_obstacle', {
    labels: ['kind', 'obstacle'],
    help: '1 while the running operation stands still, by obstacle, such as `no-room` or `node-down`. Reported by the active controller',
    worry: 'it is present for minutes: `odradek cluster status` gives the remedy',
  }),
  topics: gauge('odradek_controller_topics', {
    help: 'Number of topics. Reported by the active controller',
  }),
  partitions: gauge('odradek_controller_partitions', {
    help: 'Number of partitions. Reported by the active controller',
  }),
  offline: gauge('odradek_controller_partitions_offline', {
    help: 'Partitions without a leader. Reported by the active controller',
    worry: 'it is above 0: these partitions cannot be read or written',
  }),
  lost: gauge('odradek_controller_partitions_lost', {
    help: 'Offline partitions whose last in-sync replica lost its data. Reported by the active controller',
    worry:
      'it is above 0: they stay offline until the loss is accepted with `odradek topics elect-leaders --unclean`',
  }),
  reassigning: gauge('odradek_controller_partitions_reassigning', {
    help: 'Partitions with a reassignment in progress. Reported by the active controller',
    worry: 'it stays above 0 for longer than copying takes: a new replica cannot catch up',
  }),
  restoring: gauge('odradek_controller_topics_restoring', {
    help: 'Topics that an unfinished restore has staged. Reported by the active controller',
    worry: 'it stays above 0: a restore was interrupted; run it again, or run `odradek restore --cancel`',
  }),
  pending: gauge('odradek_controller_pending_requests', {
    help: 'Requests waiting for their metadata change to commit. Reported by the active controller',
    worry: 'it keeps growing',
  }),
  featureLevel: gauge('odradek_controller_catalogue_level', {
    help: 'The feature level: the highest protocol version that every node supports. Reported by the active controller',
    worry: 'it does not rise after a rolling upgrade: a node still reports an older version',
  }),
  elections: counter('odradek_controller_leader_elections_total', {
    labels: ['kind'],
    help:
      'Partition leader elections by kind: first (new partition), failover, preferred, same (same leader, new epoch), ' +
      'moved (a reassignment removed the leader), unclean (may lose records), none (no eligible replica)',
    worry: 'the kind unclean or none increases, or failover increases although no node was stopped',
  }),
  shrinks: counter('odradek_controller_isr_shrinks_total', {
    help: 'In-sync replica sets that lost a member',
    worry: 'it increases although no node was stopped: followers are too slow',
  }),
  expansions: counter('odradek_controller_isr_expansions_total', {
    help: 'In-sync replica sets that gained a member',
  }),
  fences: counter('odradek_controller_fences_total', {
    help: 'Brokers fenced because their session expired or their process exited',
    worry: 'it increases although no node was stopped',
  }),
} as const;
