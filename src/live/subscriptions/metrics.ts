import { counter, gauge } from '../../core/platform/metrics/declare.ts';

export const SUBSCRIPTION_METRICS = {
  open: gauge('odradek_subscriptions', {
    labels: ['state'],
    help: 'Push subscriptions on this node: live (at the end of all their partitions) or behind',
  }),
  entries: gauge('odradek_subscription_entries', {
    help: 'The size of all subscriptions on this node, in the unit of `limits.subscriptionEntriesMax`',
    worry: 'it nears that limit',
  }),
  endUserBytes: gauge('odradek_end_user_subscription_bytes', {
    help: 'The memory that is reserved for the subscriptions of all end users on this node',
    worry: 'it nears `limits.endUsersSubscriptionBytesMax`',
  }),
  messages: counter('odradek_subscription_messages_total', {
    help: 'Messages pushed to subscribers, including progress reports and keepalives',
  }),
  bytes: counter('odradek_subscription_bytes_total', {
    help: 'Bytes of record batches pushed to subscribers',
  }),
  replayed: counter('odradek_subscription_filter_replay_bytes_total', {
    help: 'Bytes of history that were scanned for subscribers with a key filter',
    worry: 'its rate stays at `limits.filterReplayBytesPerSecMax`',
  }),
  unindexed: counter('odradek_subscription_unindexed_scan_bytes_total', {
    labels: ['topic'],
    help: 'Bytes of history that were scanned for key filters because the topic lacks `key.index.enable=true`',
    worry: 'it keeps growing: set that config on the topic',
  }),
  retries: counter('odradek_subscription_read_retries_total', {
    help: 'Reads from partition leaders for subscriptions that failed and were retried',
    worry: 'it grows while no leader changes',
  }),
  errors: counter('odradek_subscription_errors_total', {
    labels: ['error'],
    help: 'Subscriptions, or partitions of them, that this node closed with an error',
  }),
} as const;
