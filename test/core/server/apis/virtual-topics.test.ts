import { expect, test } from 'vitest';
import { fetchWithVirtualTopics } from '../../../../src/core/server/apis/virtual-topics.ts';

test('a fetch stops polling if the replicas do not wait, as for a client over its quota', async () => {
  let [nowMs, passes] = [0, 0];
  const fetch = async () => {
    passes++;
    nowMs += 0.1;
    return { throttleTimeMs: 0, errorCode: 0, responses: [] };
  };
  const sources = {
    clock: { monotonicMs: () => nowMs },
    replicas: { fetch },
    virtualTopics: new Map([['a', { read: () => ({ endOffset: 0, records: [] }) }]]),
  };
  const partitions = [{ partition: 0, fetchOffset: 0, partitionMaxBytes: 1000 }];
  const request = { maxBytes: 1000, minBytes: 1, maxWaitMs: 500, topics: [{ topicId: 'a', partitions }] };
  await fetchWithVirtualTopics(sources as never, request as never, () => 0);
  expect(passes).toBe(1);
});
