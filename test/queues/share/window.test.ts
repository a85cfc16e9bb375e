import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { parseShareConfig } from '../../../src/core/cluster/metadata/group-config.ts';
import {
  advance,
  areAscending,
  isFinished,
  type OffsetRange,
  type ShareRange,
} from '../../../src/queues/metadata/share-ranges.ts';
import { ACKNOWLEDGE_TYPE } from '../../../src/queues/protocol/messages/share-acknowledge.ts';
import { type Holder, NO_KEY, sizeOf } from '../../../src/queues/share/range-list.ts';
import { type RecordSource, select } from '../../../src/queues/share/selection.ts';
import { isIsolated, ShareWindow, STORE_LEASE_AFTER_MS } from '../../../src/queues/share/window.ts';

const MARKER = -9;
const BATCH_RECORDS = 7;
const DEAD_LETTERS = { 'errors.deadletterqueue.topic.name': 'dlq.t' };
const member = (): Holder => ({ heldRecords: 0, suspicion: 0 });
const unkeyed = (count: number): number[] => new Array(count).fill(NO_KEY);
const offsetsOf = (range: OffsetRange) =>
  Array.from({ length: sizeOf(range) }, (_, i) => range.firstOffset + i);

/** A window over a log that has one key per offset, and the state that the controller would store. */
function partition(keys: readonly number[], configs: Record<string, string> = {}, windowRecordsMax = 100) {
  const config = parseShareConfig(new Map(Object.entries({ 'share.retry.backoff.jitter': '0', ...configs })));
  const batchEnd = (offset: number) => offset - (offset % BATCH_RECORDS) + BATCH_RECORDS - 1;
  const source: RecordSource = {
    runAt(offset) {
      const key = keys[offset];
      if (key === undefined) return undefined;
      let lastOffset = offset;
      while (lastOffset < batchEnd(offset) && keys[lastOffset + 1] === key) lastOffset++;
      return { lastOffset, hasRecords: key !== MARKER, key: Math.max(key, NO_KEY), attempts: 0 };
    },
    take: (first, last) => Math.min(last, batchEnd(first)),
  };
  const stored = { startOffset: 0, ranges: [] as ShareRange[], pending: [] };
  const now = { monotonicMs: 0, jobTimeMs: 1, delayMarginMs: 0 };
  let draws = 0;
  const load = () =>
    new ShareWindow(stored, config, { random: () => (draws++ % 10) / 10, onEvent: () => {} });
  const isOrdered = keys.some((key) => key >= 0);
  return {
    stored,
    window: load(),
    fetch(holder: Holder, recordsMax = 1000): number[] {
      if (isIsolated(holder)) return [];
      const limits = { recordsWanted: recordsMax, recordsMax, windowRecordsMax, isOrdered };
      const { ranges } = select(this.window.ranges, source, {
        ...limits,
        ...now,
        acceptsSuspect: holder.suspicion === 0,
        deliveryCountLimit: holder.leaseId ? Number.POSITIVE_INFINITY : config.deliveryCountLimit,
        isEmpty: true,
      });
      return this.window.acquire(ranges, holder, now).flatMap(offsetsOf);
    },
    report(holder: Holder, type: keyof typeof ACKNOWLEDGE_TYPE, firstOffset = 0, lastOffset = keys.length) {
      this.window.acknowledge(
        holder,
        { firstOffset, lastOffset, type: ACKNOWLEDGE_TYPE[type], error: null },
        now,
      );
    },
    flush(rangesMax = 10_000, isConfirmed = true) {
      const { ranges, upTo } = this.window.changes(rangesMax);
      expect(areAscending(ranges)).toBe(true);
      Object.assign(stored, advance(stored, { startOffset: 0, ranges }));
      if (isConfirmed) this.window.onDurable(upTo);
    },
    failOver() {
      this.window.close();
      this.window = load();
    },
    pass(ms: number) {
      now.monotonicMs += ms;
      now.jobTimeMs += ms;
      this.window.expire(now);
    },
    dead(): number[] {
      return this.window.movable('dead', 1000, 0, now).map(({ offset }) => offset);
    },
  };
}

type Partition = ReturnType<typeof partition>;

test('one held record stalls nothing, and the stored state stays one range', () => {
  const p = partition(unkeyed(10_000));
  const fast = member();
  p.fetch(member(), 1);
  while (p.fetch(fast).length > 0) {
    p.report(fast, 'accept');
    p.flush();
  }
  expect(p.stored).toMatchObject({ startOffset: 0, ranges: [{ firstOffset: 1, lastOffset: 9_999 }] });
});

