/** Runs random calls, deliveries and failovers on the tables of three queues. `FUZZ_SEEDS=1000` runs it for longer. */

import { isDeepStrictEqual } from 'node:util';
import { expect, test } from 'vitest';
import { Prng } from '../../../../chaos/sim/prng.ts';
import type { ClaimTable } from '../../../../src/queues/jobs/claims/claim-table.ts';
import type { JobChangeResults } from '../../../../src/queues/protocol/job-calls.ts';
import { ClaimWorld, stateOf } from './claim-world.ts';
import { QUEUES, randomCall } from './random-calls.ts';

const SEEDS = Array.from({ length: Number(process.env.FUZZ_SEEDS ?? 6) }, (_, at) => at + 1);
const STEPS = 150;
const HOUR_MS = 3_600_000;
const allow = () => {};

/** `toEqual` alone would take most of the time. */
function expectSame(actual: unknown, expected: unknown, message: string): void {
  if (!isDeepStrictEqual(actual, expected)) expect(actual, message).toEqual(expected);
}

function worldsOf(): ClaimWorld[] {
  const time = { nowMs: 1_800_000_000_000 };
  return QUEUES.map((queue) => new ClaimWorld(queue, time));
}

/** Carries a page of messages. Without `isConfirmed`, the courier dies before the sender learns of that. */
function carry(from: ClaimWorld, to: ClaimWorld, isConfirmed: boolean): void {
  const [page = ''] = from.run(['outbox', { to: to.queue, delivered: 0 }]);
  const { messages }: JobChangeResults['outbox'] = JSON.parse(page);
  if (messages.length === 0) return;
  const deliver = () => to.run(['deliver', { from: from.queue, messages }]);
  expect(deliver()[0], 'a receiver accepts every message').toMatch(/^\[/);
  const once = stateOf(to.table);
  deliver();
  expectSame(stateOf(to.table), once, 'a message takes effect once');
  if (isConfirmed) from.run(['outbox', { to: to.queue, delivered: messages.at(-1)?.[0] ?? 0 }]);
}

/** The counters may advance in memory alone, so they are equal only after a write. */
function expectStored(world: ClaimWorld, hasWritten: boolean): ClaimTable {
  const [live, loaded] = [world.table, world.load()];
  expectSame(stateOf(loaded), stateOf(live), 'a reloaded table is equal');
  expect(loaded.store.takeRecords(), 'no record belongs to a removed job').toEqual([]);
  if (hasWritten) expect(loaded.store.counters).toEqual(live.store.counters);
  for (const to of QUEUES) {
    // A new owner also offers the messages that were delivered recently.
    const { messages } = live.store.outbox.next(to, 0);
    const stored = loaded.store.outbox.next(to, (messages[0]?.[0] ?? 1) - 1).messages;
    if (messages.length > 0) expectSame(stored, JSON.parse(JSON.stringify(messages)), 'messages are stored');
  }
  return loaded;
}

function runBatch(random: Prng, world: ClaimWorld, sequence: number): void {
  const calls = Array.from({ length: random.pick([1, 1, 3, 8]) }, () => randomCall(random, world));
  const batch = world.batchOf(calls, random.pick(['first', 'second']), sequence);
  world.isFull = random.chance(0.05);
  const results = world.table.change(batch, allow);
  world.isFull = false;
  const hasWritten = world.flush() > 0;
  const loaded = expectStored(world, hasWritten);
  // A repeated claim shows its job as it is now.
  const isClaim = (at: number) => results[at]?.startsWith('{"job"');
  for (const table of hasWritten ? [world.table, loaded] : [world.table]) {
    const repeated = table.change(batch, allow);
    expect(repeated.map((each, at) => (isClaim(at) ? results[at] : each))).toEqual(results);
    expect(table.change({ ...batch, sequence: sequence - 1 }, allow)).toEqual([]);
    expect(table.store.takeRecords(), 'a repeated batch has no effect').toEqual([]);
  }
}

function play(random: Prng, worlds: ClaimWorld[], steps: number): void {
  for (let step = 1; step <= steps; step++) {
    const [world, other] = random.shuffle(worlds) as [ClaimWorld, ClaimWorld];
    world.time.nowMs += random.pick([0, 1, 1, 60, 60, 3_000, 70_000]);
    world.isPaused = random.chance(0.1);
    runBatch(random, world, step);
    if (random.chance(0.3)) {
      carry(world, other, random.chance(0.7));
      expectStored(other, false);
    }
    if (random.chance(0.1)) {
      world.table.sweep();
      expectStored(world, world.flush() > 0);
    }
    if (random.chance(0.05)) {
      const follower = world.load(world.history);
      expectSame(stateOf(follower), stateOf(world.table), 'a follower is equal');
      world.table = random.chance(0.5) ? follower : world.load();
    }
  }
}

function removeEverything(worlds: ClaimWorld[]): void {
  for (let pass = 0; pass < 5; pass++)
    for (const world of worlds) {
      world.isPaused = true;
      world.run(['clean', { list: 'waiting-children', untilMs: 2 ** 53, limit: 1_000 }]);
      world.run(['obliterate', { withRunning: true, limit: 1_000 }]);
      for (const other of worlds)
        while (world.table.store.outbox.receivers(false).includes(other.queue)) carry(world, other, true);
      world.time.nowMs += HOUR_MS;
      world.table.sweep();
      world.flush();
    }
}

test.each(SEEDS)('seed %i: a reloaded table is equal, a retry has no effect, and nothing leaks', (seed) => {
  const worlds = worldsOf();
  play(new Prng(`${seed}`), worlds, STEPS);
  removeEverything(worlds);
  for (const world of worlds) {
    const left = [...world.log.keys()].filter((key) => !/^odradek\.claims\.(counters|received):/.test(key));
    expect(left).toEqual([]);
    expect(world.table.store.rows.bytes).toBe(0);
  }
});

test.each(SEEDS.slice(0, SEEDS.length / 2))('seed %i: foreign records do not break a table', (seed) => {
  const random = new Prng(`foreign ${seed}`);
  const worlds = worldsOf();
  play(random, worlds, 60);
  for (const world of worlds) {
    const records = [...world.log];
    for (const [key, record] of records) {
      const text = Buffer.from(record.value ?? []).toString();
      const wrong = [
        text.slice(0, random.between(0, text.length)),
        text.replace(/\d+/, random.pick(['-1', '0.5', '1e999', 'null', '"x"'])),
        Buffer.from(random.pick(records)[1].value ?? []).toString(),
        random.pick(['null', '[]', '{}', '[1,[null,7]]', '"text"']),
      ];
      const value = Buffer.from(random.pick(wrong));
      if (random.chance(0.3)) world.log.set(random.pick([key, `${key}0`, `${key} x`]), { ...record, value });
      else if (random.chance(0.1)) world.log.delete(key);
    }
    world.table = world.load();
    for (let step = 0; step < 50; step++) {
      world.time.nowMs += 60;
      expect(world.table.change(world.batchOf([randomCall(random, world)]), allow)).toHaveLength(1);
      world.table.sweep();
      world.flush();
    }
    world.table = world.load();
    world.run(['add', { jobs: [{ id: 'new', name: 'name', value: '1', addedAt: 0 }] }]);
    expect(world.load().query('state', { id: 'new' })).toBe('waiting');
  }
});
