import type { Metric } from '../../core/platform/ports.ts';

export const SUBSCRIPTION_METRICS = {
  open: {
    name: 'odradek_subscriptions',
    type: 'gauge',
    labels: ['state'],
    help: 'Push subscriptions on this node: live (at the end of all their partitions) or behind',
  },
  entries: {
    name: 'odradek_subscription_entries',
    type: 'gauge',
    help: 'The size of all subscriptions on this node, in the unit of `limits.subscriptionEntriesMax`',
    worry: 'it nears that limit',
  },
  endUserBytes: {
    name: 'odradek_end_user_subscription_bytes',
    type: 'gauge',
    help: 'The memory that is reserved for the subscriptions of all end users on this node',
    worry: 'it nears `limits.endUsersSubscriptionBytesMax`',
  },
  messages: {
    name: 'odradek_subscription_messages_total',
    type: 'counter',
    help: 'Messages pushed to subscribers, including progress reports and keepalives',
  },
  bytes: {
    name: 'odradek_subscription_bytes_total',
    type: 'counter',
    help: 'Bytes of record batches pushed to subscribers',
  },
  replayed: {
    name: 'odradek_subscription_filter_replay_bytes_total',
    type: 'counter',
    help: 'Bytes of history that were scanned for subscribers with a key filter',
    worry: 'its rate stays at `limits.filterReplayBytesPerSecMax`',
  },
  unindexed: {
    name: 'odradek_subscription_unindexed_scan_bytes_total',
    type: 'counter',
    labels: ['topic'],
    help: 'Bytes of history that were scanned for key filters because the topic lacks `key.index.enable=true`',
    worry: 'it keeps growing: set that config on the topic',
  },
  retries: {
    name: 'odradek_subscription_read_retries_total',
    type: 'counter',
    help: 'Reads from partition leaders for subscriptions that failed and were retried',
    worry: 'it grows while no leader changes',
  },
  errors: {
    name: 'odradek_subscription_errors_total',
    type: 'counter',
    labels: ['error'],
    help: 'Subscriptions, or partitions of them, that this node closed with an error',
  },
} as const satisfies Record<string, Metric>;
