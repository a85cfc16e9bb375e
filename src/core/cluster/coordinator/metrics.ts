import { counter, gauge } from '../../platform/metrics/declare.ts';

/** These metrics are reported by the active controller alone, since it coordinates all groups. */
export const COORDINATOR_METRICS = {
  groups: gauge('odradek_groups', {
    help: 'Number of consumer and share groups. Reported by the active controller',
  }),
  groupsByPrincipal: gauge('odradek_principal_groups', {
    labels: ['principal'],
    help: 'Groups created by each principal. Reported by the active controller',
  }),
  limitUsage: gauge('odradek_coordinator_limit_usage_ratio', {
    labels: ['limit'],
    help: 'Used fraction of each limit on groups, members, share state and transactional ids. Per-principal and per-group limits show the highest usage. Reported by the active controller',
    worry:
      'it exceeds 0.8: find the application that leaks groups or transactional ids, or raise the limit in the `limits` config',
  }),
  limitRejections: counter('odradek_coordinator_limit_rejections_total', {
    labels: ['limit'],
    help: 'Group and transaction requests rejected for exceeding a limit, by its key in the `limits` config',
    worry: 'it increases: the log names the group or transactional id',
  }),
  members: gauge('odradek_group_members', {
    labels: ['group'],
    help: 'Members per group. At most 10,000 empty groups are included. Reported by the active controller',
  }),
  missedDeletions: gauge('odradek_group_missed_deletions', {
    labels: ['group'],
    help: 'Partitions in which compaction has removed tombstones that the group had not read; absent if there are none. Reported by the active controller',
    worry:
      'it is present: the consumers may keep deleted keys; `odradek groups describe` names the partitions',
  }),
  rebalances: counter('odradek_group_rebalances_total', {
    help: 'Group rebalances',
    worry: 'it increases although no consumer starts or stops: members are missing heartbeats',
  }),
  evictions: counter('odradek_group_evictions_total', {
    help: 'Members removed because their session timeout or rebalance timeout expired',
  }),
} as const;
