/** A partition without a leader gets one only after the logs of its replicas have been compared. */
import { describe, expect, test } from 'vitest';
import { NO_LEADER } from '../../../../src/core/cluster/metadata/image.ts';
import { ERROR_CODE } from '../../../../src/core/protocol/errors/errors.ts';
import { AlterPartitionReassignments } from '../../../../src/core/protocol/messages/alter-partition-reassignments.ts';
import { ElectLeaders } from '../../../../src/core/protocol/messages/elect-leaders.ts';
import type { Harness, TestBroker } from './support/harness.ts';
import { HEALTHY } from './support/model.ts';
import { three } from './support/three-brokers.ts';

const UNCLEAN = 'unclean.leader.election.enable';

/** Sends a heartbeat that reports a log of `endOffset` records, whose high watermark was not checkpointed. */
function report(h: Harness, broker: TestBroker, endOffset: number, fields = {}) {
  const { topicId, partition, leaderEpoch } = h.partition();
  const end = { topicId, partition, leaderEpoch, lastEpoch: 0, endOffset, highWatermark: 0 };
  return h.heartbeat(broker, { logEnds: [{ ...end, isOutdated: false }], ...fields });
}

/** All brokers have failed together, and have registered again without reporting their logs yet. */
async function restarted(config = {}) {
  const { h, ...before } = await three(
    { 'min.insync.replicas': '2' },
    { brokerSessionTimeoutMs: 10_000, ...config },
  );
  for (const broker of [before.a, before.b, before.c]) await h.heartbeat(broker, { logEnds: [] });
  h.time.advance(11_000);
  h.commit();
  return { h, a: await h.register(1), b: await h.register(2), c: await h.register(3) };
}

/** Brokers 1 and 2 have reported their logs, and the election waits for broker 3. */
async function waiting(config = {}) {
  const scene = await restarted(config);
  const { h, a, b } = scene;
  await report(h, a, 5);
  await report(h, b, 5);
  expect(h.partition()).toMatchObject({ leader: NO_LEADER, isr: [1, 2, 3] });
  return scene;
}

type Scene = Awaited<ReturnType<typeof waiting>>;

const EVENTS: Record<string, (scene: Scene) => Promise<unknown>> = {
  'a preferred election': async ({ h }) => {
    const response = await h.call(ElectLeaders, { electionType: 0, topicPartitions: null, timeoutMs: 1 });
    expect(response.replicaElectionResults[0]?.partitionResult[0]?.errorCode).toBe(
      ERROR_CODE.PREFERRED_LEADER_NOT_AVAILABLE,
    );
  },
  'a config change': ({ h }) => h.alterConfig('t', 'retention.ms', '60000'),
  'the permission for unclean elections': ({ h }) => h.alterConfig('t', UNCLEAN, 'true'),
  'a reassignment': ({ h }) =>
    h.call(AlterPartitionReassignments, {
      timeoutMs: 1,
      allowReplicationFactorChange: true,
      topics: [{ name: 't', partitions: [{ partitionIndex: 0, replicas: [2, 1, 3] }] }],
    }),
  'a controlled shutdown': ({ h, b }) => report(h, b, 5, { wantShutDown: true }),
  'a corrupt replica': ({ h, b }) => {
    // Without broker 2, broker 1 has the shortest log.
    h.outdatedIds.add(1);
    return report(h, b, 5, { offlineReplicas: [{ topicId: h.partition().topicId, partition: 0 }] });
  },
  'a full disk': async ({ h, a, b }) => {
    for (let round = 0; round < 4; round++) {
      await report(h, a, 5, { health: HEALTHY });
      await report(h, b, 5, { health: { ...HEALTHY, isDiskFull: true } });
      h.time.advance(600);
      h.commit();
    }
    expect(h.image.isDegraded(2)).toBe(true);
  },
};

describe('an election that waits for the most complete log', () => {
  test.each(Object.entries(EVENTS))('is not preempted by %s', async (_, happen) => {
    const scene = await waiting();
    await happen(scene);
    const { h, c } = scene;
    expect(h.partition().leader).toBe(NO_LEADER);
    await report(h, c, 9);
    expect(h.partition().leader).toBe(3);
  });

  test('is not preempted by the periodic return of leadership to preferred replicas', async () => {
    const { h, c } = await waiting({ leaderRebalanceIntervalMs: 1_000 });
    h.time.advance(2_000);
    h.commit();
    expect(h.partition().leader).toBe(NO_LEADER);
    await report(h, c, 9);
    expect(h.partition().leader).toBe(3);
  });
});