test('a record that fails while the clock is a day ahead is retried soon after the clock is back', () => {
  const p = partition(unkeyed(1));
  const holder = member();
  p.fetch(holder);
  const release = { firstOffset: 0, lastOffset: 0, type: ACKNOWLEDGE_TYPE.release, error: null };
  p.window.acknowledge(holder, release, { monotonicMs: 0, jobTimeMs: 86_400_000, delayMarginMs: 0 });
  p.flush();
  for (const ms of [1, 12_000]) p.pass(ms);
  expect(p.fetch(holder)).toEqual([0]);
});

test('a postponed record spends no attempt, outlasts the longest backoff and a failover, and blocks its key', () => {
  const p = partition([1, 1], { 'share.delivery.count.limit': '1', 'share.retry.backoff.max.ms': '1000' });
  const holder = member();
  p.fetch(holder);
  const postponed = {
    firstOffset: 0,
    lastOffset: 0,
    type: ACKNOWLEDGE_TYPE.postpone,
    error: null,
    delayMs: 60_000,
  };
  p.window.acknowledge(holder, postponed, { monotonicMs: 0, jobTimeMs: 1, delayMarginMs: 0 });
  p.flush();
  p.failOver();
  for (const ms of [1, 59_998]) p.pass(ms);
  expect(p.fetch(holder)).toEqual([]);
  p.pass(1);
  expect(p.fetch(holder)).toEqual([0]);
  expect(p.window.ranges.items[0]?.deliveryCount).toBe(1);
});

test('backlogs that alternate with each other and with markers neither block other keys nor lose their order', () => {
  const keys = [...Array.from({ length: 60_000 }, (_, i) => (i % 3 === 2 ? MARKER : i % 15)), 99];
  const p = partition(keys);
  const holder = member();
  expect(p.fetch(holder)).toEqual([0, 1, 3, 4, 6, 7, 9, 10, 12, 13, 60_000]);
  for (const offset of [4, 19, 34]) {
    p.report(holder, 'accept', offset, offset);
    p.flush();
    expect(p.fetch(holder)).toEqual([offset + 15]);
  }
  expect(p.window.ranges.items.length).toBeLessThan(40);
});

test('a lock is reclaimed only while the attempt has no outcome and no other holder', () => {
  const p = partition(unkeyed(4));
  const [former, other] = [member(), member()];
  const now = { monotonicMs: 0, jobTimeMs: 1, delayMarginMs: 0 };
  p.fetch(former);
  p.report(former, 'release', 1, 1);
  p.report(former, 'accept', 2, 2);
  p.flush();
  p.failOver();
  expect(p.fetch(other, 1)).toEqual([0]);
  const claim = {
    firstOffset: 0,
    lastOffset: 3,
    deliveryCount: 1,
    type: ACKNOWLEDGE_TYPE.renew,
    error: null,
  };
  p.window.reclaim(former, claim, now);
  expect(p.window.notHeld(former, [claim])).toEqual([{ firstOffset: 0, lastOffset: 2, isDecided: false }]);
});

test('the backoff doubles up to its maximum across failovers, and the last attempt ends as a dead letter', () => {
  const p = partition(unkeyed(1), { ...DEAD_LETTERS, 'share.retry.backoff.max.ms': '5000' });
  const holder = member();
  p.fetch(holder);
  for (const backoffMs of [1000, 2000, 4000, 5000]) {
    p.report(holder, 'release');
    p.flush();
    p.failOver();
    p.pass(backoffMs - 1);
    expect(p.fetch(holder)).toEqual([]);
    p.pass(1);
    expect(p.fetch(holder)).toEqual([0]);
  }
  p.report(holder, 'release');
  expect(p.dead()).toEqual([]);
  p.flush();
  p.failOver();
  expect(p.dead()).toEqual([0]);
});

describe.each([
  ['returned unprocessed', (p: Partition, holder: Holder) => p.report(holder, 'unprocessed')],
  [
    'omitted from a report',
    (p: Partition, holder: Holder) => p.window.giveBackAll(holder, [{ firstOffset: 1, lastOffset: 1 }]),
  ],
  ['held by a session that closes', (p: Partition, holder: Holder) => p.window.giveBackAll(holder)],
])('a record that is %s', (_, giveBack) => {
  test.each(['stored', 'in flight'])('is not delivered while its lease is %s', (lease) => {
    const p = partition(unkeyed(1));
    const first = { ...member(), leaseId: 'first' };
    p.fetch(first);
    p.pass(STORE_LEASE_AFTER_MS);
    const { upTo } = p.window.changes(10);
    p.flush(10, lease === 'stored');
    giveBack(p, first);
    expect(p.fetch(member())).toEqual([]);
    p.window.onDurable(upTo);
    expect(p.fetch(member())).toEqual([]);
    p.flush();
    expect(p.stored.ranges.filter(({ holder, deliveryCount }) => holder || deliveryCount > 0)).toEqual([]);
    expect(p.fetch(member())).toEqual([0]);
  });

  test('needs no write if its lease was too short to be stored', () => {
    const p = partition(unkeyed(1));
    const first = { ...member(), leaseId: 'first' };
    p.fetch(first);
    giveBack(p, first);
    expect(p.fetch(member())).toEqual([0]);
  });
});

