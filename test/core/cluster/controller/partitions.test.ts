import { describe, expect, test, vi } from 'vitest';
import { MetadataImage } from '../../../../src/core/cluster/metadata/image.ts';
import { ERROR_CODE } from '../../../../src/core/protocol/errors/errors.ts';
import { AlterPartition } from '../../../../src/core/protocol/messages/alter-partition.ts';
import { ElectLeaders } from '../../../../src/core/protocol/messages/elect-leaders.ts';
import { Harness, type TestBroker } from './support/harness.ts';
import { three } from './support/three-brokers.ts';

describe('fencing', () => {
  test('leaders are elected from the ISR, and its last member stays in it when fenced', async () => {
    const { h, a, b, c, lose } = await three();
    lose(1);
    expect(h.partition()).toMatchObject({ leader: 2, isr: [2, 3], leaderEpoch: 1, partitionEpoch: 1 });
    lose(3);
    expect(h.partition()).toMatchObject({ leader: 2, isr: [2], leaderEpoch: 1, partitionEpoch: 2 });
    lose(2);
    expect(h.partition()).toMatchObject({ leader: -1, isr: [2], elr: [], leaderEpoch: 2 });
    await h.heartbeat(a);
    await h.heartbeat(c);
    expect(h.partition().leader).toBe(-1);
    await h.heartbeat(b);
    expect(h.partition()).toMatchObject({ leader: 2, isr: [2], leaderEpoch: 3 });
  });

  test('members that leave while the ISR is too small stay eligible (KIP-966)', async () => {
    const { h, a, b, lose } = await three({ 'min.insync.replicas': '2' });
    lose(3);
    expect(h.partition()).toMatchObject({ isr: [1, 2], elr: [] });
    lose(2);
    expect(h.partition()).toMatchObject({ leader: 1, isr: [1], elr: [2] });
    lose(1);
    expect(h.partition()).toMatchObject({ leader: -1, isr: [1], elr: [2] });
    await h.heartbeat(b);
    expect(h.partition()).toMatchObject({ leader: 2, isr: [2], elr: [1] });
    await h.heartbeat(a);
    expect((await h.alterIsr(b, [a, b])).errorCode).toBe(0);
    expect(h.partition()).toMatchObject({ leader: 2, isr: [1, 2], elr: [] });
  });

  test('brokers that are fenced together stay in the ISR, and the first to return becomes leader', async () => {
    const { h, b, c } = await three();
    h.time.advance(4_000);
    h.commit();
    expect(h.partition()).toMatchObject({ leader: -1, isr: [1, 2, 3], leaderEpoch: 1, partitionEpoch: 1 });
    await h.heartbeat(c);
    expect(h.partition()).toMatchObject({ leader: 3, isr: [3], leaderEpoch: 2 });
    await h.heartbeat(b);
    expect(h.partition()).toMatchObject({ leader: 3, isr: [3], leaderEpoch: 2 });
  });

  test('an unclean election happens only if the topic allows it', async () => {
    const { h, a, lose } = await three();
    lose(1);
    lose(3);
    lose(2);
    await h.heartbeat(a);
    expect(h.partition().leader).toBe(-1);
    await h.alterConfig('t', 'unclean.leader.election.enable', 'true');
    expect(h.partition()).toMatchObject({ leader: 1, isr: [1], elr: [] });
  });
});

