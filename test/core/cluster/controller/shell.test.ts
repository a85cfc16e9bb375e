import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { UnknownOutcomeError } from '../../../../src/core/cluster/controller/pending-replies.ts';
import { KafkaError } from '../../../../src/core/protocol/errors/errors.ts';
import { AlterPartition } from '../../../../src/core/protocol/messages/alter-partition.ts';
import { CreateTopics } from '../../../../src/core/protocol/messages/create-topics.ts';
import { DeleteTopics } from '../../../../src/core/protocol/messages/delete-topics.ts';
import { ListPartitionReassignments } from '../../../../src/core/protocol/messages/list-partition-reassignments.ts';
import { Vote } from '../../../../src/core/protocol/messages/vote.ts';
import { Harness } from './support/harness.ts';

describe('leadership', () => {
  test('an inactive controller rejects every request and runs no timer', async () => {
    const h = new Harness();
    h.depose();
    expect(h.shell.active).toBe(false);
    expect(h.time.pending).toBe(0);
    await expect(h.register(1)).rejects.toMatchObject({ code: 'NOT_CONTROLLER' });
    await expect(h.shell.propose([])).rejects.toMatchObject({ code: 'NOT_CONTROLLER' });
    expect(() => h.shell.speculativeImage()).toThrow();
    h.shell.brokerUnreachable(1);
    h.shell.onApplied(h.image);
  });

  test('a response waits for its commit, and pending requests fail when leadership is lost', async () => {
    const h = new Harness();
    await h.startAll(1, 2, 3);
    h.autoCommit = false;
    let hasResponded = false;
    const created = h.createTopic('t').finally(() => {
      hasResponded = true;
    });
    await Promise.resolve();
    expect(hasResponded).toBe(false);
    expect(h.shell.speculativeImage().topicByName('t')).toBeDefined();
    h.depose();
    // The change may still commit, so the error must say that its outcome is unknown.
    await expect(created).rejects.toBeInstanceOf(UnknownOutcomeError);
    h.elect();
    expect(h.shell.speculativeImage().topicByName('t')).toBeUndefined();
    h.autoCommit = true;
    expect((await h.createTopic('t')).errorCode).toBe(0);
  });

  test('a request that changes nothing waits until the state that it read is committed', async () => {
    const h = new Harness();
    await h.startAll(1, 2, 3);
    h.autoCommit = false;
    const first = h.createTopic('t');
    let hasResponded = false;
    const second = h.createTopic('t').finally(() => {
      hasResponded = true;
    });
    await Promise.resolve();
    await Promise.resolve();
    expect(hasResponded).toBe(false);
    h.commit();
    expect((await first).errorCode).toBe(0);
    expect((await second).errorCode).toBe(36);
  });

  test('a deposed controller does not reject requests based on its stale image', async () => {
    const h = new Harness();
    await h.startAll(1, 2, 3);
    await h.createTopic('t');
    // The voters have elected another leader, which this one has not learned yet.
    h.leading = false;
    const rejected = h.createTopic('t');
    await expect(rejected).rejects.toMatchObject({ code: 'NOT_CONTROLLER' });
  });

  test('a request that changes nothing appends no entry', async () => {
    const h = new Harness();
    await h.startAll(1, 2, 3);
    await h.createTopic('t');
    const entries = h.log.length;
    await h.call(ListPartitionReassignments, { topics: null, timeoutMs: 1 });
    expect((await h.createTopic('t')).errorCode).toBe(36);
    expect(h.log).toHaveLength(entries);
  });

  test('pipelined requests build on uncommitted changes', async () => {
    const h = new Harness();
    await h.startAll(1, 2, 3);
    h.autoCommit = false;
    const created = h.createTopic('t');
    const deleted = h.call(DeleteTopics, {
      topics: [{ name: 't', topicId: 'AAAAAAAAAAAAAAAAAAAAAA' }],
      timeoutMs: 1,
    });
    const again = h.createTopic('t');
    h.commit();
    expect([
      (await created).errorCode,
      (await deleted).responses[0]?.errorCode,
      (await again).errorCode,
    ]).toEqual([0, 0, 0]);
    expect(h.image.topicByName('t')?.id).toBe((await again).topicId);
  });

  test('a full queue and a commit timeout produce retriable errors', async () => {
    const h = new Harness({ pendingRequestsMax: 1, requestTimeoutMs: 1_000 });
    await h.startAll(1, 2, 3);
    h.autoCommit = false;
    const waiting = h.createTopic('a');
    await expect(h.createTopic('b')).rejects.toMatchObject({
      code: 'THROTTLING_QUOTA_EXCEEDED',
      retriable: true,
    });
    const late = expect(waiting).rejects.toMatchObject({ code: 'REQUEST_TIMED_OUT', retriable: true });
    h.time.advance(1_200);
    await late;
    h.commit();
    expect(h.image.topicByName('a')).toBeDefined();
    expect(h.image.topicByName('b')).toBeUndefined();
  });

  test('fencing and unfencing can be retried after a failed append', async () => {
    const h = new Harness();
    const [a] = await h.startAll(1, 2);
    h.appendError = new KafkaError('THROTTLING_QUOTA_EXCEEDED');
    h.shell.brokerUnreachable(1);
    h.time.advance(3_500);
    expect(h.shell.speculativeImage().brokers.every((broker) => !broker.fenced)).toBe(true);
    await expect(h.createTopic('t', { replicationFactor: 1 })).rejects.toMatchObject({ retriable: true });
    h.appendError = undefined;
    h.time.advance(100);
    h.commit();
    expect(h.image.brokers.every((broker) => broker.fenced)).toBe(true);
    h.appendError = new KafkaError('THROTTLING_QUOTA_EXCEEDED');
    if (a) await expect(h.heartbeat(a)).rejects.toMatchObject({ retriable: true });
    h.appendError = undefined;
    if (a) expect(await h.heartbeat(a)).toMatchObject({ isFenced: false });
    h.time.advance(3_200);
    h.commit();
    expect(h.image.brokers.get(1)?.fenced).toBe(true);
  });

  test('an API that the controller does not serve is rejected', async () => {
    const h = new Harness();
    await expect(h.shell.handle(Vote, {} as never)).rejects.toMatchObject({ code: 'UNSUPPORTED_VERSION' });
  });

  test('a log index that goes backwards crashes the controller', async () => {
    const h = new Harness();
    await h.startAll(1, 2, 3);
    h.log.length = 2;
    await expect(h.createTopic('t')).rejects.toThrow();
    expect(h.crashed?.message).toContain('a proposal advances the log');
  });

  test('the broker epoch is correct when the log has entries that the controller did not write', async () => {
    const h = new Harness();
    h.log.push(new Uint8Array(0));
    const broker = await h.register(1);
    expect(broker.epoch).toBe(h.image.index);
    expect(h.shell.speculativeImage().brokers.get(1)?.epoch).toBe(broker.epoch);
    expect(await h.heartbeat(broker)).toMatchObject({ isFenced: false });
  });
});

