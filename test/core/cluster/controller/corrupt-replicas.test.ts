import { describe, expect, test } from 'vitest';
import { ERROR_CODE } from '../../../../src/core/protocol/errors/errors.ts';
import { ElectLeaders } from '../../../../src/core/protocol/messages/elect-leaders.ts';
import { Harness, type TestBroker } from './support/harness.ts';
import { three } from './support/three-brokers.ts';

describe('a corrupt replica', () => {
  const reportCorrupt = (h: Harness, broker: TestBroker) => {
    const { topicId, partition } = h.partition();
    return h.heartbeat(broker, { offlineReplicas: [{ topicId, partition }] });
  };

  test('loses leadership and eligibility, even if the ISR is small', async () => {
    const { h, a, b, lose } = await three({ 'min.insync.replicas': '3' });
    lose(3);
    await reportCorrupt(h, a);
    expect(h.partition()).toMatchObject({ leader: 2, isr: [2], elr: [3] });
    await reportCorrupt(h, a);
    expect(h.partition()).toMatchObject({ leader: 2, leaderEpoch: 1 });
    expect(h.image.brokers.get(1)?.fenced).toBe(false);
    const preferred = { electionType: 0, topicPartitions: null, timeoutMs: 1 };
    await h.call(ElectLeaders, preferred);
    expect(h.partition().leader).toBe(2);
    expect((await h.alterIsr(b, [a, b])).errorCode).toBe(ERROR_CODE.INELIGIBLE_REPLICA);
    await h.heartbeat(a);
    expect((await h.alterIsr(b, [a, b])).errorCode).toBe(0);
  });

  test('cannot rejoin the ISR based on fetches from before it was rebuilt', async () => {
    const { h, a, b, c } = await three();
    const { leaderEpoch } = h.partition();
    await reportCorrupt(h, c);
    expect(h.partition()).toMatchObject({ leader: 1, isr: [1, 2], leaderEpoch });
    const stale = h.partition();
    await h.heartbeat(c);
    expect(h.partition()).toMatchObject({ leader: 1, isr: [1, 2], leaderEpoch: leaderEpoch + 1 });
    expect((await h.alterIsr(a, [a, b, c], stale)).errorCode).toBe(ERROR_CODE.FENCED_LEADER_EPOCH);
  });

  test('stays in the ISR without leading until it is repaired, if it is the last member', async () => {
    const { h, a, lose } = await three();
    lose(2);
    lose(3);
    await reportCorrupt(h, a);
    const { leaderEpoch } = h.partition();
    expect(h.partition()).toMatchObject({ leader: -1, isr: [1], elr: [] });
    for (let i = 0; i < 3; i++) await reportCorrupt(h, a);
    expect(h.partition()).toMatchObject({ leader: -1, leaderEpoch });
    await h.heartbeat(a);
    expect(h.partition()).toMatchObject({ leader: 1, isr: [1], elr: [] });
  });

  test('is not chosen in an unclean election', async () => {
    const { h, a, b, lose } = await three();
    lose(2);
    lose(3);
    await reportCorrupt(h, a);
    await h.heartbeat(b);
    expect(h.partition().leader).toBe(-1);
    h.uncleanAllowed = true;
    await h.call(ElectLeaders, { electionType: 1, topicPartitions: null, timeoutMs: 1 });
    expect(h.partition()).toMatchObject({ leader: 2, isr: [2], elr: [] });
  });

  test('leaves the partition leaderless until an offline ELR member returns', async () => {
    const { h, a, c, lose } = await three({ 'min.insync.replicas': '2' });
    lose(2);
    lose(3);
    expect(h.partition()).toMatchObject({ leader: 1, isr: [1], elr: [3] });
    await reportCorrupt(h, a);
    expect(h.partition()).toMatchObject({ leader: -1, isr: [3], elr: [] });
    await h.heartbeat(c);
    expect(h.partition()).toMatchObject({ leader: 3, isr: [3], elr: [] });
  });

  test('does not make the other replicas ineligible by returning first after a full outage', async () => {
    const { h, b } = await three();
    h.time.advance(4_000);
    h.commit();
    expect(h.partition()).toMatchObject({ leader: -1, isr: [1, 2, 3] });
    await reportCorrupt(h, await h.register(1, { clean: false }));
    expect(h.image.brokers.get(1)?.fenced).toBe(false);
    expect(h.partition()).toMatchObject({ leader: -1, isr: [2, 3] });
    await h.heartbeat(b);
    expect(h.partition()).toMatchObject({ leader: 2, isr: [2] });
  });

  test('is looked up in constant time, however many are reported', async () => {
    const h = new Harness();
    const [a] = (await h.startAll(1, 2, 3)) as [TestBroker];
    await h.createTopic('t', { numPartitions: 200 });
    const { topicId } = h.partition();
    let reads = 0;
    const report = () =>
      Array.from({ length: 200 }, (_, partition) => ({
        get topicId() {
          reads++;
          return topicId;
        },
        partition,
      }));
    for (let i = 0; i < 2; i++) await h.heartbeat(a, { offlineReplicas: report() });
    expect(h.partition().isr.toSorted()).toEqual([2, 3]);
    // A linear search for each replica would make this quadratic.
    expect(reads).toBeLessThan(200 * 20);
  });

  test('is not recorded below the required feature level', async () => {
    const h = new Harness();
    const a = await h.start(1, { catalogueVersion: 2 });
    await h.createPartition([1]);
    await reportCorrupt(h, a);
    expect(h.partition()).toMatchObject({ leader: 1, isr: [1] });
  });
});
