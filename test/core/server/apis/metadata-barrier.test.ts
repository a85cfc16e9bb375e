import { expect, test } from 'vitest';
import { SimWorld } from '../../../../chaos/sim/world.ts';
import { silentLogger } from '../../../../src/core/client/cluster/rpc.ts';
import type { MetadataImage } from '../../../../src/core/cluster/metadata/image.ts';
import { sleep } from '../../../../src/core/platform/time/retry.ts';
import { type ConfirmOptions, MetadataCatchUp } from '../../../../src/core/server/apis/metadata-catch-up.ts';
import { IsolationWatch } from '../../../../src/core/server/membership/isolation-watch.ts';

const NEVER = Number.POSITIVE_INFINITY;

/** A node whose controller reads its commit index at once, and responds `delayMs` later. */
function start(delayMs: number, isController = false) {
  const world = new SimWorld({ seed: 1 });
  const { clock, timers } = world.node('n1').platform;
  const cluster = { delayMs, hasController: true, committed: 0, applied: 0, requests: 0 };
  const image = () => ({ index: cluster.applied }) as MetadataImage;
  const barrier = new MetadataCatchUp({
    clock,
    timers,
    image,
    isController: () => isController,
    localReadIndex: () => undefined,
    async readIndex(timeoutMs) {
      const { committed, delayMs, hasController } = cluster;
      if (!hasController) throw new Error('no controller');
      const waitMs = isController ? delayMs : Math.min(delayMs, timeoutMs);
      cluster.requests++;
      await sleep(timers, waitMs);
      if (waitMs < delayMs) throw new Error('timed out');
      return committed;
    },
  });
  const apply = (index: number) => {
    cluster.applied = index;
    barrier.onApplied(image());
  };
  const read = (options?: ConfirmOptions) => {
    const reader = { outcome: 'waiting' };
    barrier.confirm(options).then(
      () => Object.assign(reader, { outcome: 'passed' }),
      ({ code }) => Object.assign(reader, { outcome: code }),
    );
    return reader;
  };
  const watch = () => {
    const changes: boolean[] = [];
    new IsolationWatch({
      silenceMsMax: 4000,
      timers,
      logger: silentLogger,
      confirm: () => barrier.confirm({ timeoutMs: 30_000 }),
      onChange: (isIsolated) => changes.push(isIsolated),
    }).start();
    return changes;
  };
  /** Commits an entry every 100 ms, which the node applies `lagMs` later. */
  const write = (lagMs: number) => {
    const index = ++cluster.committed;
    timers.set(lagMs, () => apply(index));
    timers.set(100, () => write(lagMs));
  };
  const wait = (durationMs: number) => world.run(world.nowMs + durationMs);
  return { barrier, wait, cluster, apply, read, watch, write };
}

test.each([10, 1200, 1900])('a read passes if the controller responds after %d ms', async (delayMs) => {
  const { wait, read } = start(delayMs);
  const reader = read();
  await wait(delayMs + 10);
  expect(reader.outcome).toBe('passed');
});

test('a read passes on a node that stays 1.5 s behind the controller', async () => {
  const { wait, read, write } = start(10);
  write(1500);
  const reader = read();
  await wait(1400);
  expect(reader.outcome).toBe('waiting');
  await wait(200);
  expect(reader.outcome).toBe('passed');
});

test.each([
  [1200, 0],
  [1900, 0],
  [10, 1500],
  [300, 1200],
  [600, 1300],
])('steady reads pass if responses take %d ms, and the node lags by %d ms', async (delayMs, lagMs) => {
  const { wait, read, write } = start(delayMs);
  write(lagMs);
  const readers = [];
  for (let count = 0; count < 300; count++) {
    readers.push(read());
    await wait(20);
  }
  await wait(3000);
  expect(new Set(readers.map(({ outcome }) => outcome))).toEqual(new Set(['passed']));
});

test('a late response does not release a read that began after its request', async () => {
  const { wait, cluster, apply, read } = start(1500);
  const early = read();
  await wait(100);
  Object.assign(cluster, { committed: 1, delayMs: 600 });
  const late = read();
  await wait(1700);
  expect([early.outcome, late.outcome]).toEqual(['passed', 'waiting']);
  apply(1);
  await wait(1);
  expect(late.outcome).toBe('passed');
});

test('a request without a response is repeated', async () => {
  const { wait, cluster, read } = start(NEVER);
  const reader = read();
  cluster.delayMs = 10;
  await wait(400);
  expect(reader.outcome).toBe('passed');
});

test('without any response, a read fails after two seconds, and the requests end', async () => {
  const { wait, cluster, read } = start(NEVER);
  const reader = read();
  await wait(1900);
  expect(reader.outcome).toBe('waiting');
  await wait(300);
  expect(reader.outcome).toBe('BROKER_NOT_AVAILABLE');
  await wait(20_000);
  expect(cluster.requests).toBe(7);
});

