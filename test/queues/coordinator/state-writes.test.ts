import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { ERROR_CODE } from '../../../src/core/protocol/errors/errors.ts';
import { PROTOCOL_VERSION } from '../../../src/core/protocol/protocol-version.ts';
import { METADATA_FORMAT } from '../../../src/node/metadata.ts';
import { recordLocksOf } from '../../../src/queues/metadata/sections/share-state.ts';
import { finishedRange, RANGE_STATE } from '../../../src/queues/metadata/share-ranges.ts';
import { topicRecords } from '../../core/cluster/coordinator/support/fakes.ts';
import { shareWorld, TOPIC } from './support.ts';

const span = (firstOffset: number, lastOffset = firstOffset) => ({ firstOffset, lastOffset });
const finished = (first: number, last = first) => finishedRange(span(first, last));
const failed = (offset: number, deliveryCount = 1) => ({
  ...span(offset),
  state: RANGE_STATE.available,
  deliveryCount,
  retryAtMs: 9000,
  error: null,
  holder: null,
  isPostponed: false,
  finishedBits: null,
});

let world: Awaited<ReturnType<typeof shareWorld>>;
beforeEach(async () => {
  world = await shareWorld();
  await world.reset(0);
});
afterEach(() => world.expectReplicable());

test('a request is one small entry, whatever the size of the stored state', async () => {
  const { write, writeOf, shares, log, state } = world;
  await write({ ranges: Array.from({ length: 200 }, (_, i) => failed(2 * i)) });
  const entries = log.proposals.length;
  const partitions = [0, 1].map((partition) => writeOf({ partition, ranges: [finished(400, 90_000)] }));
  expect((await shares.write({ partitions })).index).toBe(entries + 1);
  expect(METADATA_FORMAT.encode(log.proposals.slice(entries).flat(), PROTOCOL_VERSION).length).toBeLessThan(
    128,
  );
  expect(state()?.ranges).toHaveLength(201);
  expect([202, 201].map((max) => recordLocksOf(log.committed, { recordLocksMax: 2000 }, max))).toEqual([
    2000, 100,
  ]);
});

test('long error texts cannot exceed the size of a log entry', async () => {
  const { writeOf, shares, log, state } = world;
  const error = `${'€'.repeat(1023)}😀${'€'.repeat(3000)}`;
  const ranges = Array.from({ length: 512 }, (_, i) => ({
    ...failed(2 * i),
    state: RANGE_STATE.archiving,
    error,
  }));
  await shares.write({ partitions: [0, 1].map((partition) => writeOf({ partition, ranges })) });
  for (const records of log.proposals)
    expect(METADATA_FORMAT.encode(records, PROTOCOL_VERSION).length).toBeLessThan(2 << 20);
  expect(state(1)?.ranges[0]?.error).toBe('€'.repeat(1023));
});

test('a write is not confirmed if the coordinator loses its leadership before the commit', async () => {
  const { log, shares, writeOf } = world;
  log.auto = false;
  const response = shares.write({ partitions: [writeOf({ startOffset: 9 })] });
  log.lose(1);
  expect((await response).errorCode).toBe(ERROR_CODE.NOT_COORDINATOR);
});

test('a delayed write and a former leader are fenced', async () => {
  const { write, writeOf, state, log } = world;
  const delayed = writeOf({ ranges: [failed(0, 1)] });
  await write({ ranges: [failed(0, 2)] });
  expect((await write(delayed))?.errorCode).toBe(ERROR_CODE.FENCED_STATE_EPOCH);
  await log.propose(topicRecords('t', TOPIC, 1, { leaderEpoch: 1 }).slice(1));
  expect((await write({ startOffset: 9 }))?.errorCode).toBe(ERROR_CODE.FENCED_LEADER_EPOCH);
  await write({ leaderEpoch: 1, sequence: 1, ranges: [finished(1)] });
  expect(state()?.ranges).toEqual([failed(0, 2), finished(1)]);
});

test.each<[string, () => Promise<unknown>]>([
  ['an offset reset', () => world.reset(-1)],
  ['deleting the offsets', () => world.shares.deleteOffsets({ groupId: 'g', topics: [{ topicName: 't' }] })],
  ['deleting the group', () => world.coordinator.deleteGroups({ groupsNames: ['g'] })],
])('%s fences a write in flight, even after a member has joined again', async (_, act) => {
  const { write, writeOf, beat, state } = world;
  await write({ ranges: [finished(3)] });
  const inFlight = writeOf({ startOffset: 9 });
  await act();
  expect((await write(inFlight))?.errorCode).toBe(ERROR_CODE.FENCED_STATE_EPOCH);
  await beat('a', 0, ['t']);
  expect((await write(inFlight))?.errorCode).toBe(ERROR_CODE.FENCED_STATE_EPOCH);
  expect(state()).toMatchObject({ startOffset: -1, ranges: [] });
});

