import { afterAll, beforeAll, expect, test } from 'vitest';
import { ZERO_UUID } from '../../../../src/core/protocol/bytes/uuid.ts';
import { Fetch } from '../../../../src/core/protocol/messages/fetch.ts';
import { ListOffsets } from '../../../../src/core/protocol/messages/list-offsets.ts';
import { OffsetFetch } from '../../../../src/core/protocol/messages/offset-fetch.ts';
import { OffsetForLeaderEpoch } from '../../../../src/core/protocol/messages/offset-for-leader-epoch.ts';
import { Produce } from '../../../../src/core/protocol/messages/produce.ts';
import { startCluster } from '../../../../src/testing/start-cluster.ts';
import { batch, errorName, fetchOf, produceOf } from '../support/kafka-listener.ts';
import { KafkaPeer } from '../support/kafka-peer.ts';
import { STEADY_LIMITS, untilApplied } from '../support/steady-cluster.ts';

let cluster: Awaited<ReturnType<typeof startCluster>>;
beforeAll(async () => {
  cluster = await startCluster({ nodes: 3, config: { limits: STEADY_LIMITS } });
});
afterAll(() => cluster.stop());

test('a broker without a replica redirects to the leader, and reports only nonexistent partitions as unknown', async () => {
  await cluster.client().admin().createTopic({ name: 'one', partitions: 1, replicationFactor: 1 });
  await untilApplied(cluster);
  const responses = await Promise.all([1, 2, 3].map((id) => ask(cluster.node(id).kafkaAddress, 'one')));
  const elsewhere = Array.from({ length: 4 }, () => 'NOT_LEADER_OR_FOLLOWER');
  const here = Array.from({ length: 4 }, () => 'NONE');
  expect(responses.toSorted()).toEqual([here, elsewhere, elsewhere]);
  expect(new Set(await ask(cluster.node(1).kafkaAddress, 'none'))).toEqual(
    new Set(['UNKNOWN_TOPIC_OR_PARTITION']),
  );
});

test("any broker returns a group's committed offsets, wherever its coordinator is", async () => {
  const admin = cluster.client().admin();
  await admin.createTopic({ name: 'read', partitions: 1 });
  await untilApplied(cluster);
  await admin.alterOffsets('readers', [{ topic: 'read', partition: 0, offset: 7 }]);
  const topics = [{ name: 'read', topicId: ZERO_UUID, partitionIndexes: [0] }];
  const groups = [{ groupId: 'readers', memberId: null, memberEpoch: -1, topics }];
  for (const id of [1, 2, 3]) {
    const peer = new KafkaPeer(cluster.node(id).kafkaAddress);
    const one = await peer.call(OffsetFetch, 7, {
      groupId: 'readers',
      topics,
      groups: [],
      requireStable: true,
    });
    expect(one.topics?.[0]?.partitions[0]).toMatchObject({ errorCode: 0, committedOffset: 7 });
    const many = await peer.call(OffsetFetch, 8, { groups, requireStable: true });
    expect(many.groups[0]?.topics[0]?.partitions[0]).toMatchObject({ errorCode: 0, committedOffset: 7 });
    peer.close();
  }
});

/** Sends each request that only a leader can serve, and returns the errors. */
async function ask(address: string, name: string): Promise<string[]> {
  const peer = new KafkaPeer(address);
  const produced = await peer.call(Produce, 9, produceOf(name, [batch(['a'])]));
  const fetched = await peer.call(Fetch, 11, fetchOf(name, 0, { maxWaitMs: 0 }));
  const listed = await peer.call(ListOffsets, 5, {
    replicaId: -1,
    isolationLevel: 0,
    topics: [{ name, partitions: [{ partitionIndex: 0, currentLeaderEpoch: -1, timestamp: -2 }] }],
  });
  const ended = await peer.call(OffsetForLeaderEpoch, 4, {
    replicaId: -1,
    topics: [{ topic: name, partitions: [{ partition: 0, currentLeaderEpoch: -1, leaderEpoch: 0 }] }],
  });
  peer.close();
  return [
    produced.responses[0]?.partitionResponses[0],
    fetched.responses[0]?.partitions[0],
    listed.topics[0]?.partitions[0],
    ended.topics[0]?.partitions[0],
  ].map((response) => errorName(response?.errorCode));
}