test('the controller waits for its own read, which cannot get lost', async () => {
  const { wait, cluster, read } = start(1900, true);
  const reader = read();
  await wait(1910);
  expect([reader.outcome, cluster.requests]).toEqual(['passed', 1]);
});

test('a read also fails after two seconds on the controller', async () => {
  const { wait, read } = start(60_000, true);
  const reader = read();
  await wait(2200);
  expect(reader.outcome).toBe('BROKER_NOT_AVAILABLE');
});

test('conditions release their callers early, in arrival order', async () => {
  const { barrier, wait, apply } = start(NEVER);
  const released: number[] = [];
  for (const caller of [0, 1, 2]) {
    void barrier.confirm({ until: ({ index }) => index >= 1 }).then(() => released.push(caller));
    await wait(50);
  }
  expect(released).toEqual([]);
  apply(1);
  await wait(1);
  expect(released).toEqual([0, 1, 2]);
});

test.each([
  ['a current node', {}, 20, 'passed'],
  ['no controller', { hasController: false }, 1, 'BROKER_NOT_AVAILABLE'],
  ['no responses', { delayMs: NEVER }, 310, 'BROKER_NOT_AVAILABLE'],
  ['responses but no entries', { committed: 1 }, 310, 'BROKER_NOT_AVAILABLE'],
])('a condition that stays false gets one attempt with %s', async (_, fault, waitMs, outcome) => {
  const { wait, cluster, read } = start(10);
  Object.assign(cluster, fault);
  const reader = read({ until: () => false });
  await wait(waitMs);
  expect(reader.outcome).toBe(outcome);
});

test('a condition still has time to apply the metadata after a slow response', async () => {
  const { wait, cluster, apply, read } = start(200);
  cluster.committed = 1;
  const reader = read({ until: ({ index }) => index >= 1 });
  await wait(440);
  apply(1);
  await wait(1);
  expect(reader.outcome).toBe('passed');
});

test.each([false, true])(
  'callers share requests, but not timeouts (controller: %s)',
  async (isController) => {
    const { wait, cluster, read } = start(60_000, isController);
    const readers = [];
    for (let count = 0; count < 100; count++) {
      read();
      readers.push(read({ until: () => false }));
      await wait(10);
    }
    expect(cluster.requests).toBe(4);
    await wait(600);
    expect(new Set(readers.map(({ outcome }) => outcome))).toEqual(new Set(['BROKER_NOT_AVAILABLE']));
  },
);

test('a caller with a long timeout sends one request immediately', async () => {
  const { wait, cluster, read } = start(5000, true);
  read();
  const reader = read({ timeoutMs: 10_000 });
  await wait(5010);
  expect([reader.outcome, cluster.requests]).toEqual(['passed', 2]);
});

test('a later call ends a long wait that is overdue', async () => {
  const { wait, cluster, read } = start(10);
  cluster.committed = 1;
  const reader = read({ timeoutMs: 10_000 });
  await wait(10_001);
  read({ timeoutMs: 10_000 });
  await wait(1);
  expect(reader.outcome).toBe('BROKER_NOT_AVAILABLE');
});

test.each([1200, 2000, 3400])('responses that take %d ms do not isolate a node', async (delayMs) => {
  const { wait, cluster, watch } = start(10);
  const changes = watch();
  await wait(1000);
  cluster.delayMs = delayMs;
  await wait(30_000);
  expect(changes).toEqual([]);
});

test.each([1500, 3000])('a lag of %d ms does not isolate a node', async (lagMs) => {
  const { wait, watch, write } = start(10);
  const changes = watch();
  await wait(1000);
  write(lagMs);
  await wait(30_000);
  expect(changes).toEqual([]);
});

test('an election that ends just before the limit does not isolate a node', async () => {
  const { wait, cluster, watch } = start(10);
  const changes = watch();
  await wait(1100);
  cluster.hasController = false;
  await wait(3700);
  cluster.hasController = true;
  await wait(5000);
  expect(changes).toEqual([]);
});

test.each([
  ['no controller', { hasController: false }],
  ['no responses', { delayMs: NEVER }],
  ['responses that are older than the limit', { delayMs: 4500 }],
  ['responses but no entries', { committed: 1 }],
])('a node with %s is isolated within the limit, until it has caught up', async (_, fault) => {
  const { wait, cluster, apply, watch } = start(10);
  const changes = watch();
  await wait(1100);
  Object.assign(cluster, fault);
  await wait(4000);
  expect(changes).toEqual([true]);
  await wait(60_000);
  expect(changes).toEqual([true]);
  Object.assign(cluster, { delayMs: 10, hasController: true });
  apply(1);
  await wait(1600);
  expect(changes).toEqual([true, false]);
});
