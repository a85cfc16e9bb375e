/** The cores of fairness against a model that keeps a state for every offset. */

import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { parseShareConfig } from '../../../src/core/cluster/metadata/group-config.ts';
import { hasValidBits } from '../../../src/queues/metadata/packed-ranges.ts';
import {
  advance,
  areAscending,
  finishedRange,
  isFinished,
  lagOf,
  type OffsetRange,
  type ShareProgress,
  within,
} from '../../../src/queues/metadata/share-ranges.ts';
import { ACKNOWLEDGE_TYPE } from '../../../src/queues/protocol/messages/share-acknowledge.ts';
import { UNLIMITED } from '../../../src/queues/share/fairness/key-ledger.ts';
import { KeyTurns } from '../../../src/queues/share/fairness/key-turns.ts';
import { byOffset, NO_KEY, sizeOf } from '../../../src/queues/share/range-list.ts';
import { select } from '../../../src/queues/share/selection.ts';
import { ShareWindow } from '../../../src/queues/share/window.ts';

const MARKER = -9;
const times = <T>(length: number, of: (i: number) => T) => Array.from({ length }, (_, i) => of(i));
const offsetsOf = (range: OffsetRange) => times(sizeOf(range), (i) => range.firstOffset + i);
const only = (offset: number) => ({ firstOffset: offset, lastOffset: offset });
const now = { monotonicMs: 0, jobTimeMs: 1, delayMarginMs: 0 };
const config = parseShareConfig(
  new Map([
    ['share.retry.backoff.ms', '0'],
    ['share.delivery.count.limit', '9999'],
  ]),
);

class Partition {
  stored: ShareProgress = { startOffset: 0, ranges: [] };
  window!: ShareWindow;
  turns: KeyTurns | undefined;
  holder = { heldRecords: 0, suspicion: 0 };
  blockedKey: number | undefined;
  isOrdered = false;
  readonly keys: number[];

  constructor(keys: number[]) {
    this.keys = keys;
    this.failOver();
  }

  runAt(offset: number) {
    const key = this.keys[offset];
    if (key === undefined) return undefined;
    let lastOffset = offset;
    while (lastOffset % 50 < 49 && this.keys[lastOffset + 1] === key) lastOffset++;
    return { lastOffset, hasRecords: key !== MARKER, key: Math.max(key, NO_KEY), attempts: 0 };
  }

  take(_first: number, last: number) {
    return last;
  }

  failOver() {
    this.window = new ShareWindow({ ...this.stored, pending: [] }, config, { random: () => 0, onEvent() {} });
    this.setFair(true);
  }

  setFair(isFair: boolean) {
    this.window.forgetKeys();
    this.turns = isFair ? new KeyTurns(this.window.ranges) : undefined;
  }

  index(runs = Number.POSITIVE_INFINITY) {
    for (let i = 0; i < runs; i++) {
      const run = this.turns && this.runAt(this.turns.nextOffset());
      if (!run) return;
      this.turns?.index(run);
    }
  }

  offer(recordsMax: number) {
    const limits = {
      ...now,
      recordsMax,
      recordsWanted: recordsMax,
      windowRecordsMax: 1000,
      isOrdered: this.isOrdered,
      acceptsSuspect: true,
      deliveryCountLimit: Number.POSITIVE_INFINITY,
      isEmpty: true,
    };
    if (!this.turns) return select(this.window.ranges, this, limits);
    this.turns.lookUp(this);
    this.turns.preview(this, this.keys.length, limits);
    return this.turns.select(this, limits, (key) =>
      key === this.blockedKey ? { records: 0, untilMs: 0 } : UNLIMITED,
    );
  }

  fetch(count: number) {
    const { ranges } = this.offer(count);
    for (const range of ranges) this.turns?.rotation.charge(range.key, sizeOf(range));
    return this.window.acquire(ranges.sort(byOffset), this.holder, now).flatMap(offsetsOf);
  }

  report(type: keyof typeof ACKNOWLEDGE_TYPE, offset: number) {
    this.window.acknowledge(this.holder, { ...only(offset), type: ACKNOWLEDGE_TYPE[type], error: null }, now);
  }

  flush() {
    const { ranges, upTo } = this.window.changes(10_000);
    this.stored = advance(this.stored, { startOffset: 0, ranges }, this.turns !== undefined);
    this.window.onDurable(upTo);
  }

  /** Completes one fetch, and returns its keys. */
  work(count: number) {
    this.index();
    const offsets = this.fetch(count);
    for (const offset of offsets) this.report('accept', offset);
    this.flush();
    return offsets.map((offset) => this.keys[offset]);
  }
}

test.each([1, 7, 200])(
  'keys get equal shares of fetches of %i, however their records are laid out',
  (size) => {
    const p = new Partition([...times(3000, () => 0), ...times(10_000, (i) => (i % 10 === 0 ? 1 : 2))]);
    const served = times(1400 / size, () => p.work(size)).flat();
    for (const key of [0, 1, 2])
      expect(Math.abs(served.filter((each) => each === key).length - 1400 / 3)).toBeLessThan(2 + size / 8);
  },
);

test('a new key is served within two turns beside 5,000 others, and new keys starve no backlog', () => {
  const p = new Partition(times(20_000, (i) => i % 5000));
  p.work(10);
  for (let i = 0; i < 2; i++) {
    p.keys.push(9999);
    expect([...p.work(1), ...p.work(1)]).toContain(9999);
  }

  const q = new Partition(times(1000, () => 0));
  const served = times(200, (i) => {
    q.keys.push(2 * i + 1, 2 * i + 2);
    return q.work(1);
  }).flat();
  expect(served.slice(20)).toContain(0);
});

