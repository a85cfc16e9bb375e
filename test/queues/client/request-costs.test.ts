/** The requests that one job and an idle queue cost, and the guarantees of outcomes that travel with other requests. */

import { afterEach, describe, expect, test, vi } from 'vitest';
import { ERROR_CODE } from '../../../src/core/protocol/errors/errors.ts';
import { ShareGroups } from '../../../src/queues/coordinator/share-groups.ts';
import { QueueOwner } from '../../../src/queues/jobs/queue-owner.ts';
import { JOB_COMMAND } from '../../../src/queues/protocol/messages/update-jobs.ts';
import { DelayLog } from '../../../src/queues/scheduler/delay-log.ts';
import { Mover } from '../../../src/queues/scheduler/mover.ts';
import { ShareService } from '../../../src/queues/share/service.ts';
import type { SessionFetch } from '../../../src/queues/share/waiting-fetch.ts';
import { never, range, simulatedQueue } from './simulated-queue.ts';

afterEach(() => void vi.restoreAllMocks());

const { fetch } = ShareService.prototype;
const isCarrying = ({ request }: SessionFetch) => (request.acknowledgementNumber ?? 0) > 0;
const batchesIn = ({ request }: SessionFetch) =>
  request.topics.flatMap(({ partitions }) => partitions.flatMap((each) => each.acknowledgementBatches));

/** Replaces the handling of the first fetch that carries an acknowledgement. Returns whether there was one. */
function onceCarrying(handle: (this: ShareService, sent: SessionFetch) => ReturnType<typeof fetch>) {
  let isDone = false;
  vi.spyOn(ShareService.prototype, 'fetch').mockImplementation(function (this: ShareService, sent) {
    if (isDone || !isCarrying(sent)) return fetch.call(this, sent);
    isDone = true;
    return handle.call(this, sent);
  });
  return () => isDone;
}

