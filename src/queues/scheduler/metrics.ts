import { counter, gauge } from '../../core/platform/metrics/declare.ts';

export const SCHEDULER_METRICS = {
  records: gauge('odradek_delayed_records', {
    labels: ['topic', 'state'],
    help: 'Entries of the delay topics that this node leads: waiting, blocked (due, but the target is missing, offline or rejects them), schedule, or reserved (ids kept for deduplication)',
    worry: 'any are blocked, or their sum nears `delay.records.max` or `limits.delayedRecordsMax`',
  }),
  overdue: gauge('odradek_delay_overdue_seconds', {
    labels: ['topic'],
    help: 'The time for which the next record of a delay topic has been due, not counting blocked records',
    worry: 'it stays above a few seconds',
  }),
  moved: counter('odradek_delay_moved_records_total', {
    help: 'Delayed records and ticks of schedules that were written to their target',
  }),
  skippedTicks: counter('odradek_delay_skipped_ticks_total', {
    help: "Ticks that added no job, because the schedule's previous job was unfinished",
  }),
  failedMoves: counter('odradek_delay_failed_moves_total', {
    help: 'Attempts to move due records that failed and were retried',
    worry: 'it grows while no leader changes',
  }),
  skipped: counter('odradek_delay_skipped_records_total', {
    labels: ['reason'],
    help: 'Records that a delay topic did not store: ignored (a duplicate, or nothing to cancel), invalid, or limit',
  }),
} as const;