test('a truncation forgets the offsets that the log will use again', async () => {
  const { write, state } = world;
  await write({ startOffset: 5, ranges: [finished(7, 20)] });
  await write({ truncateAt: 10 });
  expect(state()).toMatchObject({ startOffset: 5, ranges: [finished(7, 9)] });
  await write({ truncateAt: 2 });
  expect(state()).toMatchObject({ startOffset: 2, ranges: [] });
});

test('malformed ranges are rejected', async () => {
  for (const ranges of [[finished(2, 1)], [finished(1, 3), finished(3)], [{ ...failed(0), state: 1 }]])
    expect((await world.write({ ranges }))?.errorCode).toBe(ERROR_CODE.INVALID_REQUEST);
});

test('a rate limit holds across leaders and coordinators', async () => {
  const { coordinator, shares, configure, time } = world;
  await configure('share.rate.limit.records', '10');
  const ask = async (...counts: number[]) =>
    (
      await shares.write({
        partitions: [],
        permits: counts.map((count) => ({ groupId: 'g', count })),
      })
    ).permits;
  expect(await ask(6, 6)).toMatchObject([{ granted: 6 }, { granted: 4 }]);
  await time.pass(400);
  coordinator.onLeader();
  expect(await ask(1)).toEqual([{ granted: 0, remainingMs: 600 }]);
  await time.pass(600);
  expect(await ask(99)).toEqual([{ granted: 10, remainingMs: 1000 }]);
});

describe('an acknowledgement in a transaction', () => {
  async function producerOf(transactionalId: string) {
    const request = { transactionalId, transactionTimeoutMs: 2000, producerId: -1, producerEpoch: -1 };
    const { producerId, producerEpoch } = await world.transactions.initProducer(request);
    return { transactionalId, producerId, producerEpoch };
  }
  type Producer = Awaited<ReturnType<typeof producerOf>>;
  const end = (producer: Producer, committed: boolean) =>
    world.transactions.end({ ...producer, committed }, true);
  const acknowledge = async (producer: Producer, first: number, last = first) =>
    (await world.write({ transactions: [{ ...producer, ranges: [span(first, last)] }] }))
      ?.transactionErrorCodes[0];

  test('finishes the records of several groups in the entry that commits', async () => {
    const { beat, writeOf, shares, state, log } = world;
    await beat('a', 0, ['t'], { groupId: 'h' });
    const producer = await producerOf('x');
    const transactions = [{ ...producer, ranges: [span(0, 2)] }];
    await shares.write({
      partitions: ['g', 'h'].map((groupId) => writeOf({ groupId, transactions })),
    });
    expect(state()).toMatchObject({ startOffset: 0, pending: [span(0, 2)] });
    const entries = log.proposals.length;
    await end(producer, true);
    expect(log.proposals).toHaveLength(entries + 1);
    for (const groupId of ['g', 'h'])
      expect(state(0, groupId)).toMatchObject({ startOffset: 3, pending: [] });
  });

  test.each<[string, (producer: Producer) => Promise<unknown>]>([
    ['an abort', (producer) => end(producer, false)],
    ['a new producer', () => Promise.all([producerOf('x'), world.time.pass(1900)])],
    ['a timeout', () => world.time.pass(15_000)],
  ])('is undone by %s, which also fences a delayed copy', async (_, act) => {
    const producer = await producerOf('x');
    await world.write({ ranges: [failed(0)] });
    expect(await acknowledge(producer, 0)).toBe(ERROR_CODE.NONE);
    await act(producer);
    expect(await acknowledge(producer, 0)).toBe(ERROR_CODE.PRODUCER_FENCED);
    expect(world.state()).toMatchObject({ startOffset: 0, ranges: [failed(0)], pending: [] });
  });

  test('can be repeated, but cannot include a finished record or one of another transaction', async () => {
    const [x, y] = [await producerOf('x'), await producerOf('y')];
    await world.write({ startOffset: 1, ranges: [finished(9)] });
    expect([await acknowledge(x, 3), await acknowledge(x, 2, 4), await acknowledge(y, 6)]).toEqual([0, 0, 0]);
    for (const first of [0, 4, 8])
      expect(await acknowledge(y, first, first + 1)).toBe(ERROR_CODE.INVALID_RECORD_STATE);
    await end(x, true);
    expect(world.state()).toMatchObject({ ranges: [finished(2, 4), finished(9)], pending: [span(6)] });
  });

  test('waits for the markers of the previous transaction', async () => {
    const producer = await producerOf('x');
    await world.transactions.addPartitions({
      transactions: [{ ...producer, verifyOnly: false, topics: [{ name: 't', partitions: [1] }] }],
    });
    await end(producer, true);
    const next = { ...producer, producerEpoch: producer.producerEpoch + 1 };
    expect(await acknowledge(next, 0)).toBe(ERROR_CODE.CONCURRENT_TRANSACTIONS);
  });

  test('does not finish a record after an offset reset', async () => {
    const producer = await producerOf('x');
    await acknowledge(producer, 0);
    await world.reset(0);
    await end(producer, true);
    expect(world.state()).toMatchObject({ startOffset: 0, ranges: [] });
  });
});