describe('an acknowledgement that a fetch carries', () => {
  test.each([true, false])('needs no request of its own (the leader supports it: %s)', async (isNew) => {
    const { queue, run, work, until } = await simulatedQueue();
    const w = work();
    await run(queue.add('first'));
    await until(() => w.completed.length === 1);
    const fetches = vi.spyOn(ShareService.prototype, 'fetch');
    if (!isNew) {
      fetches.mockImplementation(async function (this: ShareService, sent) {
        return { ...(await fetch.call(this, sent)), confirmedNumber: -1 };
      });
      await run(w.worker.close());
    }
    const worker = isNew ? w : work();
    worker.completed.length = 0;
    await run(worker.worker.ready());
    const acknowledgements = vi.spyOn(ShareService.prototype, 'acknowledge');
    for (const n of range(100)) await run(queue.add(n));
    await until(() => worker.completed.length === 100);
    expect(worker.completed).toEqual(range(100).map((n) => `${n}#1`));
    expect(fetches.mock.calls.some(([sent]) => isCarrying(sent))).toBe(isNew);
    if (isNew) expect(fetches.mock.calls.length + acknowledgements.mock.calls.length).toBeLessThan(140);
    expect(await run(queue.describe())).toMatchObject({ waiting: 0, running: 0 });
  });

  test('is confirmed while the next job runs, although the worker fetches no more', async () => {
    const { add, work, until, sleep } = await simulatedQueue();
    const hasCarried = onceCarrying(fetch);
    await add('a', 'b');
    const w = work(({ value }) => (value === 'a' ? sleep(100) : never()));
    await until(() => w.started.length === 2);
    await until(() => w.completed.length === 1, 100);
    expect(hasCarried()).toBe(true);
  });

  test('is confirmed only once it is durable, and is repeated for the next leader', async () => {
    const { add, work, until, wait, leader, cluster, world, run, queue } = await simulatedQueue(3);
    await add('a');
    const old = await leader();
    const hasCarried = onceCarrying(function (sent) {
      for (const id of [1, 2, 3]) world.network.cutOneWay(old.machine.name, `n${id}`);
      return fetch.call(this, sent);
    });
    const w = work();
    await until(hasCarried);
    await wait(500);
    expect(w.completed).toEqual([]);
    cluster.kill(old, 'power');
    await until(() => w.completed.length === 1);
    await wait(10_000);
    expect(w).toMatchObject({ started: ['a#1'], completed: ['a#1'], lost: [] });
    expect(await run(queue.describe())).toMatchObject({ waiting: 0, running: 0 });
  });

  test.each(['fails', 'is not authorized'])('is repeated on its own if it %s', async (fault) => {
    const { add, work, until, run, queue } = await simulatedQueue();
    const hasCarried = onceCarrying(async function (sent) {
      // The record stays locked, so a confirmation would be wrong.
      for (const batch of batchesIn(sent)) Object.assign(batch, { firstOffset: 9, lastOffset: 9 });
      if (fault === 'fails') return fetch.call(this, sent);
      for (const { partitions } of sent.request.topics)
        for (const each of partitions) each.acknowledgementBatches = [];
      const response = await fetch.call(this, sent);
      for (const { partitions } of response.responses)
        for (const each of partitions) each.acknowledgeErrorCode = ERROR_CODE.TOPIC_AUTHORIZATION_FAILED;
      return response;
    });
    await add('a');
    const w = work();
    await until(() => w.completed.length === 1, 2_000);
    expect(hasCarried()).toBe(true);
    expect(await run(queue.describe())).toMatchObject({ waiting: 0, running: 0 });
    expect(w).toMatchObject({ started: ['a#1'], lost: [], errors: [] });
  });

  test('is not held back by a quota that another worker of its client has exceeded', async () => {
    const { add, work, until, run, sleep, wait, client } = await simulatedQueue();
    await run(client.admin().alterQuotas({ clientId: 'odradek-client' }, { consumer_byte_rate: 1_000 }));
    const w = work(() => sleep(2_000));
    const large = vi.fn();
    await run(w.client.queue('large').work(large).ready());
    await add('a');
    await until(() => w.started.length === 1);
    await run(client.queue('large').add('x'.repeat(20_000)));
    await until(() => large.mock.calls.length === 1, 1_000);
    await add('b');
    await wait(3_000);
    expect(await run(client.queue('jobs').describe())).toMatchObject({ waiting: 1, running: 0 });
    expect(w).toMatchObject({ started: ['a#1'], completed: ['a#1'], lost: [] });
    await until(() => w.completed.length === 2, 60_000);
    expect(w).toMatchObject({ started: ['a#1', 'b#1'], lost: [] });
  });

  test('is confirmed before the worker has closed', async () => {
    const { add, work, until, run } = await simulatedQueue();
    let closed: Promise<string[]> | undefined;
    onceCarrying(function (sent) {
      closed = w.worker.close().then(() => [...w.completed]);
      return fetch.call(this, sent);
    });
    await add('a');
    const w = work();
    await until(() => closed !== undefined);
    expect(await run(Promise.resolve(closed))).toEqual(['a#1']);
  });
});

test('a fetch that a quota delays for longer than a lock gets a whole lock', async () => {
  const { add, queue, run, wait, until, client, program, sleep } = await simulatedQueue();
  await run(queue.configure({ lockDurationMs: 5_000 }));
  await add('a');
  await run(client.admin().alterQuotas({ clientId: 'odradek-client' }, { consumer_byte_rate: 1_000 }));
  const shared = program('worker').client;
  const large = vi.fn();
  await run(shared.queue('large').work(large).ready());
  await run(client.queue('large').add('x'.repeat(9_000)));
  await until(() => large.mock.calls.length === 1);
  const events: string[] = [];
  const worker = shared.queue('jobs').work(() => sleep(1_000));
  for (const name of ['completed', 'lost'] as const)
    worker.on(name, ({ job }) => events.push(`${name} ${job.attempt}`));
  await wait(6_000);
  expect(await run(queue.describe())).toMatchObject({ waiting: 1, running: 0 });
  await until(() => events.length > 0, 60_000);
  expect(events).toEqual(['completed 1']);
});