test('jitter spreads the records that were released together', () => {
  const p = partition(unkeyed(3), { 'share.retry.backoff.jitter': '1' });
  const holder = member();
  p.fetch(holder);
  p.report(holder, 'release');
  p.flush();
  expect(p.stored.ranges.map(({ retryAtMs }) => retryAtMs)).toEqual([1001, 1101, 1201]);
});

test('a burst for one key that is far longer than the window does not hold back other keys', () => {
  const p = partition([...new Array(50_000).fill(1), 2, 1, 3]);
  expect(p.fetch(member())).toEqual([0, 50_000, 50_002]);
});

test('a full window reads no new records, but still retries', () => {
  const p = partition(unkeyed(500));
  const holder = member();
  expect(p.fetch(holder)).toHaveLength(100);
  p.report(holder, 'release');
  p.flush();
  expect(p.fetch(holder)).toEqual([]);
  p.pass(1000);
  expect(p.fetch(holder).at(-1)).toBe(99);
});

test.each([1, 2, 5])('with %i attempts, only the records that crash their consumer end dead', (limit) => {
  const p = partition(unkeyed(60), { ...DEAD_LETTERS, 'share.delivery.count.limit': `${limit}` });
  const poison = [3, 17, 41];
  const holder = member();
  for (let round = 0; round < 200; round++) {
    const held = [...p.fetch(holder, 10), ...p.fetch(holder, 10)];
    if (held.some((offset) => poison.includes(offset))) p.window.disconnect(holder, holder.heldRecords);
    else p.report(holder, 'accept');
    p.flush();
  }
  expect(p.dead()).toEqual(poison);
  expect(p.window.ranges.items).toHaveLength(poison.length);
});

describe('a consumer that fails its whole poll', () => {
  const NO_BACKOFF = { 'share.retry.backoff.ms': '0' };

  /** Returns the sizes of the deliveries that contain the first record, if every attempt fails. */
  function sizesOf(holder: Holder, limit: number): number[] {
    const p = partition(unkeyed(100), { ...NO_BACKOFF, 'share.delivery.count.limit': `${limit}` });
    const sizes: number[] = [];
    for (let held = p.fetch(holder); held.length > 0; held = p.fetch(holder)) {
      if (held.includes(0)) sizes.push(held.length);
      p.report(holder, 'release');
      p.flush();
    }
    return sizes;
  }

  test.each([
    [1, [100]],
    [2, [100, 1]],
    [3, [100, 100, 1]],
    [5, [100, 100, 100, 50, 1]],
    [10, [100, 100, 100, 100, 100, 50, 25, 13, 7, 1]],
  ])('gets ever fewer records in its %i attempts', (limit, sizes) => {
    expect(sizesOf(member(), limit)).toEqual(sizes);
  });

  test('is not a queue worker, whose deliveries keep their size', () => {
    expect(sizesOf({ ...member(), leaseId: 'worker' }, 5)).toEqual([100, 100, 100, 100, 100]);
  });

  test('gives up only the bad records, in any history', async () => {
    const step = fc.record({
      kind: fc.constantFrom('poll', 'poll', 'poll', 'poll', 'flush', 'flush', 'wait', 'failover', 'close'),
      who: fc.nat(2),
      count: fc.constantFrom(1, 3, 10, 500),
    });
    const setting = fc.record({
      limit: fc.integer({ min: 2, max: 7 }),
      backoffMs: fc.constantFrom(0, 1000),
      isOrdered: fc.boolean(),
      bad: fc.uniqueArray(fc.nat(39), { minLength: 1, maxLength: 4 }),
      // The consumer either releases its poll, or stops at the bad record and closes.
      failure: fc.constantFrom('release', 'close'),
    });
    await fc.assert(
      fc.property(setting, fc.array(step, { maxLength: 80, size: 'max' }), (given, history) => {
        const keys = unkeyed(40).map((key, offset) => (given.isOrdered ? offset % 9 : key));
        const p = partition(keys, {
          ...DEAD_LETTERS,
          'share.delivery.count.limit': `${given.limit}`,
          'share.retry.backoff.ms': `${given.backoffMs}`,
          'share.retry.backoff.jitter': '0.2',
          // No history is long enough for a lock to expire.
          'share.record.lock.duration.ms': '3600000',
          // A dead letter blocks its key until it is moved, which this model does not do.
          ...(given.isOrdered && { 'errors.deadletterqueue.topic.name': '' }),
        });
        const holders = [member(), member(), member()];
        const polled = new Map<Holder, number[]>();
        const stored = new Set<number>();
        const apply = ({ kind, who, count }: (typeof history)[number]) => {
          const holder = holders[who] as Holder;
          const held = polled.get(holder) ?? [];
          if (kind === 'flush') p.flush();
          else if (kind === 'wait') p.pass(count * 50);
          else if (kind === 'failover') {
            p.failOver();
            polled.clear();
          } else {
            if (held.every((offset) => !given.bad.includes(offset))) {
              for (const offset of held) stored.add(offset);
              p.report(holder, 'accept');
            } else if (given.failure === 'close' || kind === 'close')
              p.window.disconnect(holder, holder.heldRecords, 'closed');
            else p.report(holder, 'release');
            polled.set(holder, kind === 'poll' ? p.fetch(holder, count) : []);
          }
        };
        history.forEach(apply);
        const isOver = () =>
          keys.every((_, offset) => isFinished(p.stored, offset) || p.dead().includes(offset));
        for (let round = 0; round < 500 && !isOver(); round++)
          for (const kind of ['poll', 'flush', 'wait'] as const) apply({ kind, who: round % 3, count: 500 });
        const bad = given.bad.toSorted((a, b) => a - b);
        expect([...keys.keys()].filter((offset) => !stored.has(offset))).toEqual(bad);
        expect(isOver()).toBe(true);
        expect(p.dead()).toEqual(given.isOrdered ? [] : bad);
      }),
      { numRuns: 200 },
    );
  });
});