test.each([
  ['the topic', 't'],
  ['all topics', { broker: '' }],
])('enabling unclean elections for %s elects the most complete live replica', async (_, resource) => {
  const { h, a, b, c, lose } = await three();
  await h.alterIsr(a, [a]);
  lose(1);
  await report(h, b, 5);
  await report(h, c, 9);
  expect(h.partition().leader).toBe(NO_LEADER);
  await h.alterConfig(resource, UNCLEAN, 'true');
  expect(h.partition()).toMatchObject({ leader: 3, isr: [3] });
});

describe('the successor of an outdated leader', () => {
  /** Broker 1 leads alone, and broker 3 is in the ELR, when broker 2 shows that the leader lacks committed records. */
  async function deposed(unclean: string, isElrLive: boolean) {
    const { h, a, b, c, lose } = await three({ 'min.insync.replicas': '2', [UNCLEAN]: unclean });
    h.outdatedIds.add(1);
    await h.alterIsr(a, [a, c]);
    await h.alterIsr(a, [a]);
    if (!isElrLive) lose(3);
    expect(h.partition()).toMatchObject({ leader: 1, isr: [1], elr: [3] });
    const { topicId, partition, leaderEpoch } = h.partition();
    const end = { topicId, partition, leaderEpoch, lastEpoch: 0, endOffset: 9, highWatermark: 9 };
    await h.heartbeat(b, { logEnds: [{ ...end, isOutdated: false }] });
    return h;
  }

  test('is a live member of the ELR, even if unclean elections are enabled', async () => {
    expect((await deposed('true', true)).partition()).toMatchObject({ leader: 3, uncleanEpoch: -1 });
  });

  test('is the reporting follower if the ELR is down and unclean elections are enabled', async () => {
    const partition = (await deposed('true', false)).partition();
    expect(partition).toMatchObject({ leader: 2, isr: [2], elr: [], uncleanEpoch: partition.leaderEpoch });
  });

  test('is awaited if the ELR is down and unclean elections are disabled', async () => {
    expect((await deposed('false', false)).partition()).toMatchObject({ leader: NO_LEADER, isr: [3] });
  });
});

test('a repaired replica does not lead before the others have reported their logs', async () => {
  const { h, a, b, c } = await three();
  await h.alterIsr(a, [a]);
  for (const broker of [a, b, c]) await h.heartbeat(broker, { logEnds: [] });
  await report(h, a, 5, { offlineReplicas: [{ topicId: h.partition().topicId, partition: 0 }] });
  for (let round = 0; round < 20; round++) {
    for (const broker of [b, c]) await report(h, broker, 5);
    await report(h, a, 5, { offlineReplicas: [{ topicId: h.partition().topicId, partition: 0 }] });
    h.time.advance(500);
    h.commit();
  }
  await report(h, a, 5);
  expect(h.partition().leader).toBe(NO_LEADER);
  for (const broker of [a, b, c]) await report(h, broker, 5);
  h.time.advance(500);
  h.commit();
  expect(h.partition().leader).toBe(1);
});

describe('the replica with the shortest log', () => {
  test('cannot win a second election before it has caught up', async () => {
    const { h, a, b, c } = await restarted();
    await report(h, a, 5);
    await report(h, b, 9);
    await report(h, c, 9);
    await h.call(ElectLeaders, { electionType: 0, topicPartitions: null, timeoutMs: 1 });
    expect(h.partition()).toMatchObject({ leader: 2, isr: [2, 3], elr: [] });
    await h.alterIsr(b, [a, b, c]);
    await h.call(ElectLeaders, { electionType: 0, topicPartitions: null, timeoutMs: 1 });
    expect(h.partition().leader).toBe(1);
  });

  test('does not take over from the only complete replica, and neither does one that has not reported', async () => {
    const { h, a, b, c } = await restarted();
    // The controller cannot tell which of the two has an older disk.
    h.outdatedIds.add(1).add(3);
    h.shell.brokerUnreachable(3);
    for (let round = 0; round < 12 && h.partition().leader === NO_LEADER; round++) {
      await report(h, a, 5);
      await report(h, b, 9);
      h.time.advance(1_000);
      h.commit();
    }
    expect(h.partition()).toMatchObject({ leader: 2, isr: [2], elr: [] });
    await h.heartbeat(c, { logEnds: [] });
    await h.heartbeat(b, { wantShutDown: true, logEnds: [] });
    expect(h.partition().leader).toBe(2);
  });

  test('is the only one that leaves, because a longer log has all committed records', async () => {
    const { h, a, b, c } = await restarted();
    await report(h, a, 5);
    await report(h, b, 7);
    await report(h, c, 9);
    expect(h.partition()).toMatchObject({ leader: 3, isr: [3, 2] });
  });
});
