import type { Metric } from '../platform/ports.ts';

/** These metrics are reported by the active controller alone, since it coordinates all groups. */
export const COORDINATOR_METRICS = {
  groups: { name: 'odradek_groups', type: 'gauge', help: 'Consumer groups; on the active controller' },
  groupsByPrincipal: {
    name: 'odradek_principal_groups',
    type: 'gauge',
    labels: ['principal'],
    help: 'Groups that each principal has created; on the active controller',
  },
  limitUsage: {
    name: 'odradek_coordinator_limit_usage_ratio',
    type: 'gauge',
    labels: ['limit'],
    help: 'The part of a limit on groups, members or transactional ids that is in use, by the largest principal or group where the limit is for each; on the active controller',
    worry:
      'it exceeds 0.8: find the application that leaves groups or transactional ids behind, or raise the key below `limits`',
  },
  limitRejections: {
    name: 'odradek_coordinator_limit_rejections_total',
    type: 'counter',
    labels: ['limit'],
    help: 'Group and transaction requests that were rejected at a limit, by its key below `limits`',
    worry: 'it grows: the log names the group or transactional id',
  },
  members: {
    name: 'odradek_group_members',
    type: 'gauge',
    labels: ['group'],
    help: 'Members of each group, with at most 10,000 empty groups; on the active controller',
  },
  rebalances: {
    name: 'odradek_group_rebalances_total',
    type: 'counter',
    help: 'Times that the partitions of a group were assigned anew',
    worry: 'it grows while no consumer starts or stops: members do not keep up with their heartbeats',
  },
  evictions: {
    name: 'odradek_group_evictions_total',
    type: 'counter',
    help: 'Members removed because they fell silent or kept a partition too long',
  },
} satisfies Record<string, Metric>;