test('the state stays small when a key passes a backlog with which it alternates', () => {
  const p = new Partition(times(100_000, (i) => i % 2));
  p.blockedKey = 0;
  while (p.work(500).length > 0);
  expect(p.stored.ranges.length).toBeLessThan(30);
  p.failOver();
  p.index();
  expect([lagOf(p.stored, 0, 100_000), p.window.ranges.parked.size]).toEqual([50_000, 50_000]);
  expect(p.window.ranges.items).toEqual([]);
  expect(p.turns?.rotation.bytes).toBeLessThan(110_000);
});

test('packed progress means the same as unpacked progress', async () => {
  const change = fc.record({ at: fc.nat(60), more: fc.nat(3), isFailure: fc.boolean() });
  await fc.assert(
    fc.property(
      fc.constantFrom(0, 4070, 2 ** 40 + 1),
      fc.array(change, { maxLength: 80, size: 'max' }),
      (base, changes) => {
        let plain: ShareProgress = { startOffset: base, ranges: [] };
        let packed = plain;
        const meaning = (of: ShareProgress) =>
          times(66, (i) => base + i).map((at) =>
            [
              of.startOffset,
              isFinished(of, at),
              lagOf(of, at, at + 9),
              within(of.ranges, at, at + 1)[0]?.deliveryCount ?? 0,
            ].join(),
          );
        for (const [i, { at, more, isFailure }] of changes.entries()) {
          const range = finishedRange({ firstOffset: base + at, lastOffset: base + at + more });
          const ranges = [isFailure ? { ...range, state: 0, deliveryCount: i % 2 } : range];
          plain = advance(plain, { startOffset: 0, ranges });
          packed = advance(packed, { startOffset: 0, ranges }, true);
          expect(areAscending(packed.ranges) && packed.ranges.every(hasValidBits)).toBe(true);
        }
        expect(meaning(packed)).toEqual(meaning(plain));
      },
    ),
  );
});

test('any history delivers every record, none after it has finished, and ordered keys in order', async () => {
  const kinds = [
    'fetch',
    'fetch',
    'fetch',
    'accept',
    'accept',
    'release',
    'unprocessed',
    'flush',
    'flush',
    'offer',
    'index',
    'index',
    'failOver',
    'switch',
    'discard',
    'delete',
    'block',
  ] as const;
  const steps = fc.array(fc.tuple(fc.constantFrom(...kinds), fc.nat(80)), { maxLength: 80, size: 'max' });
  const log = fc.array(fc.constantFrom(0, 0, 0, 1, 2, 3, NO_KEY, MARKER), { minLength: 81, maxLength: 120 });
  await fc.assert(
    fc.property(log, fc.boolean(), steps, (keys, isOrdered, history) => {
      const p = new Partition(keys);
      p.isOrdered = isOrdered;
      const held = new Set<number>();
      const done = new Set<number>();
      let logStartOffset = 0;
      let attempt = 0;
      const fetch = (count: number) => {
        for (const offset of p.fetch(count)) {
          const key = keys[offset] as number;
          expect(held.has(offset) || done.has(offset) || key === MARKER).toBe(false);
          if (isOrdered && key >= 0)
            expect(keys.findIndex((each, at) => each === key && !isFinished(p.stored, at))).toBe(offset);
          held.add(offset);
        }
      };
      const report = (type: keyof typeof ACKNOWLEDGE_TYPE, count: number) => {
        for (const offset of [...held].slice(-count)) {
          p.report(type, offset);
          held.delete(offset);
          if (type === 'accept') done.add(offset);
        }
      };
      for (const [kind, n] of history) {
        if (kind === 'fetch') fetch(n > 70 ? 200 : 1 + (n % 40));
        else if (kind === 'offer' || kind === 'index') p[kind](n);
        else if (kind === 'flush') p.flush();
        else if (kind === 'switch') p.setFair(n % 2 === 0);
        else if (kind === 'block') p.blockedKey = n % 4;
        else if (kind === 'delete') {
          logStartOffset = Math.max(logStartOffset, n >> 2);
          p.window.dropBefore(n >> 2);
        } else if (kind === 'discard')
          for (const offset of p.window.discard(only(n)).flatMap(offsetsOf)) done.add(offset);
        else if (kind === 'failOver') {
          attempt += 100;
          p.failOver();
          for (const offset of done) if (!isFinished(p.stored, offset)) done.delete(offset);
          for (const offset of held)
            p.window.reclaim(p.holder, { ...only(offset), deliveryCount: attempt }, now);
          expect(p.window.lockedRecords).toBe(held.size);
        } else report(kind, n);
      }
      p.blockedKey = undefined;
      p.index();
      for (let i = 0; i <= keys.length && p.stored.startOffset < keys.length; i++) {
        fetch(50);
        report('accept', 0);
        p.flush();
      }
      expect(p.stored).toEqual({ startOffset: keys.length, ranges: [] });
      expect(keys.findIndex((key, at) => key !== MARKER && at >= logStartOffset && !done.has(at))).toBe(-1);
    }),
    { numRuns: 150 },
  );
});

test.each([false, true])(
  'a new leader serves a new key before it has read the backlog, unless ordered is true (%s)',
  (isOrdered) => {
    const p = new Partition([...times(60_000, (i) => Math.floor(i / 100)), 9999]);
    p.isOrdered = isOrdered;
    p.offer(1);
    p.index(20);
    expect(p.fetch(2).includes(60_000)).toBe(!isOrdered);
    p.index();
    expect(p.window.ranges.parked.size + p.window.lockedRecords).toBe(60_001);
  },
);