describe('restarts', () => {
  test('the last ISR member loses its eligibility after an unclean shutdown (KIP-966, KAFKA-18106)', async () => {
    const { h, b, lose } = await three({ 'min.insync.replicas': '2', flush: 'os' });
    lose(3);
    lose(2);
    lose(1);
    expect(h.partition()).toMatchObject({ leader: -1, isr: [1], elr: [2] });
    const before = h.partition().partitionEpoch;
    await h.start(1, { clean: false });
    expect(h.partition()).toMatchObject({ leader: -1, isr: [2], elr: [] });
    expect(h.partition().partitionEpoch).toBeGreaterThan(before);
    await h.heartbeat(b);
    expect(h.partition()).toMatchObject({ leader: 2, isr: [2] });
  });

  test('an unclean restart removes a replica from the ELR and bumps the partition epoch (KAFKA-18106)', async () => {
    const { h, lose } = await three({ 'min.insync.replicas': '2', flush: 'os' });
    lose(3);
    lose(2);
    const before = h.partition();
    expect(before).toMatchObject({ leader: 1, isr: [1], elr: [2] });
    await h.register(2, { clean: false });
    expect(h.partition()).toMatchObject({
      leader: 1,
      isr: [1],
      elr: [],
      leaderEpoch: before.leaderEpoch,
      partitionEpoch: before.partitionEpoch + 1,
    });
  });

  test('changing flush cannot make an offline replica with lost writes trusted', async () => {
    const { h, lose } = await three({ 'min.insync.replicas': '2', flush: 'os' });
    lose(3);
    lose(2);
    expect(h.partition()).toMatchObject({ leader: 1, isr: [1], elr: [2] });
    const alter = async () => (await h.alterConfig('t', 'flush', null)).responses[0]?.errorCode;
    const first = await alter();
    const back = await h.register(2, { clean: false });
    expect(h.partition()).toMatchObject({ leader: 1, isr: [1], elr: [] });
    expect(first).toBe(ERROR_CODE.INVALID_CONFIG);
    await h.heartbeat(back);
    expect(await alter()).toBe(0);
  });

  test('changing flush cannot make a synced replica look lost', async () => {
    const { h, lose } = await three();
    lose(3);
    lose(2);
    lose(1);
    const altered = await h.alterConfig('t', 'flush', 'os');
    await h.start(1, { clean: false });
    expect(h.partition()).toMatchObject({ leader: 1, isr: [1] });
    expect(altered.responses[0]?.errorCode).toBe(ERROR_CODE.INVALID_CONFIG);
    expect((await h.alterConfig('t', 'flush', 'os')).responses[0]?.errorCode).toBe(0);
  });

  test('an explicit unclean election is required when every replica may have lost records', async () => {
    const { h, lose } = await three({ flush: 'os' });
    lose(3);
    lose(2);
    lose(1);
    await h.start(1, { clean: false });
    await h.start(2, { clean: false });
    expect(h.partition()).toMatchObject({ leader: -1, isr: [], elr: [] });
    h.uncleanAllowed = true;
    await h.call(ElectLeaders, { electionType: 1, topicPartitions: null, timeoutMs: 1 });
    expect(h.partition()).toMatchObject({ leader: 1, isr: [1] });
  });

  test('with flush=sync, replicas stay in the ISR and ELR after an unclean shutdown', async () => {
    const { h, lose } = await three({ 'min.insync.replicas': '2' });
    lose(3);
    lose(2);
    lose(1);
    await h.register(1, { clean: false });
    await h.register(2, { clean: false });
    expect(h.partition()).toMatchObject({ isr: [1], elr: [2] });
    lose(1);
    await h.start(1, { clean: false });
    expect(h.partition()).toMatchObject({ leader: 1, isr: [1], elr: [2] });
  });

  test('a sole replica with flush=os is re-elected after an unclean shutdown', async () => {
    const h = new Harness();
    await h.start(1);
    await h.createPartition([1], { flush: 'os' });
    h.shell.brokerUnreachable(1);
    h.commit();
    await h.start(1, { clean: false });
    expect(h.partition()).toMatchObject({ leader: 1, isr: [1], leaderEpoch: 2 });
  });

  test('a replica with an empty disk loses its eligibility, even with flush=sync', async () => {
    const { h, lose } = await three({ 'min.insync.replicas': '2' });
    lose(3);
    lose(2);
    lose(1);
    await h.start(1, { directory: 9 });
    expect(h.partition()).toMatchObject({ leader: -1, isr: [2], elr: [] });
  });

  test('after a reboot, a broker waits for its old session, which may belong to a twin', async () => {
    const { h } = await three();
    await expect(h.register(1, { clean: false })).rejects.toThrow(
      'in use by a live broker at localhost:7001',
    );
    expect(h.partition()).toMatchObject({ leader: 1, isr: [1, 2, 3] });
  });

  test('a leader that restarts before its session expires loses leadership', async () => {
    const { h } = await three();
    await h.register(1);
    expect(h.partition()).toMatchObject({ leader: 2, isr: [2, 3], leaderEpoch: 1 });
  });
});

