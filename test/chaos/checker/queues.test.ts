import { describe, expect, test } from 'vitest';
import { checkQueueHistory } from '../../../chaos/checker/queues/checker.ts';
import type {
  Acknowledge,
  Add,
  Deliver,
  Handler,
  QueueAnomaly,
  QueueEvent,
  QueueHistory,
  Withdraw,
} from '../../../chaos/checker/queues/history.ts';

const SETTINGS = {
  isAlwaysReachable: true,
  lockMs: 100,
  attempts: 2,
  backoffMsMin: 50,
  isOrdered: true,
  tickMs: 1000,
};
const OFFSETS = { a: 0, b: 1, c: 2 };
type Job = keyof typeof OFFSETS;

const atLeader = (job: Job) => ({
  partition: 'q-0',
  offset: OFFSETS[job],
  member: 'm',
  node: 1,
  leaderEpoch: 0,
  monotonicMs: 0,
});
const add = (job: Job, fields?: Partial<Add>): Add => ({ type: 'add', job, outcome: 'ok', ...fields });
const withdraw = (job: Job, outcome: Withdraw['outcome']): Withdraw => ({ type: 'withdraw', job, outcome });
const deliver = (job: Job, fields?: Partial<Deliver>): Deliver => ({
  type: 'deliver',
  job,
  key: null,
  deliveryCount: 1,
  priorAttempts: 0,
  latestWallMs: 0,
  ...atLeader(job),
  ...fields,
});
const acknowledge = (job: Job, kind: Acknowledge['kind'], fields?: Partial<Acknowledge>): Acknowledge => ({
  type: 'acknowledge',
  kind,
  wallMs: 0,
  isConfirmed: true,
  ...atLeader(job),
  ...fields,
});
const succeed = (job: Job): QueueEvent => ({ type: 'succeed', job });
const complete = (job: Job): QueueEvent => ({ type: 'complete', job });
const dead = (job: Job): QueueEvent => ({ type: 'dead', job });
const disconnect = (member: string, node: number): QueueEvent => ({ type: 'disconnect', member, node });

const handler = (type: 'start' | 'stop', worker: string): QueueEvent => ({
  type,
  job: 'a',
  worker,
  trueMs: 0,
});
const absence = (type: 'exit' | 'pause', worker: string, trueMs = 0): QueueEvent => ({
  type,
  worker,
  trueMs,
});
/** Two runs of a job, with events in between. */
const rerun = (...between: QueueEvent[]) => [
  add('a'),
  handler('start', 'w1'),
  between,
  handler('start', 'w2'),
  run('a'),
];

/** A successful attempt whose confirmation has not reached the worker yet. */
function run(job: Job, fields?: Partial<Deliver>): QueueEvent[] {
  const delivery = deliver(job, fields);
  return [delivery, succeed(job), acknowledge(job, 'accept', { ...delivery, type: 'acknowledge' })];
}
const tick = (job: Job, dueMs: number, enteredMs = dueMs) =>
  run(job, { tick: { dueMs, enteredMs }, latestWallMs: enteredMs });

const held = [add('a'), deliver('a')];
const released = [...held, acknowledge('a', 'release')];
const rejected = [...held, acknowledge('a', 'reject')];
const keyed = { key: 'k' };
const child = { parent: 'a', outcome: 'unknown' } as const;

type Cases = Record<string, (QueueEvent | QueueEvent[])[]>;

const rulesOf = (events: Cases[string], settings?: Partial<QueueHistory>) =>
  checkQueueHistory({ ...SETTINGS, ...settings, events: events.flat() }).map(({ rule }) => rule);

