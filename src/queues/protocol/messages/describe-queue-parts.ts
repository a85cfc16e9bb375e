import { type Api, api } from '../../../core/protocol/api.ts';
import { CountRecords } from '../../../core/protocol/messages/count-records.ts';
import { array, int16, string, struct } from '../../../core/protocol/schema.ts';
import { DescribeDelayTopic } from './describe-delay-topic.ts';
import { DescribeSharePartition } from './describe-share-partition.ts';
import { DescribeJobs } from './list-jobs.ts';

/** The maximum length of each list in `DescribeQueueParts`. */
export const QUEUE_PARTS_MAX = 2_000;

/** The API of each list in `DescribeQueueParts`. */
export const QUEUE_PART_APIS = {
  partitions: DescribeSharePartition,
  delays: DescribeDelayTopic,
  records: CountRecords,
  jobs: DescribeJobs,
} as const;

export type QueuePartKind = keyof typeof QUEUE_PART_APIS;

const resultsOf = <Request, Response>({ response }: Api<Request, Response>) =>
  array(struct({ errorCode: int16(), errorMessage: string().nullable(), response: response.nullable() }));

/**
 * Carries the requests that count the jobs of many queues to one leader. Each is authorized by the rules of its own
 * API, and has its own result at the same index.
 */
export const DescribeQueueParts = api({
  key: 10195,
  name: 'DescribeQueueParts',
  since: 23,
  access: [
    { operation: 'describe', on: 'group', isDeferred: true },
    { operation: 'describe', on: 'topic', isDeferred: true },
    { operation: 'read', on: 'topic', isDeferred: true },
  ],
  request: struct({
    partitions: array(DescribeSharePartition.request, QUEUE_PARTS_MAX),
    delays: array(DescribeDelayTopic.request, QUEUE_PARTS_MAX),
    records: array(CountRecords.request, QUEUE_PARTS_MAX),
    jobs: array(DescribeJobs.request, QUEUE_PARTS_MAX),
  }),
  response: struct({
    partitions: resultsOf(DescribeSharePartition),
    delays: resultsOf(DescribeDelayTopic),
    records: resultsOf(CountRecords),
    jobs: resultsOf(DescribeJobs),
  }),
});
