/** The lineage of a restored or promoted topic. Every client reads it, so it stands apart from the APIs of a restore. */

import { api, type ResponseOf } from '../api.ts';
import { FEATURE_LEVEL } from '../feature-levels.ts';
import { array, int64, string, struct, uuid } from '../schema.ts';

/** The topics that a restored topic continues, oldest first. */
export const topicOrigins = () =>
  array(
    struct({
      topicId: uuid(),
      /** The time at which that topic was itself restored, or 0. */
      restoredMs: int64(),
      /** For each partition, the offset below which the records are the same in both topics. */
      endOffsets: array(int64()),
      /** If set, each partition has skipped the offsets from its end offset up to this one (`offset-gaps.ts`). */
      resumeOffsets: array(int64()).sinceProtocol(FEATURE_LEVEL.standbys, { ignorable: true }).optional(),
    }),
  );

/** Returns the time at which a topic was restored, and the topics that it continues. Any broker responds. */
export const DescribeTopicOrigins = api({
  key: 10075,
  name: 'DescribeTopicOrigins',
  since: FEATURE_LEVEL.topicOrigins,
  access: [{ operation: 'describe', on: 'topic', named: 'topic', isWhole: true }],
  request: struct({ topic: string(), topicId: uuid() }),
  response: struct({ restoredMs: int64(), origins: topicOrigins() }),
});

export type TopicLineage = ResponseOf<typeof DescribeTopicOrigins>;
