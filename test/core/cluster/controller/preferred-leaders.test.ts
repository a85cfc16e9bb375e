import { describe, expect, test } from 'vitest';
import { ERROR_CODE } from '../../../../src/core/protocol/errors/errors.ts';
import { ElectLeaders } from '../../../../src/core/protocol/messages/elect-leaders.ts';
import { Harness } from './support/harness.ts';
import { three } from './support/three-brokers.ts';

describe('preferred leaders', () => {
  test('leadership moves in batches that are 500 ms apart', async () => {
    const h = new Harness({ leaderRebalanceIntervalMs: 60_000, leaderRebalancePartitionsMax: 2 });
    const brokers = await h.startAll(1, 2);
    const assignments = [0, 1, 2, 3, 4].map((partitionIndex) => ({ partitionIndex, brokerIds: [1, 2] }));
    await h.createTopic('t', { numPartitions: -1, replicationFactor: -1, assignments });
    const partitions = () => h.image.topicByName('t')?.partitions ?? [];
    h.inject(
      ...partitions().map((p) => ({
        type: 'Partition' as const,
        ...p,
        leader: 2,
        leaderEpoch: 1,
        partitionEpoch: 1,
      })),
    );
    const movedAfter = async (ms: number) => {
      for (let passed = 0; passed < ms; passed += 100) {
        h.time.advance(100);
        h.commit();
        for (const broker of brokers) await h.heartbeat(broker);
      }
      return partitions().filter(({ leader }) => leader === 1).length;
    };
    expect(await movedAfter(59_900)).toBe(0);
    expect(await movedAfter(200)).toBe(2);
    expect(await movedAfter(500)).toBe(4);
    expect(await movedAfter(500)).toBe(5);
  });

  test('leadership returns to the preferred replica once it is in sync again', async () => {
    const { h, a, b, c, lose } = await three({}, { leaderRebalanceIntervalMs: 5_000 });
    lose(1);
    await h.heartbeat(a);
    const beat = async () => {
      for (let i = 0; i < 11; i++) {
        h.time.advance(500);
        h.commit();
        for (const broker of [a, b, c]) await h.heartbeat(broker);
      }
    };
    await beat();
    expect(h.partition().leader).toBe(2);
    await h.alterIsr(b, [a, b, c]);
    await beat();
    expect(h.partition()).toMatchObject({ leader: 1, leaderEpoch: 2 });
  });

  test('ElectLeaders reports what it did for each partition', async () => {
    const { h, a, b, c, lose } = await three();
    const elect = async (electionType: number, topic = 't') => {
      const response = await h.call(ElectLeaders, {
        electionType,
        topicPartitions: [{ topic, partitions: [0] }],
        timeoutMs: 1,
      });
      return response.replicaElectionResults[0]?.partitionResult[0]?.errorCode;
    };
    expect(await elect(0)).toBe(ERROR_CODE.ELECTION_NOT_NEEDED);
    expect(await elect(1)).toBe(ERROR_CODE.ELECTION_NOT_NEEDED);
    expect(await elect(0, '__proto__')).toBe(ERROR_CODE.UNKNOWN_TOPIC_OR_PARTITION);
    lose(1);
    expect(await elect(0)).toBe(ERROR_CODE.PREFERRED_LEADER_NOT_AVAILABLE);
    await h.heartbeat(a);
    await h.alterIsr(b, [a, b, c]);
    expect(await elect(0)).toBe(0);
    expect(h.partition().leader).toBe(1);
    lose(1);
    lose(2);
    lose(3);
    expect(await elect(1)).toBe(ERROR_CODE.ELIGIBLE_LEADERS_NOT_AVAILABLE);
    await expect(elect(7)).rejects.toMatchObject({ code: 'INVALID_REQUEST' });
    const all = await h.call(ElectLeaders, { electionType: 0, topicPartitions: null, timeoutMs: 1 });
    expect(all.replicaElectionResults[0]?.topic).toBe('t');
  });
});