describe('AlterPartition', () => {
  test('stale epochs, future epochs and requests from non-leaders get distinct errors', async () => {
    const { h, a, b } = await three();
    expect(await h.alterIsr(a, [a, b])).toMatchObject({ errorCode: 0, isr: [1, 2], partitionEpoch: 1 });
    const code = async (over: object, from = a) => (await h.alterIsr(from, [from], over)).errorCode;
    expect(await code({ partitionEpoch: 0 })).toBe(ERROR_CODE.INVALID_UPDATE_VERSION);
    expect(await code({ partitionEpoch: 2 })).toBe(ERROR_CODE.NOT_CONTROLLER);
    expect(await code({ leaderEpoch: 1 })).toBe(ERROR_CODE.NOT_CONTROLLER);
    expect(await code({}, b)).toBe(ERROR_CODE.INVALID_REQUEST);
    h.shell.brokerUnreachable(1);
    h.commit();
    expect(await code({ leaderEpoch: 0 }, b)).toBe(ERROR_CODE.FENCED_LEADER_EPOCH);
    expect(h.partition()).toMatchObject({ isr: [2], leader: 2 });
  });

  test('only the first of two concurrent changes succeeds', async () => {
    const { h, a, b, c } = await three();
    h.autoCommit = false;
    const first = h.alterIsr(a, [a, b]);
    const second = h.alterIsr(a, [a, c]);
    h.commit();
    expect((await first).errorCode).toBe(0);
    expect((await second).errorCode).toBe(ERROR_CODE.INVALID_UPDATE_VERSION);
  });

  test('an unchanged ISR still bumps the partition epoch, which fences an in-flight change', async () => {
    const { h, a, b, c, lose } = await three();
    lose(3);
    const { partitionEpoch } = h.partition();
    const again = await h.alterIsr(a, [a, b], { partitionEpoch });
    expect(again).toMatchObject({ errorCode: 0, isr: [1, 2], partitionEpoch: partitionEpoch + 1 });
    await h.heartbeat(c);
    const late = await h.alterIsr(a, [a, b, c], { partitionEpoch });
    expect(late.errorCode).toBe(ERROR_CODE.INVALID_UPDATE_VERSION);
    expect(h.partition()).toMatchObject({ isr: [1, 2], leaderEpoch: 0 });
  });

  test('a replica may join only if its broker is unfenced and has not restarted (KIP-841, KIP-903)', async () => {
    const { h, a, b } = await three();
    const stale = { ...b };
    h.shell.brokerUnreachable(2);
    h.commit();
    const ineligible = ERROR_CODE.INELIGIBLE_REPLICA;
    expect((await h.alterIsr(a, [1, 3, b])).errorCode).toBe(ineligible);
    const restarted = await h.start(2);
    expect((await h.alterIsr(a, [1, 3, stale])).errorCode).toBe(ineligible);
    expect((await h.alterIsr(a, [1, 3, 9])).errorCode).toBe(ERROR_CODE.INVALID_REQUEST);
    expect((await h.alterIsr(a, [3, restarted])).errorCode).toBe(ERROR_CODE.INVALID_REQUEST);
    expect((await h.alterIsr(a, [1, 1, 3])).errorCode).toBe(ERROR_CODE.INVALID_REQUEST);
    expect((await h.alterIsr(a, [1, 3, restarted])).errorCode).toBe(0);
  });

  test('unknown topics, partitions and stale brokers are rejected', async () => {
    const { h, a } = await three();
    const request = (topicId: string, brokerEpoch = a.epoch) =>
      h.call(AlterPartition, {
        brokerId: 1,
        brokerEpoch,
        topics: [
          {
            topicId,
            partitions: [{ partitionIndex: 5, leaderEpoch: 0, partitionEpoch: 0, newIsrWithEpochs: [] }],
          },
        ],
      });
    const errorCodeFor = async (topicId: string) =>
      (await request(topicId)).topics[0]?.partitions[0]?.errorCode;
    expect(await errorCodeFor('AAAAAAAAAAAAAAAAAAAAAA')).toBe(ERROR_CODE.UNKNOWN_TOPIC_ID);
    expect(await errorCodeFor(h.partition().topicId)).toBe(ERROR_CODE.UNKNOWN_TOPIC_OR_PARTITION);
    await expect(request(h.partition().topicId, 1)).rejects.toMatchObject({ code: 'STALE_BROKER_EPOCH' });
  });

  test('an ISR shrink based on an outdated, lower min.insync.replicas is rejected', async () => {
    const { h, a, lose } = await three();
    lose(3);
    const { partitionEpoch } = h.partition();
    await h.alterConfig('t', 'min.insync.replicas', '2');
    // Otherwise the leader would keep acknowledging writes that the new ELR member lacks.
    const shrunk = await h.alterIsr(a, [a], { partitionEpoch });
    expect(shrunk.errorCode).toBe(ERROR_CODE.INVALID_UPDATE_VERSION);
    expect(h.partition()).toMatchObject({ leader: 1, isr: [1, 2], elr: [], leaderEpoch: 0 });
  });

  test('a lower min.insync.replicas clears the ELR in the same entry', async () => {
    const { h, lose } = await three({ 'min.insync.replicas': '2' });
    lose(3);
    lose(2);
    expect(h.partition().elr).toEqual([2]);
    const entries = h.log.length;
    await h.alterConfig('t', 'min.insync.replicas', '1');
    expect(h.log.length).toBe(entries + 1);
    expect(h.partition()).toMatchObject({ isr: [1], elr: [] });
  });

  test('the ISR changes of one request are applied to the image in one step', async () => {
    const h = new Harness();
    const [a] = (await h.startAll(1, 2, 3)) as [TestBroker];
    await h.createTopic('t', { numPartitions: 30 });
    const led = h.image.sortedTopics().flatMap(({ partitions }) => partitions.filter((p) => p.leader === 1));
    const newIsrWithEpochs = [1, 2].map((brokerId) => ({ brokerId, brokerEpoch: -1 }));
    const partitions = led.map(({ partition, leaderEpoch, partitionEpoch }) => ({
      partitionIndex: partition,
      leaderEpoch,
      partitionEpoch,
      newIsrWithEpochs,
    }));
    const applied = vi.spyOn(MetadataImage.prototype, 'applyPart');
    const topics = [{ topicId: h.partition().topicId, partitions }];
    await h.call(AlterPartition, { brokerId: 1, brokerEpoch: a.epoch, topics });
    expect(led).toHaveLength(10);
    for (const { partition } of led) expect(h.partition('t', partition).isr).toEqual([1, 2]);
    // The records are applied once to the speculative image and once to the committed image.
    expect(applied).toHaveBeenCalledTimes(2);
    applied.mockRestore();
  });

  test('lowering min.insync.replicas of a leaderless partition keeps all replicas eligible', async () => {
    const { h, b, lose } = await three({ 'min.insync.replicas': '2' });
    for (const id of [3, 2, 1]) lose(id);
    expect(h.partition()).toMatchObject({ leader: -1, isr: [1], elr: [2] });
    await h.alterConfig('t', 'min.insync.replicas', '1');
    await h.heartbeat(b);
    expect(h.partition()).toMatchObject({ leader: 2, isr: [2], elr: [] });
  });
});