describe('records of the group coordinator', () => {
  test('go through the same speculative image and resolve once applied', async () => {
    const h = new Harness();
    h.autoCommit = false;
    const applied = h.shell.propose([
      {
        type: 'Group',
        groupId: 'g',
        groupEpoch: 1,
        assignmentEpoch: 0,
        assignorName: '',
        emptySinceMs: -1,
        classic: null,
      },
    ]);
    expect(h.shell.speculativeImage().groups.get('g')?.groupEpoch).toBe(1);
    expect(h.image.groups.size).toBe(0);
    h.commit();
    expect((await applied).groups.get('g')?.groupEpoch).toBe(1);
    const { index } = h.image;
    const read = h.shell.propose([]);
    h.commit();
    expect((await read).index).toBe(index + 1);
  });

  test('a record that cannot be encoded is rejected without changing the log or the image', async () => {
    const h = new Harness();
    const before = h.log.length;
    await expect(h.shell.propose([{ type: 'ProducerIds', nextProducerId: 1.5 }])).rejects.toThrow();
    expect(h.log.length).toBe(before);
    expect(h.shell.speculativeImage().nextProducerId).toBe(0);
    expect(h.crashed).toBeUndefined();
  });
});

test('arbitrary requests get expected errors and never crash the controller', async () => {
  const int = fc.integer({ min: -2, max: 4 });
  const name = fc.constantFrom('t', '__proto__', '', '..', 'u');
  const value = fc.option(fc.constantFrom('1', '-1', 'x', 'os'), { nil: null });
  const topic = fc.record({
    name,
    numPartitions: int,
    replicationFactor: int,
    assignments: fc.array(fc.record({ partitionIndex: int, brokerIds: fc.array(int) }), { maxLength: 2 }),
    configs: fc.array(fc.record({ name: fc.constantFrom('flush', 'retention.ms', 'x'), value }), {
      maxLength: 2,
    }),
  });
  const wanted = fc.record({
    partitionIndex: int,
    leaderEpoch: int,
    partitionEpoch: int,
    newIsrWithEpochs: fc.array(fc.record({ brokerId: int, brokerEpoch: int })),
  });
  await fc.assert(
    fc.property(fc.array(topic, { maxLength: 3 }), fc.array(wanted), fc.boolean(), async (topics, p, dry) => {
      const h = new Harness();
      const [a] = await h.startAll(1, 2, 3);
      await h.createTopic('t');
      await h.call(CreateTopics, { topics, timeoutMs: 1, validateOnly: dry });
      const { topicId } = h.partition();
      const request = { brokerId: 1, brokerEpoch: a?.epoch ?? 0, topics: [{ topicId, partitions: p }] };
      await h.call(AlterPartition, request);
      expect(h.crashed).toBeUndefined();
    }),
    { numRuns: 150 },
  );
});