const VIOLATIONS: Record<Exclude<QueueAnomaly['rule'], 'key concurrency'>, Cases> = {
  'ran twice': {
    'while its worker lives': rerun(),
    'after another worker exited': rerun(absence('exit', 'w2')),
    'during a pause of its worker': rerun(absence('pause', 'w1', 5_000)),
  },
  'job lost': {
    'never delivered': [add('a')],
    'an unconfirmed add that was delivered': [add('a', { outcome: 'unknown' }), deliver('a')],
    'accepted without a successful handler': [held, acknowledge('a', 'accept')],
    'processed but never accepted': [held, succeed('a')],
    'rejected without a dead letter': [rejected],
    'a cancellation that came too late': [add('a'), withdraw('a', 'failed')],
    'a duplicate of nothing': [add('a', { outcome: 'duplicate', sharedId: 'x' })],
    'a transaction without its result': [held, add('b', child), acknowledge('a', 'accept')],
  },
  'delivered after acknowledgement': {
    'by the next leader': [add('a'), run('a'), complete('a'), run('a', { leaderEpoch: 1 })],
    'by a deposed leader': [add('a'), run('a', { leaderEpoch: 1 }), complete('a'), run('a')],
    'after its dead letter': [rejected, dead('a'), run('a')],
    'after the result of its transaction': [add('a'), run('a'), add('b', child), run('b'), run('a')],
  },
  'two locks': {
    'just before the expiry': [held, run('a', { member: 'n', monotonicMs: 99 })],
    'after a renewal': [held, acknowledge('a', 'renew', { monotonicMs: 60 }), run('a', { monotonicMs: 159 })],
    'released by another member': [held, acknowledge('a', 'unprocessed', { member: 'n' }), run('a')],
    'after other sessions ended': [held, disconnect('n', 1), disconnect('m', 2), run('a')],
  },
  'delivered early': {
    'a delay': [add('a', { dueMs: 10 }), run('a', { latestWallMs: 9 })],
    'a tick': [tick('a', 1000, 999)],
    'a backoff across a failover': [released, run('a', { latestWallMs: 49, leaderEpoch: 1 })],
  },
  'key order': {
    'two jobs in flight': [
      add('a'),
      add('b'),
      deliver('a', keyed),
      run('b', keyed),
      succeed('a'),
      acknowledge('a', 'accept'),
    ],
    'a retry after the next job': [add('a'), add('b'), run('a', keyed), run('b', keyed), run('a', keyed)],
    'offsets against the order of adds': [
      add('b'),
      add('a', { after: 'b' }),
      run('a', keyed),
      run('b', keyed),
    ],
    'one key in two partitions': [
      add('a'),
      add('b'),
      run('a', keyed),
      run('b', { ...keyed, partition: 'q-1' }),
    ],
  },
  'enqueued twice': {
    'a delayed job': [add('a'), run('a'), run('a', { offset: 7 })],
    'a long backoff that leaves the original': [
      add('a'),
      run('a', { offset: 7, priorAttempts: 1 }),
      run('a'),
    ],
  },
  'finished twice': {
    'two confirmations': [add('a'), run('a'), run('a'), complete('a'), complete('a')],
    'two dead letters': [rejected, dead('a'), dead('a')],
    'confirmed and dead': [rejected, complete('a'), dead('a')],
    'two transactions': [held, add('b', child), add('c', child), run('b'), run('c')],
  },
  'withdrawn job delivered': {
    cancelled: [add('a'), withdraw('a', 'ok'), run('a')],
    aborted: [add('a', { outcome: 'failed' }), run('a')],
    'never added': [run('a')],
  },
  'not deduplicated': {
    'two jobs with one id': [add('a', { sharedId: 'x' }), add('b', { sharedId: 'x' }), run('a'), run('b')],
  },
  'dead too soon': { 'one attempt of two': [released, dead('a')] },
  'tick skipped': { 'after a short outage': [tick('a', 1000, 2500), tick('b', 3000)] },
};

const ALLOWED: Cases = {
  'a rerun after a failure': rerun(handler('stop', 'w1')),
  'a rerun after the worker exited': rerun(absence('exit', 'w1')),
  'a rerun after a pause that began before the lease was stored': rerun(absence('pause', 'w1', 10)),
  'a cancellation during a backoff': [released, withdraw('a', 'ok')],
  'an unconfirmed add without a job': [add('a', { outcome: 'unknown' })],
  'either outcome of an unconfirmed cancellation': [
    add('a'),
    add('b'),
    withdraw('a', 'unknown'),
    withdraw('b', 'unknown'),
    run('a'),
  ],
  'redelivery after an unconfirmed acknowledgement': [add('a'), run('a'), run('a'), complete('a')],
  'redelivery after the lock expired': [held, run('a', { monotonicMs: 100 })],
  'redelivery after a failed renewal': [
    held,
    acknowledge('a', 'renew', { monotonicMs: 60, isConfirmed: false }),
    run('a', { monotonicMs: 100 }),
  ],
  'redelivery after the session ended': [held, disconnect('m', 1), run('a')],
  'redelivery by the next leader': [held, run('a', { leaderEpoch: 1 })],
  'no backoff after an unconfirmed release': [
    held,
    acknowledge('a', 'release', { isConfirmed: false }),
    run('a'),
  ],
  'a long backoff at a new offset': [released, run('a', { offset: 7, priorAttempts: 1, latestWallMs: 50 })],
  'a dead letter after the last attempt': [released, deliver('a', { latestWallMs: 50 }), dead('a')],
  'a dead letter after a rejection': [rejected, dead('a')],
  'a committed transaction': [held, add('b', child), add('c', child), complete('a'), run('c')],
  'a dropped duplicate': [
    add('a', { sharedId: 'x' }),
    add('b', { sharedId: 'x', outcome: 'duplicate' }),
    run('a'),
  ],
  'different keys in any order': [add('a'), add('b'), run('b', keyed), run('a', { key: 'other' })],
  'a gap for ticks that are over a minute late': [tick('a', 1000, 63_500), tick('b', 4000, 63_500)],
};

