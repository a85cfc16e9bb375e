import { counter, gauge } from '../../core/platform/metrics/declare.ts';

/** The metrics of a source process, listed in docs/reference/sources.md. */
export const SOURCE_METRICS = {
  active: gauge('odradek_source_active', {
    labels: ['source'],
    help: '1 while this instance reads the slot or, without one, the outbox table, and 0 while it is a standby or reconnects',
    worry: 'no instance reports 1',
  }),
  retainedWal: gauge('odradek_source_retained_wal_bytes', {
    labels: ['source'],
    help: 'WAL that PostgreSQL retains for the slot',
    worry: 'it nears `max_slot_wal_keep_size` or the free disk space',
  }),
  lag: gauge('odradek_source_lag_bytes', {
    labels: ['source'],
    help: 'WAL that the source has not confirmed yet',
    worry: 'it keeps growing',
  }),
  standbyHeldWal: gauge('odradek_source_standby_held_wal_bytes', {
    labels: ['source'],
    help: 'WAL whose changes are in the cluster, and that the slot keeps until `standbyMirror` has them',
    worry: 'it nears `standbyWalBytesMax`',
  }),
  standbyReleased: gauge('odradek_source_standby_released', {
    labels: ['source'],
    help: '1 while the slot is ahead of `standbyMirror`, because `standbyWalBytesMax` was reached',
    worry: 'it is 1: a forced promotion would lose changes',
  }),
  earlyReleases: counter('odradek_source_wal_early_releases_total', {
    labels: ['source'],
    help: 'Times that the slot released WAL before `walRetentionMs`, because `walRetentionBytesMax` was reached',
    worry: 'it grows: a restore may lose changes',
  }),
  outboxBacklog: gauge('odradek_source_outbox_backlog_rows', {
    labels: ['source'],
    help: 'Undelivered rows of the outbox table, counted up to one million',
    worry: 'it keeps growing',
  }),
  outboxAge: gauge('odradek_source_outbox_age_seconds', {
    labels: ['source'],
    help: 'Age of the next undelivered row of the outbox table, or 0',
    worry: 'it exceeds a minute',
  }),
  records: counter('odradek_source_records_total', {
    labels: ['source', 'topic'],
    help: 'Committed records and jobs',
  }),
  deadLetters: counter('odradek_source_dead_letters_total', {
    labels: ['source'],
    help: 'Rejected outbox messages and rows that were sent to the dead-letter topic',
    worry: 'it grows',
  }),
  unreadMessages: counter('odradek_source_unread_messages_total', {
    labels: ['source'],
    help: 'Outbox messages in the WAL whose prefix no source of the database delivers',
    worry: 'it grows',
  }),
  snapshotRows: gauge('odradek_source_snapshot_rows', {
    labels: ['source', 'topic'],
    help: 'Rows read so far, for each unfinished snapshot',
    worry: 'it stops increasing',
  }),
  staleTables: gauge('odradek_source_stale_tables', {
    labels: ['source', 'topic', 'cause'],
    help: '1 for each table whose topic does not equal it',
    worry: 'it stays 1',
  }),
  repairs: counter('odradek_source_repairs_total', {
    labels: ['source', 'topic'],
    help: 'Snapshots that the source started because a topic no longer equaled its table',
    worry: 'it keeps growing',
  }),
  rereadRows: counter('odradek_source_reread_rows_total', {
    labels: ['source', 'topic'],
    help: 'Rows that were read from the table, because their change lacked a value or was rejected',
  }),
  gaps: counter('odradek_source_gaps_total', {
    labels: ['source'],
    help: 'Times that the source went on after changes were lost with the slot',
    worry: 'it grows',
  }),
  splits: counter('odradek_source_transaction_splits_total', {
    labels: ['source'],
    help: 'Commits in the middle of a database transaction',
    worry: 'it grows, and consumers rely on atomicity',
  }),
  retries: counter('odradek_source_retries_total', {
    labels: ['source'],
    help: 'Reconnects after a failure of the database or the cluster',
    worry: 'it keeps growing',
  }),
} as const;
