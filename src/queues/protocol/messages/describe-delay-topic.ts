import { api } from '../../../core/protocol/api.ts';
import { int64, string, struct } from '../../../core/protocol/schema.ts';
import { countedEndOffset } from './list-jobs.ts';

/** Counts the jobs and schedules in a delay topic. The topic's leader serves it. */
export const DescribeDelayTopic = api({
  key: 10012,
  name: 'DescribeDelayTopic',
  since: 12,
  access: [{ operation: 'describe', on: 'topic', named: 'topic' }],
  request: struct({ topic: string() }),
  response: struct({
    delayed: int64(),
    schedules: int64(),
    /** The number of due jobs and schedules that cannot be written to their target. */
    blocked: int64(),
    endOffset: countedEndOffset(),
  }),
});