test('any history keeps locks exclusive, keys in order and finished records finished, and loses nothing', async () => {
  const outcomes = ['accept', 'release', 'reject', 'renew', 'unprocessed'] as const;
  const step = fc.record({
    kind: fc.constantFrom(
      ...outcomes,
      'fetch',
      'fetch',
      'fetch',
      'flush',
      'flush',
      'unconfirmed',
      'failover',
      'crash',
      'wait',
    ),
    who: fc.nat(2),
    from: fc.nat(15),
    count: fc.integer({ min: 1, max: 12 }),
  });
  const log = fc.array(fc.constantFrom(0, 0, 0, 1, 2, NO_KEY, NO_KEY, MARKER), {
    maxLength: 50,
    size: 'max',
  });
  const steps = fc.array(step, { maxLength: 80, size: 'max' });
  await fc.assert(
    fc.property(log, steps, fc.boolean(), (keyed, history, isOrdered) => {
      const keys = isOrdered ? keyed : keyed.map((key) => Math.min(key, NO_KEY));
      const p = partition(
        keys,
        { 'share.delivery.count.limit': '1000', 'share.retry.backoff.type': 'fixed' },
        15,
      );
      const holders = [member(), member(), member()];
      const locks = new Map<number, Holder>();
      const ended = new Set<number>();
      const apply = ({ kind, who, from, count }: (typeof history)[number]) => {
        const holder = holders[who] as Holder;
        const own = [...locks.keys()].filter((offset) => locks.get(offset) === holder);
        if (kind === 'fetch')
          for (const offset of p.fetch(holder, count)) {
            const key = keys[offset] as number;
            const overtakes =
              key >= 0 && keys.some((k, i) => i < offset && k === key && !isFinished(p.stored, i));
            if (overtakes || key === MARKER || locks.has(offset) || isFinished(p.stored, offset))
              throw new Error(`offset ${offset} must not be delivered`);
            locks.set(offset, holder);
          }
        else if (kind === 'flush' || kind === 'unconfirmed') p.flush(count, kind === 'flush');
        else if (kind === 'failover' || kind === 'wait') {
          if (kind === 'wait') p.pass(30_000);
          else p.failOver();
          locks.clear();
        } else if (kind === 'crash') {
          p.window.disconnect(holder, own.length);
          for (const offset of own) locks.delete(offset);
        } else {
          p.report(holder, kind, from, from + count);
          for (const offset of own.filter((each) => each >= from && each <= from + count)) {
            if (kind !== 'renew') locks.delete(offset);
            if (kind === 'accept' || kind === 'reject') ended.add(offset);
          }
        }
        expect(p.window.lockedRecords).toBe(locks.size);
      };
      history.forEach(apply);
      for (let round = 0; round < 60 && p.stored.startOffset < keys.length; round++)
        for (const kind of ['wait', 'fetch', 'accept', 'flush'] as const)
          apply({ kind, who: 0, from: 0, count: 100 });
      expect(p.stored.startOffset).toBe(keys.length);
      expect(ended.size).toBe(keys.filter((key) => key !== MARKER).length);
    }),
    { numRuns: 200 },
  );
});