test('reports a job that runs again after it was cancelled in its backoff', () =>
  expect(rulesOf([released, withdraw('a', 'ok'), run('a')])).toContain('withdrawn job delivered'));

describe.each(Object.entries(VIOLATIONS))('reports "%s"', (rule, cases) => {
  test.each(Object.entries(cases))('%s', (_, events) => expect(rulesOf(events)).toEqual([rule]));
});

test.each(Object.entries(ALLOWED))('allows %s', (_, events) => expect(rulesOf(events)).toEqual([]));

test('ignores keys in a queue without key order', () => {
  for (const events of Object.values(VIOLATIONS['key order']))
    expect(rulesOf(events, { isOrdered: false })).toEqual([]);
});

test('reports more locks on a key than its concurrency limit allows', () => {
  const events = VIOLATIONS['key order']['two jobs in flight'] ?? [];
  expect(rulesOf(events, { isOrdered: false, keyConcurrency: 1 })).toEqual(['key concurrency']);
  expect(rulesOf(events, { isOrdered: false, keyConcurrency: 2 })).toEqual([]);
});

describe('a job that was resent after a quorum recovery', () => {
  const resent = add('a', { isResent: true, dueMs: 10 });
  const [first, second] = [{ latestWallMs: 10 }, { latestWallMs: 10, offset: 7 }];

  test('may finish once for each copy', () =>
    expect(rulesOf([resent, run('a', first), complete('a'), run('a', second), complete('a')])).toEqual([]));

  test('may run although it was cancelled, but only if it was due before its add returned', () => {
    const cancelled = [withdraw('a', 'ok'), run('a', first)];
    expect(rulesOf([{ ...resent, mayHaveCopy: true }, ...cancelled])).toEqual([]);
    expect(rulesOf([resent, ...cancelled])).toEqual(['withdrawn job delivered']);
  });

  test.each<[string, Cases[string], QueueAnomaly['rule']]>([
    [
      'its only copy runs again',
      [run('a', first), complete('a'), run('a', first)],
      'delivered after acknowledgement',
    ],
    ['a copy is locked twice', [run('a', first), deliver('a', second), run('a', second)], 'two locks'],
    ['a copy is early', [run('a', first), run('a', { offset: 7 })], 'delivered early'],
  ])('is reported if %s', (_, events, rule) => expect(rulesOf([resent, ...events])).toEqual([rule]));
});

test.each([
  ['returned the job', acknowledge('a', 'unprocessed')],
  ['closed its session', disconnect('m', 1)],
])('reports a job that a healthy worker loses to the stored lease of a member that has %s', (_, returned) =>
  expect(
    rulesOf([
      held,
      returned,
      deliver('a', { member: 'n', monotonicMs: 500, latestWallMs: 500 }),
      handler('start', 'w1'),
      acknowledge('a', 'renew', { member: 'n', leaderEpoch: 1, wallMs: 900, isConfirmed: false }),
      handler('start', 'w2'),
      run('a', { leaderEpoch: 1, deliveryCount: 2, latestWallMs: 1000 }),
    ]),
  ).toEqual(['ran twice']),
);

test.each<[string, Partial<Handler>, string[]]>([
  ['the last fault ended 3 s before its first start', { calmSinceMs: 7_000 }, ['ran twice']],
  ['the last fault ended just before its first start', { calmSinceMs: 9_000 }, []],
  ['a fault came between its starts', { calmSinceMs: 10_500 }, []],
  ['its first worker was paused', { pausedMs: { w1: 10_500 } }, []],
  ['its second worker was paused', { pausedMs: { w2: 10_500 } }, []],
  ['a third worker was paused', { pausedMs: { w3: 10_500 } }, ['ran twice']],
])('with short locks, judges a job that ran twice although %s', (_, fields, rules) => {
  const events: Cases[string] = [
    held,
    { type: 'start', job: 'a', worker: 'w1', trueMs: 10_000 },
    run('a', { monotonicMs: 100 }),
    { type: 'start', job: 'a', worker: 'w2', trueMs: 11_000, ...fields },
  ];
  expect(rulesOf(events, { isAlwaysReachable: false })).toEqual(rules);
});

test('no fault excuses two starts after one delivery', () => {
  const start = { ...handler('start', 'w1'), calmSinceMs: 500 };
  expect(rulesOf([add('a'), run('a'), start, start], { isAlwaysReachable: false })).toEqual(['ran twice']);
});