test('the outcome of a tracked job travels with the next start, unless that start needs no write', async () => {
  const { queue, run, work, until, wait } = await simulatedQueue();
  const updates = vi.spyOn(QueueOwner.prototype, 'update');
  const shared = () =>
    updates.mock.calls.filter(([commands]) =>
      [JOB_COMMAND.complete, JOB_COMMAND.start].every((wanted) =>
        commands.some(({ type }) => type === wanted),
      ),
    ).length;
  await run(queue.addMany(range(50).map((n) => ({ value: n, jobId: `old-${n}` }))));
  await wait(100);
  const w = work(({ value }) => value);
  await until(() => w.completed.length === 50);
  expect(shared()).toBe(0);
  for (const n of range(100)) await run(queue.add(n, { jobId: `new-${n}` }));
  await until(() => w.completed.length === 150);
  expect(shared()).toBeGreaterThan(30);
  expect(w.started).toHaveLength(150);
  for (const n of range(100))
    expect(await run(queue.getJob(`new-${n}`))).toMatchObject({ state: 'completed', result: n, attempts: 1 });
});

describe('idle queues', () => {
  test('send their heartbeats and polls together, and no less often', async () => {
    const { client, run, wait, world } = await simulatedQueue();
    for (const n of range(8)) {
      await run(
        client
          .queue(`q${n}`)
          .work(() => {})
          .ready(),
      );
      await wait(700);
    }
    await wait(60_000);
    const arrivals = { heartbeats: [] as number[], polls: [] as number[] };
    const { heartbeat } = ShareGroups.prototype;
    vi.spyOn(ShareGroups.prototype, 'heartbeat').mockImplementation(function (this: ShareGroups, ...args) {
      arrivals.heartbeats.push(world.nowMs);
      return heartbeat.apply(this, args);
    });
    vi.spyOn(ShareService.prototype, 'fetch').mockImplementation(function (this: ShareService, sent) {
      arrivals.polls.push(world.nowMs);
      return fetch.call(this, sent);
    });
    await wait(60_000);
    const summary = (times: number[]) => ({
      requests: times.length,
      bursts: times.filter((ms, at) => ms - (times[at - 1] ?? 0) > 50).length,
    });
    expect(summary(arrivals.heartbeats)).toEqual({ requests: 8 * 4, bursts: 4 });
    expect(summary(arrivals.polls)).toEqual({ requests: 8 * 3, bursts: 3 });
  });

  test('are not checked, but start a delayed job on time', async () => {
    const { queue, run, wait, work, world, until } = await simulatedQueue();
    let startedAtMs = 0;
    const w = work(() => (startedAtMs = world.nowMs));
    await run(w.worker.ready());
    await run(queue.add('a', { delayMs: 45_000 }));
    const dueAtMs = world.nowMs + 45_000;
    await wait(5_000);
    const ticks = vi.spyOn(Mover.prototype, 'tick');
    await wait(30_000);
    expect(ticks).not.toHaveBeenCalled();
    await until(() => w.completed.length === 1);
    expect(Math.abs(startedAtMs - dueAtMs)).toBeLessThan(50);
  });

  test('are checked while a new delayed job cannot be read', async () => {
    const { queue, run, wait, work, until } = await simulatedQueue();
    const w = work();
    await run(queue.add('a', { delayMs: 1 }));
    await wait(5_000);
    const { atEnd } = DelayLog.prototype;
    const reads = vi
      .spyOn(DelayLog.prototype, 'atEnd')
      .mockRejectedValue(new Error('EIO'))
      .mockImplementationOnce(atEnd);
    await run(queue.add('b', { delayMs: 1_000 }));
    await wait(500);
    reads.mockRestore();
    await until(() => w.completed.length === 2, 3_000);
  });
});
