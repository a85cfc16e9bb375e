/** Draws calls on a few ids, so that they meet. Some are invalid. */

import type { Prng } from '../../../../chaos/sim/prng.ts';
import type { JobChange } from '../../../../src/queues/protocol/job-calls.ts';
import type { ClaimWorld } from './claim-world.ts';

export const QUEUES = ['a', 'b', 'c'];
const IDS = ['1', '2', 'x', 'y', 'z z', 'ä:😀'];
const TEXTS = ['1', 'null', '"ä"', '{"result":{"progress":[1]}}', '12345678901234567890'];
const WRONG = [null, -1, 0.5, '', 'odradek.x', '\ud800', '{', [], {}, true];

export function randomCall(random: Prng, { queue, table, time }: ClaimWorld): [string, unknown] {
  const maybe = <T>(value: T, chance = 0.3) => (random.chance(chance) ? value : undefined);
  const flag = () => random.chance(0.5);
  const few = () => random.between(0, 3);
  const text = () => random.pick(TEXTS);
  const ms = () => random.pick([0, 50, 2_000]);
  const some = <T>(draw: () => T) => Array.from({ length: random.between(1, 3) }, draw);
  const id = random.pick(IDS);
  const running = random.pick([...table.store.lists.running.walk(), { id, lock: '0' }]);
  const held = { id: running.id, lock: maybe('other', 0.1) ?? running.lock ?? '0' };
  const claim = () => ({
    lock: random.pick(['0', 'one', 'two']),
    lockMs: random.pick([100, 30_000]),
    worker: maybe('worker'),
    rateLimit: maybe({ jobs: 2, intervalMs: 100 }, 0.1),
    advancesSchedule: flag(),
  });
  const ending = () => ({
    ...held,
    error: maybe('error'),
    headers: maybe([['h', text()]]),
    next: maybe(claim()),
  });
  const onFailure = () => maybe(random.pick(['fail', 'continue', 'ignore', 'remove']), 0.7);
  const job = () => ({
    id: maybe(random.pick(IDS), 0.7),
    name: 'name',
    value: text(),
    headers: maybe([['h', 'v']]),
    options: maybe({ attempts: 2 }),
    addedAt: time.nowMs,
    delayMs: maybe(ms()),
    priority: maybe(few()),
    isLifo: maybe(flag()),
    deduplication: maybe({
      id: random.pick(['d', 'e']),
      ms: maybe(ms()),
      extends: flag(),
      replaces: flag(),
      reschedules: flag(),
      keepsLast: flag(),
    }),
    parent: maybe({ queue: random.pick(QUEUES), id: random.pick(IDS), onFailure: onFailure() }, 0.2),
  });
  const flow = () => {
    const children = some(() => ({
      ...job(),
      id: random.pick(IDS),
      queue: random.pick(QUEUES),
      route: 'parent',
      parent: { queue, id, onFailure: onFailure() },
    }));
    return [{ ...job(), id, children: children.length }, ...children];
  };
  const finished = () => random.pick(['completed', 'failed']);
  const schedule = random.pick(['s', 't']);
  const draws: Record<Exclude<JobChange, 'outbox'>, () => object> = {
    add: () => ({ jobs: flag() ? some(job) : flow(), isDryRun: maybe(true, 0.05) }),
    claim,
    permit: () => ({ rateLimit: { jobs: 3, intervalMs: 100 } }),
    renew: () => ({ locks: [[held.id, held.lock]], lockMs: ms() }),
    finish: () => ({
      ...ending(),
      state: finished(),
      result: maybe(text(), 0.8),
      isSerialized: maybe(true, 0.1),
      keep: maybe({ count: maybe(few(), 0.7), ageMs: maybe(ms()) }),
      metricsMinutes: maybe(3),
    }),
    release: () => ({ ...ending(), delayMs: maybe(ms()), isFirst: flag(), isCounted: flag() }),
    suspend: () => held,
    recoverStalled: () => ({ stallsMax: 1, intervalMs: 0 }),
    retry: () => ({ id, state: finished(), isFirst: flag(), resetsAttempts: flag(), resetsStarts: flag() }),
    retryAll: () => ({ state: maybe('delayed') ?? finished(), limit: few(), untilMs: time.nowMs }),
    promote: () => ({ id }),
    reschedule: () => ({ id, delayMs: ms() }),
    reprioritize: () => ({ id, priority: few(), isFirst: flag() }),
    update: () => ({ id, value: text() }),
    progress: () => ({ id, progress: text() }),
    log: () => ({ id, line: text(), keep: maybe(few()) }),
    trimLog: () => ({ id, keep: few() }),
    remove: () => ({ id, withChildren: flag() }),
    purge: () => ({ id }),
    removeIdleChildren: () => ({ id }),
    leaveParent: () => ({ id }),
    drain: () => ({ withDelayed: flag() }),
    clean: () => ({
      list: random.pick(['waiting', 'prioritized', 'delayed', 'waiting-children', 'running', finished()]),
      untilMs: time.nowMs - ms(),
      limit: few(),
    }),
    obliterate: () => ({ withRunning: flag(), limit: 100 }),
    endDeduplication: () => ({ id: 'd', jobId: maybe(id) }),
    setSchedule: () => ({
      id: schedule,
      everyMs: maybe(1_000, 0.7),
      nextAt: maybe(time.nowMs + ms()),
      job: job(),
    }),
    advanceSchedule: () => ({
      id: schedule,
      after: held.id,
      nextAt: time.nowMs + ms(),
      count: 2,
      job: job(),
    }),
    removeSchedule: () => ({ id: schedule }),
    configure: () => ({
      settings: some(() => [
        random.pick(['concurrency', 'rateJobs', 'rateIntervalMs', 'eventsMax']),
        random.pick([null, null, 3, 20, 'Infinity']),
      ]),
    }),
    throttle: () => ({ ms: ms() }),
    publish: () => ({ event: ['custom', null, 'field', text()], eventsMax: maybe(few()) }),
    trimEvents: () => ({ eventsMax: few() }),
    deliver: () => {
      const child = random.pick([`${random.pick(QUEUES)}:${id}`, 'no colon', 'b:', 'b:\ud800']);
      const message = { type: 'child', id: random.pick(IDS), child, change: 'added' };
      return { from: 'elsewhere', messages: [[time.nowMs, message]] };
    },
  };
  const names = Object.keys(draws) as (keyof typeof draws)[];
  const name = random.pick(
    flag() ? names : (['add', 'add', 'claim', 'claim', 'finish', 'finish', 'log'] as const),
  );
  const args = draws[name]();
  if (!random.chance(0.05)) return [name, args];
  return flag()
    ? [name, { ...args, [random.pick(Object.keys(args))]: random.pick(WRONG) }]
    : [random.pick([name, 'constructor', 'job']), random.pick(WRONG)];
}
