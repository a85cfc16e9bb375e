import { counter, gauge } from '../../core/platform/metrics/declare.ts';

export const SHARE_METRICS = {
  events: counter('odradek_share_record_events_total', {
    labels: ['event'],
    help: 'Records of share groups by event: delivered, accepted, released, rejected, unprocessed (released without an attempt), postponed, reclaimed (locked again for a worker that still runs them), expired, disconnected, closed (held by a Kafka client when it closed), exhausted (no attempts left), discarded (cancelled or drained), deleted (removed from the log while unfinished)',
    worry: 'expired, disconnected, exhausted or deleted keeps growing',
  }),
  records: gauge('odradek_share_records', {
    labels: ['group', 'topic', 'state'],
    help: 'Unfinished records in the partitions led by this node by state: waiting (may include transaction markers), running, retrying',
  }),
  oldestAge: gauge('odradek_share_oldest_record_age_seconds', {
    labels: ['group', 'topic'],
    help: 'Age of the oldest unfinished record in the partitions led by this node, or 0 if there is none',
    worry: 'it keeps growing',
  }),
  sessions: gauge('odradek_share_sessions', {
    help: 'Share sessions on this node',
    worry: 'it approaches limits.shareSessionsMax',
  }),
  limited: counter('odradek_share_fetches_limited_total', {
    labels: ['limit'],
    help: 'Times that a limit kept a share fetch from acquiring records: locks (share.partition.max.record.locks), window (limits.shareWindowRecordsMax), rate (share.rate.limit.records), concurrency (share.concurrency.limit), attempts (a redelivery was shrunk, because its records approach share.delivery.count.limit), turn (a last attempt waited for the retries of other leaders), shareSessionsMax (limits.shareSessionsMax rejected a worker), key (a key is postponed, or at its concurrency or rate limit), key_index (limits.shareKeyIndexBytesMax), limited_keys (limits.shareLimitedKeysMax)',
    worry: 'window, key_index or limited_keys keeps growing',
  }),
  writes: counter('odradek_share_state_writes_total', {
    labels: ['result'],
    help: 'Requests that store share state in the metadata log by result: stored, retried',
    worry: 'retried grows while a controller is elected',
  }),
} as const;
