import { api } from '../../../core/protocol/api.ts';
import { FEATURE_LEVEL } from '../../../core/protocol/feature-levels.ts';
import { int32, int64, string, struct } from '../../../core/protocol/schema.ts';
import { countedEndOffset } from './list-jobs.ts';
import { exceededLimit } from './worker-limits.ts';

/** A rate is -1 if the leader is too new or too old to know it. */
const rate = () => int64().default(-1).sinceProtocol(FEATURE_LEVEL.jobRecords, { ignorable: true });

/** Counts a share group's unfinished records in one partition. Only the partition leader knows their states. */
export const DescribeSharePartition = api({
  key: 10010,
  name: 'DescribeSharePartition',
  since: 12,
  access: [
    { operation: 'describe', on: 'group', named: 'groupId' },
    { operation: 'describe', on: 'topic', named: 'topic' },
  ],
  request: struct({ groupId: string(), topic: string(), partition: int32() }),
  response: struct({
    waiting: int64(),
    running: int64(),
    retrying: int64(),
    /** The age of the oldest unfinished record by the leader's clock, or -1 if there is none. */
    oldestAgeMs: int64(),
    completedPerMinute: rate(),
    failedPerMinute: rate(),
    exceededLimit: exceededLimit(),
    endOffset: countedEndOffset(),
  }),
});
