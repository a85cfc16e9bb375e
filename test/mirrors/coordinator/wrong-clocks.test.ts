/** The coordinators expire nothing before the time is agreed, and outlive the dates that a wrong clock has left. */

import { describe, expect, test } from 'vitest';
import { GroupCoordinator } from '../../../src/core/cluster/coordinator/coordinator.ts';
import { TransactionCoordinator } from '../../../src/core/cluster/coordinator/transactions/coordinator.ts';
import { StandbyCoordinator } from '../../../src/mirrors/coordinator/coordinator.ts';
import { isHolding } from '../../../src/mirrors/metadata/sections/standbys.ts';
import {
  FakeLog,
  FakeLogger,
  FakeTime,
  fakeRandom,
  topicRecords,
} from '../../core/cluster/coordinator/support/fakes.ts';
import { AgreedClock, DAY_MS, START_MS, YEAR_MS } from '../../core/platform/support/agreed-clock.ts';

const TOPIC = 'AQEBAQEBAQEBAQEBAQEBAQ';
const PERIOD_MS = 20_000;

async function start() {
  const [log, time] = [new FakeLog(), new FakeTime()];
  await log.propose([{ type: 'CatalogueLevel', level: 25 }, ...topicRecords('t', TOPIC, 1)]);
  const clock = new AgreedClock(time);
  return {
    log,
    time,
    clock,
    ports: { log, clock, timers: time, random: fakeRandom, logger: new FakeLogger() },
  };
}

describe('offsets', () => {
  async function startGroups(offsetsRetentionCheckIntervalMs = 1_000) {
    const t = await start();
    const limits = { offsetsRetentionMs: PERIOD_MS, offsetsRetentionCheckIntervalMs };
    const commit = () => {
      const position = { topicId: TOPIC, partition: 0, offset: 1, leaderEpoch: 0, metadata: '' };
      const commits = [{ ...position, commitTimestampMs: t.clock.wallMs() }];
      return t.log.propose([{ type: 'GroupOffsets', groupId: 'g', commits }]);
    };
    const coordinator = new GroupCoordinator({ ...t.ports, limits });
    return { ...t, coordinator, commit, isKept: () => t.log.committed.groups.has('g') };
  }

  test('do not expire at an election without an agreed time, but at once after the agreement', async () => {
    const t = await startGroups(600_000);
    await t.commit();
    t.clock.guess(8 * DAY_MS);
    t.coordinator.onLeader();
    await t.time.pass(5_000);
    expect(t.isKept()).toBe(true);
    t.clock.agree(8 * DAY_MS);
    await t.time.pass(1_000);
    expect(t.isKept()).toBe(false);
  });

  test.each([
    { errorMs: -8 * DAY_MS, isOwn: true },
    { errorMs: -START_MS, isOwn: false },
    { errorMs: YEAR_MS, isOwn: false },
  ])('that were dated $errorMs ms off last for one more period', async ({ errorMs, isOwn }) => {
    const t = await startGroups();
    t.clock.guess(errorMs);
    if (isOwn) t.coordinator.onLeader();
    await t.commit();
    t.clock.agree();
    if (!isOwn) t.coordinator.onLeader();
    await t.time.pass(PERIOD_MS - 1_000);
    expect(t.isKept()).toBe(true);
    await t.time.pass(5_000);
    expect(t.isKept()).toBe(false);
  });
});

describe('an open transaction', () => {
  async function startTransaction(errorMs: number) {
    const t = await start();
    const coordinator = new TransactionCoordinator({
      ...t.ports,
      limits: { transactionalIdExpirationMs: PERIOD_MS, transactionCheckIntervalMs: 1_000 },
      groups: { decideTransactionalCommit: () => expect.unreachable() },
      writeMarkers: () => expect.unreachable(),
    });
    const startedMs = t.clock.wallMs() + errorMs;
    const common = {
      type: 'Transaction' as const,
      producerEpoch: 0,
      previous: null,
      marker: null,
      owner: null,
      holder: null,
      partitions: [],
      groupIds: [],
      transactionVersion: 2,
      timeoutMs: PERIOD_MS,
      startedMs,
      changedMs: startedMs,
    };
    await t.log.propose([
      { ...common, transactionalId: 'open', producerId: 1, state: 'Ongoing' },
      { ...common, transactionalId: 'idle', producerId: 2, state: 'Empty' },
    ]);
    const states = () => ['open', 'idle'].map((id) => t.log.committed.transactions.get(id)?.state);
    return { ...t, coordinator, states };
  }

  test('is not aborted, and no id expires, before the time is agreed', async () => {
    const t = await startTransaction(0);
    t.clock.guess(8 * DAY_MS);
    t.coordinator.onLeader(1);
    await t.time.pass(5_000);
    expect(t.states()).toEqual(['Ongoing', 'Empty']);
  });

  test.each([-START_MS, YEAR_MS])(
    'and an idle id that were dated %i ms off count from now',
    async (errorMs) => {
      const t = await startTransaction(errorMs);
      t.coordinator.onLeader(1);
      await t.time.pass(PERIOD_MS - 1_000);
      expect(t.states()).toEqual(['Ongoing', 'Empty']);
      await t.time.pass(5_000);
      expect(t.states()).toEqual(['CompleteAbort', undefined]);
    },
  );
});

test('the hold of a standby that was renewed in the future counts from now', async () => {
  const t = await start();
  const hold = { name: 's', targetClusterId: 'c', holdMs: PERIOD_MS, metadataIndex: -1, timeMs: -1 };
  await t.log.propose([{ type: 'Standby', ...hold, renewedMs: START_MS + YEAR_MS }]);
  new StandbyCoordinator(t.ports as never).onLeader();
  const holds = () => isHolding(t.log.committed.standbys.get('s') ?? expect.fail(), t.clock.wallMs());
  await t.time.pass(PERIOD_MS);
  expect(holds()).toBe(true);
  await t.time.pass(10_000);
  expect(holds()).toBe(false);
});
