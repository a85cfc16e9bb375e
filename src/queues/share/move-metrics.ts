import { counter, gauge } from '../../core/platform/metrics/declare.ts';

/** The metrics of records that leave a share partition, by a move or by retention. */
export const MOVE_METRICS = {
  deadLetters: counter('odradek_share_dead_letters_total', {
    labels: ['group', 'topic'],
    help: "Records that were moved to their share group's dead-letter topic",
    worry: 'it grows: jobs fail permanently',
  }),
  shortened: counter('odradek_share_dead_letters_shortened_total', {
    labels: ['group', 'topic'],
    help: "Dead letters whose stack trace or error message was shortened to fit the dead-letter topic's max.message.bytes",
  }),
  delayedRetries: counter('odradek_share_delayed_retries_total', {
    labels: ['group', 'topic'],
    help: "Jobs that were moved to their queue's delay topic for a long backoff",
  }),
  failures: counter('odradek_share_move_failures_total', {
    labels: ['group', 'topic', 'destination'],
    help: 'Failed attempts to move records to the dead-letter topic (dead) or the delay topic (delay). The records are kept, and the move is retried',
    worry: 'it keeps growing: the log gives the reason',
  }),
  nearRetention: gauge('odradek_share_records_near_retention', {
    labels: ['group', 'topic'],
    help: "Unfinished records in segments that are past half of the topic's retention.ms or retention.bytes",
    worry: 'it is above 0: add workers or raise the retention before the records are deleted',
  }),
} as const;
