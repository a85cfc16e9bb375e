import { describe, expect, test } from 'vitest';
import { ClaimWorld, flowOf, stateOf } from './claim-world.ts';

function withJob(): ClaimWorld {
  const world = new ClaimWorld('q');
  world.run(['add', { jobs: [{ id: 'x', name: 'name', value: '1', addedAt: 0 }] }]);
  return world;
}

test('only the holder of the current lock ends an attempt', () => {
  const world = withJob();
  const finish = (lock: string) => world.run(['finish', { id: 'x', lock, state: 'completed' }]);
  const recover = () => world.run(['recoverStalled', { stallsMax: 1, intervalMs: 0 }]);
  world.run(['claim', { lock: 'first', lockMs: 100 }]);
  expect([recover(), recover()]).toEqual([['[]'], ['[]']]);
  world.time.nowMs += 100;
  expect([finish('first'), recover()]).toEqual([['!"unlocked"'], ['["x"]']]);
  world.run(['claim', { lock: 'second', lockMs: 100 }]);
  world.table = world.load();
  expect([finish('first'), finish('second')]).toEqual([['!"other-lock"'], ['{}']]);
});

test('a log that is cleared and written again in one step survives a failover', () => {
  const world = withJob();
  const log = (line: string, keep?: number) => ['log', { id: 'x', line, keep }] satisfies ['log', object];
  world.run(log('old'), log('old', 1));
  world.run(['trimLog', { id: 'x', keep: 0 }], log('first'), log('second'));
  expect(world.load().query('log', { id: 'x', start: 0, end: -1 }).items).toEqual(['first', 'second']);
});

test('a generated id is not used again after a failover, even if its step has saved the counters early', () => {
  const world = new ClaimWorld('q');
  const add = ['add', { jobs: [{ name: 'name', value: '1', addedAt: 0 }] }] satisfies ['add', object];
  expect(world.run(['throttle', { ms: 0 }], add)[1]).toBe('["1"]');
  world.run(['throttle', { ms: 0 }], ['remove', { id: '1', withChildren: false }], add);
  world.table = world.load();
  expect(world.run(['remove', { id: '2', withChildren: false }], add)[1]).toBe('["3"]');
});

test('an infinite setting does not cost the counters in a failover', () => {
  const world = withJob();
  world.run(
    [
      'configure',
      {
        settings: [
          ['rateJobs', 5],
          ['rateIntervalMs', 'Infinity'],
        ],
      },
    ],
    ['claim', { lock: 'lock', lockMs: 100 }],
  );
  expect(world.load().store.counters).toEqual(world.table.store.counters);
});

test.each(['no colon', 'other:', 'not a queue:x', 'other:\ud800'])(
  'the child %j is rejected, because no message to it could be delivered',
  (child) => {
    const world = withJob();
    const before = stateOf(world.table);
    const message = { type: 'child', id: 'x', child, change: 'added' } as const;
    expect(world.run(['deliver', { from: 'other', messages: [[1, message]] }])[0]).toMatch(/^!.*child/);
    expect(stateOf(world.table)).toEqual(before);
  },
);

test('the interval of a rate limit that a wrong clock has started counts from the correction', () => {
  const world = new ClaimWorld('q');
  const permit = () =>
    JSON.parse(world.run(['permit', { rateLimit: { jobs: 1, intervalMs: 1_000 } }])[0] ?? '');
  world.time.nowMs += 1e10;
  permit();
  world.time.nowMs -= 1e10;
  expect(permit()).toEqual({ isGranted: false, throttledMs: 1_000 });
  world.time.nowMs += 1_000;
  expect(permit().isGranted).toBe(true);
});

describe('on an owner whose time may be behind by 300 ms', () => {
  function inexactWorld() {
    const world = new ClaimWorld('q');
    world.delayMarginMs = 300;
    return world;
  }

  test.each([
    [1_000, 1_300],
    [0, 0],
  ])('a throttle of %i ms lasts %i ms', (ms, throttledMs) => {
    const results = inexactWorld().run(['throttle', { ms }], ['permit', {}]);
    expect(JSON.parse(results[1])).toMatchObject({ throttledMs });
  });

  test('a deduplication window is that much longer', () => {
    const world = inexactWorld();
    const job = { name: 'name', value: '1', addedAt: 0, deduplication: { id: 'same', ms: 1_000 } };
    const addAfter = (ms: number) => {
      world.time.nowMs += ms;
      world.run(['add', { jobs: [job] }]);
      return world.table.store.size;
    };
    expect([addAfter(0), addAfter(1_299), addAfter(2)]).toEqual([1, 1, 2]);
  });

  test('the delay of a parent is that much longer', () => {
    const world = inexactWorld();
    const [parent, child] = flowOf('q:parent', ['q:child']);
    world.run(['add', { jobs: [{ ...parent, delayMs: 1_000 }, child] }]);
    world.run(['claim', { lock: 'lock', lockMs: 100 }]);
    world.run(['finish', { id: 'child', lock: 'lock', state: 'completed' }]);
    expect(world.table.store.get('parent')?.dueAt).toBe(world.time.nowMs + 1_300);
  });
});
