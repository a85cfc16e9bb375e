/** Counts the states that an append or a retention pass visits on a node with many producers. */

import { afterEach, expect, test, vi } from 'vitest';
import { silentLogger } from '../../../../src/core/client/cluster/rpc.ts';
import { silentMeter } from '../../../../src/core/platform/metrics/silent-meter.ts';
import { StoredDates } from '../../../../src/core/platform/time/stored-dates.ts';
import { END_USER_IDS_START } from '../../../../src/core/protocol/records/producer-id-ranges.ts';
import type { RecordBatchHeader } from '../../../../src/core/protocol/records/record-batch.ts';
import { DEFAULT_LOG_LIMITS, type LogLimits } from '../../../../src/core/storage/log/log-config.ts';
import { ProducerLimiter } from '../../../../src/core/storage/log/producers/producer-limits.ts';
import { ProducerStates } from '../../../../src/core/storage/log/producers/producer-states.ts';
import { ProducerTable } from '../../../../src/core/storage/log/producers/producer-table.ts';

const NOW = 1_800_000_000_000;
const WINDOW_MS = DEFAULT_LOG_LIMITS.producerRetryWindowMs;
const NO_BYTES = new Uint8Array(0);

afterEach(() => vi.restoreAllMocks());

function start(limits: Partial<LogLimits>, logCount = 1) {
  const clock = { nowMs: 0, monotonicMs: () => clock.nowMs, wallMs: () => NOW + clock.nowMs };
  const limiter: ProducerLimiter = new ProducerLimiter({
    limits: { ...DEFAULT_LOG_LIMITS, ...limits },
    clock,
    logger: silentLogger,
    meter: silentMeter,
    tables: (kind) => logs.map((log) => log.table(kind)),
  });
  const logs = Array.from({ length: logCount }, () => new ProducerStates(limiter));
  /** Returns the message of the rejection, if there is one. */
  function write(producerId: number, endUser?: string): string | undefined {
    const log = logs[producerId % logCount] as ProducerStates;
    const rejection = log.rejectionOf(producerId, endUser);
    const header = {
      producerId,
      producerEpoch: 0,
      baseSequence: 0,
      baseOffset: 0,
      lastOffsetDelta: 0,
      attributes: 0,
      maxTimestamp: clock.wallMs(),
    };
    if (!rejection) log.update(header as RecordBatchHeader, NO_BYTES, clock.wallMs());
    return rejection?.message;
  }
  /** Returns the number of producers that were accepted. */
  function writeMany(count: number, idOf: (at: number) => number, isEndUser = false): number {
    let accepted = 0;
    for (let at = 0; at < count; at++) if (!write(idOf(at), isEndUser ? `${at}` : undefined)) accepted++;
    return accepted;
  }
  return { clock, logs, write, writeMany, size: () => logs.reduce((sum, { size }) => sum + size, 0) };
}

test('a retention pass neither copies the states nor looks up their plausible dates', () => {
  const { clock, logs, write, writeMany, size } = start({});
  write(1000);
  clock.nowMs++;
  writeMany(1000, (at) => at);
  const dateOf = new StoredDates(clock).at(NOW + 1);
  dateOf({}, NOW + 2);
  const [copies, lookups] = [
    vi.spyOn(ProducerTable.prototype, 'entries'),
    vi.spyOn(WeakMap.prototype, 'get'),
  ];
  logs[0]?.expire(NOW + 1, dateOf);
  expect([copies.mock.calls.length, lookups.mock.calls.length, size()]).toEqual([0, 0, 1000]);
});

test('a retention pass visits no state while none can be due', () => {
  const { clock, logs, writeMany } = start({});
  writeMany(1000, (at) => at);
  const dateOf = vi.fn(new StoredDates(clock).at(NOW));
  logs[0]?.expire(NOW, dateOf);
  expect(dateOf.mock.calls.length).toBeLessThanOrEqual(2);
});

test('a date in the future still counts from its first sight once the clock has passed it', () => {
  const { clock, logs, write, size } = start({});
  const dates = new StoredDates(clock);
  write(0);
  logs[0]?.expire(0, dates.at(NOW - 5000));
  clock.nowMs += 6000;
  logs[0]?.expire(NOW - 4000, dates.at(NOW + 1000));
  expect(size()).toBe(0);
});

test.each([
  ['a full pool', (at: number) => END_USER_IDS_START + at * 2 ** 40, /no room/, 0],
  ['a user that has used its share', (at: number) => END_USER_IDS_START + at, /the user has used/, 2],
])('%s of key-scoped writers is not scanned for every rejection', (_, idOf, reason, scansMax) => {
  const { clock, write, writeMany } = start({ endUsersProducersMax: 1000 });
  writeMany(1000, idOf);
  const scans = vi.spyOn(ProducerTable.prototype, 'liveIdsSince');
  for (; clock.nowMs <= 120_000; clock.nowMs += 1000) expect(write(idOf(1000))).toMatch(reason);
  expect(scans.mock.calls.length).toBeLessThanOrEqual(scansMax);
  clock.nowMs = WINDOW_MS + 1000;
  expect(write(idOf(1000))).toBeUndefined();
});

test.each([2, 20])(
  'an end user evicts few of the idle states of %i logs, and is not rejected',
  (logCount) => {
    const { clock, write, writeMany, size } = start({ producerStatesMax: 200_000 }, logCount);
    writeMany(200_000, (at) => at);
    clock.nowMs += WINDOW_MS + 1000;
    expect([write(200_000, 'ada'), size()]).toEqual([undefined, 180_001]);
    // One request can write to many partitions. Only one that is at its own limit requires another trim.
    for (let at = 1; at < 100; at++) expect(write(200_000 + at, 'ada')).toBeUndefined();
    expect(size()).toBe(logCount === 2 ? 160_100 : 180_100);
    expect(writeMany(2000, (at) => 300_000 + at, true)).toBe(2000);
  },
);

test('end users get next to none of the room of services that idle states had', () => {
  const { clock, writeMany } = start({ producerStatesMax: 200_000 }, 20);
  writeMany(50_000, (at) => at);
  clock.nowMs += WINDOW_MS + 1000;
  writeMany(150_000, (at) => 50_000 + at);
  expect(writeMany(2000, (at) => 200_000 + at, true)).toBeLessThanOrEqual(500);
});
