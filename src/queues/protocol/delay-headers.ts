/** The record headers of delay topics, which clients write and the scheduler reads. */

/** Headers with this prefix are instructions to the scheduler. They are removed when the record is moved. */
export const DELAY_HEADER_PREFIX = 'odradek.delay.';

/** The instructions. All values except that of `key` are UTF-8 text. */
export const DELAY_HEADER = {
  /** The delay in milliseconds, counted from the append by the leader's clock. */
  ms: 'odradek.delay.ms',
  /** The due time in milliseconds since the epoch. On a schedule, the leader sets it to the next tick. */
  until: 'odradek.delay.until',
  /** The cron expression of a schedule. */
  cron: 'odradek.delay.cron',
  /** The IANA time zone of the cron expression. */
  timeZone: 'odradek.delay.timezone',
  /** The interval of a schedule in milliseconds. */
  everyMs: 'odradek.delay.every.ms',
  /** Skips a tick of a schedule while the job of an earlier tick is unfinished. */
  skip: 'odradek.delay.skip',
  /** The position of that job, as `topic id:partition:offset`. Producers cannot set it. */
  previous: 'odradek.delay.previous',
  /** Makes each tick of a schedule a tracked job. It is a JSON object with the optional `attempts`, `backoff` and `priority`. */
  track: 'odradek.delay.track',
  /** The target topic. It defaults to the first of `delay.targets`. */
  target: 'odradek.delay.target',
  /** The record's key in the target. */
  key: 'odradek.delay.key',
  /** The record's partition in the target. */
  partition: 'odradek.delay.partition',
  /** Delivers a null value, which in the delay topic itself would be a tombstone. */
  nullValue: 'odradek.delay.null',
  /** Ignores the record if its id is in use, and otherwise reserves the id for this many milliseconds. */
  dedupMs: 'odradek.delay.dedup.ms',
  /** Accepts a record with `dedupMs` even if its id is in use. */
  replace: 'odradek.delay.replace',
  /** Marks the records that the scheduler writes to the delay topic. Producers cannot set it. */
  moved: 'odradek.delay.moved',
} as const;

/** The id of a job. */
export const JOB_ID_HEADER = 'odradek.job.id';
/** The time at which a moved record was due, in milliseconds since the epoch. */
export const JOB_DUE_HEADER = 'odradek.job.due';

/** Keeps a job at its offset through long backoffs, because its schedule watches that offset. */
export const JOB_EXCLUSIVE_HEADER = 'odradek.job.exclusive';

/** Schedules and jobs share the keys of the delay topic. This prefix keeps their ids apart. */
export const SCHEDULE_PREFIX = 'odradek.schedule:';

/** The bounds of a schedule's interval: a tenth of a second, and ten years. */
export const EVERY_MS = { min: 100, max: 315_576_000_000 } as const;
/** The maximum size of an id, which is the key of a record in a delay topic. */
export const DELAY_ID_BYTES_MAX = 1024;
/** The largest due time or duration: the end of the year 9999. Times in microseconds exceed it. */
export const DELAY_MS_MAX = 253_402_300_799_999;

/** Returns the id of a job that has no id header. */
export const positionalJobId = (topic: string, partition: number, offset: number): string =>
  `${topic}-${partition}-${offset}`;

/** The number of attempts that a job had used before a long backoff moved it to the delay topic. */
export const ATTEMPTS_HEADER = 'odradek.attempts';

/** Returns the key of an untracked job in a long backoff. Its id cannot be the key, because ids are not unique. */
export const retryKeyOf = (topicId: string, partition: number, offset: number): string =>
  `odradek.retry:${topicId}:${partition}:${offset}`;

/** True for the headers of a job in a long backoff. A new job may have copied the attempts, but has no partition. */
export const isLongBackoff = (headers: readonly { readonly key: string }[]): boolean =>
  [ATTEMPTS_HEADER, DELAY_HEADER.partition, JOB_ID_HEADER].every((name) =>
    headers.some(({ key }) => key === name),
  );

/** On a job, requests a reply whose key is this header's value. */
export const REPLY_ID_HEADER = 'odradek.reply.id';
/** On a reply, the error of a job that failed permanently. */
export const REPLY_ERROR_HEADER = 'odradek.reply.error';
