import { api } from '../../../core/protocol/api.ts';
import { FEATURE_LEVEL } from '../../../core/protocol/feature-levels.ts';
import { array, bool, int32, int64, string, struct } from '../../../core/protocol/schema.ts';

/** The states of a tracked job. The last three are final. */
export const JOB_STATES = [
  'waiting',
  'delayed',
  'waiting-children',
  'running',
  'retrying',
  'completed',
  'failed',
  'cancelled',
] as const;

/** The number of jobs on one page. */
export const JOBS_LISTED_MAX = 1_000;

export interface PartitionEnd {
  readonly topic: string;
  readonly partition: number;
  readonly endOffset: number;
}

/** The field `missed` of `DescribeJobs`. */
export interface MissedJobs {
  readonly waiting: number;
  readonly delayed: number;
  readonly written: readonly PartitionEnd[];
}

const partitionEnds = () => array(struct({ topic: string(), partition: int32(), endOffset: int64() }));

/** The offset below which a leader has counted the records of a partition, or -1 if the leader is too old to report it. */
export const countedEndOffset = () => int64().default(-1).sinceProtocol(26, { ignorable: true });

/** Counts the jobs of a status topic. The topic's leader serves it. */
export const DescribeJobs = api({
  key: 10130,
  name: 'DescribeJobs',
  since: FEATURE_LEVEL.jobRecords,
  access: [{ operation: 'describe', on: 'topic', named: 'topic' }],
  request: struct({
    topic: string(),
    /** Where the caller's counts of the queue's partitions have ended. See `missed`. */
    counted: partitionEnds().optional().sinceProtocol(26, { ignorable: true }),
  }),
  response: struct({
    /** The number of jobs in each of `JOB_STATES`. */
    counts: array(int64()),
    /** The number of waiting jobs that have no ticket, so that no partition counts them. */
    held: int64(),
    /** The part of `counts` that is claimable jobs. `held` includes the waiting ones. */
    claimable: array(int64()).optional().sinceProtocol(FEATURE_LEVEL.claimableJobs, { ignorable: true }),
    /** The number of BullMQ workers. */
    workers: int32().optional().sinceProtocol(FEATURE_LEVEL.claimableJobs, { ignorable: true }),
    /** The reason why new jobs are rejected, or empty. */
    shortage: string().optional().sinceProtocol(FEATURE_LEVEL.jobShortages, { ignorable: true }),
    /** The limit of the value of a claimable job that a transaction adds. It is 0 until the feature level allows that. */
    committedBytesMax: int32().optional().sinceProtocol(FEATURE_LEVEL.committedJobs, { ignorable: true }),
    /** More figures of the claimable jobs, as `DescribeSharePartition` defines them. It is null below the feature level. */
    backlog: struct({
      schedules: int64(),
      oldestAgeMs: int64(),
      completedPerMinute: int64(),
      failedPerMinute: int64(),
    })
      .nullable()
      .optional()
      .sinceProtocol(FEATURE_LEVEL.allJobs, { ignorable: true }),
    /** The jobs of this queue whose tickets are not written yet, or were recently written at or beyond `counted`. */
    missed: struct({
      waiting: int64(),
      delayed: int64(),
      /** The offset after the last ticket in each partition that the owner has recently written to. */
      written: partitionEnds(),
    })
      .nullable()
      .optional()
      .sinceProtocol(26, { ignorable: true }),
  }),
});

/** Lists the jobs of a status topic that are in one state, in the order in which they entered it. */
export const ListJobs = api({
  key: 10131,
  name: 'ListJobs',
  since: FEATURE_LEVEL.jobRecords,
  access: [{ operation: 'read', on: 'topic', named: 'topic' }],
  request: struct({
    topic: string(),
    state: string(32),
    isNewestFirst: bool(),
    /** The `next` of the previous page. */
    from: string(512).nullable(),
    limit: int32(),
  }),
  response: struct({
    /** The keys under which the topic stores the statuses. */
    keys: array(string(1024)),
    next: string(512).nullable(),
  }),
});
