/** One owner decides every transition of a tracked job: leases, transactions, redrives and removals. */

import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { UnrecoverableError } from '../../../src/client/index.ts';
import { LeaderClient } from '../../../src/core/cluster/metadata/leader-client.ts';
import { ERROR_CODE } from '../../../src/core/protocol/errors/errors.ts';
import { PartitionLeader } from '../../../src/core/storage/replication/partition-leader.ts';
import { StatusTopic } from '../../../src/queues/client/tracking/status-topic.ts';
import { TrackedRun } from '../../../src/queues/client/workers/tracked-run.ts';
import { JOB_COMMAND } from '../../../src/queues/protocol/messages/update-jobs.ts';
import { NO_BACKOFF, never, range, simulatedQueue } from './simulated-queue.ts';

const fail = (message: string) => Promise.reject(new UnrecoverableError(message));
const codeOf = (promise: Promise<unknown>) => promise.catch((error) => `${error.code}: ${error.message}`);

describe.each([17, 18])('at feature level %i', (catalogueVersion) => {
  const atLevel = (nodes: 1 | 3 = 1) => simulatedQueue(nodes, {}, { catalogueVersion });

  test('a handler that returns because it has lost its lock does not complete its job', async () => {
    const { queue, world, run, work, sleep, wait, until } = await atLevel();
    let rows = 0;
    const w = work(
      async (_, { signal }) => {
        for (rows = 0; rows < 10 && !signal.aborted; rows++) await sleep(1_000);
        return rows;
      },
      { lockDurationMs: 2_000 },
    );
    await run(queue.add('import', { jobId: 'x' }));
    await until(() => rows === 1);
    const resume = world.network.stall(w.machine.name, 'n1');
    await wait(4_000);
    resume();
    expect(await run(queue.waitForJob('x'))).toBe(10);
    expect([w.started, w.lost]).toEqual([['import#1', 'import#2'], ['import#1']]);
  });

  test('a lookup or command after a commit sees the job that it has added', async () => {
    const { queue, client, run, work, sleep } = await atLevel(3);
    // Otherwise the marker usually arrives before the next call.
    const { writeMarker } = PartitionLeader.prototype;
    const late = vi.spyOn(PartitionLeader.prototype, 'writeMarker').mockImplementation(async function (
      this: PartitionLeader,
      ...args
    ) {
      await sleep(50);
      return writeMarker.apply(this, args);
    });
    onTestFinished(() => late.mockRestore());
    work(({ value }) => value);
    const producer = client.producer({ transactionalId: 'app' });
    const add = (value: number, options: object) =>
      producer.transaction((transaction) => queue.add(value, { ...options, transaction }));
    for (const value of range(5))
      expect(await run(add(value, { jobId: 'y', delayMs: 60_000 }).then(() => queue.cancel('y')))).toBe(true);
    for (const value of range(10))
      expect(await run(add(value, { jobId: 'x' }).then(() => queue.waitForJob('x')))).toBe(value);
  });

  test.each(['is killed', 'closes'])(
    'a job waits again if its worker %s while the queue is paused',
    async (how) => {
      const { queue, run, work, wait, until } = await atLevel();
      const w = work(never);
      await run(queue.add('a', { jobId: 'x' }));
      await until(() => w.started.length === 1);
      await run(queue.pause());
      if (how === 'closes') await run(w.client.close({ timeoutMs: 0 }));
      else w.machine.processCrash();
      await wait(how === 'closes' && catalogueVersion === 18 ? 100 : 5_000);
      expect(await run(queue.getJob('x'))).toMatchObject({ state: 'waiting', value: 'a' });
    },
  );

  test('the result of a handler that goes on long after its commit is kept', async () => {
    const { queue, run, work, sleep } = await atLevel();
    work(async (_, { transaction }) => {
      await transaction(() => {});
      await sleep(40_000);
      return 'late';
    });
    expect(await run(queue.request('a', { jobId: 'x', timeoutMs: 60_000 }))).toBe('late');
  });

  test('cancelling a failed flow stops its other children', async () => {
    const { queue, run, work, wait } = await atLevel();
    const later = { value: 'later', delayMs: 5_000 };
    const children = [{ value: 'mid', children: [{ value: 'bad' }, later] }, later];
    const w = work(({ value }) => value === 'bad' && fail('no'));
    await run(queue.addFlow({ jobId: 'root', value: 'root', children }));
    expect(await run(codeOf(queue.waitForJob('root')))).toMatch(/^JOB_FAILED/);
    expect([await run(queue.cancel('root')), await run(queue.cancel('root'))]).toEqual([true, false]);
    await wait(10_000);
    expect(w.started).toEqual(['bad#1']);
  });

  test('a running child can be cancelled in the queue that runs it', async () => {
    const { queue, client, run, work, until } = await atLevel();
    const flows = client.queue('flows');
    const w = work((_, { signal }) => new Promise((resolve) => signal.addEventListener('abort', resolve)));
    const { children } = await run(flows.addFlow({ value: 0, children: [{ queue: 'jobs', value: 1 }] }));
    const id = children[0]?.id ?? '';
    await until(() => w.started.length === 1);
    expect(await run(queue.cancel(id))).toBe(true);
    expect(await run(flows.getJob(id))).toMatchObject({ state: 'cancelled' });
    await until(() => w.failed.length === 1);
  });

  test('a job that a share consumer accepts completes, and one that is deleted from its topic does not', async () => {
    const { queue, client, run, work, wait } = await atLevel();
    await run(queue.configure());
    await run(queue.add('a', { jobId: 'accepted' }));
    const consumer = client.shareConsumer({ group: 'jobs', topics: ['jobs'] });
    for (const record of await run(consumer.poll(5_000))) consumer.accept(record);
    await run(consumer.close());
    await wait(1_500);
    expect(await run(queue.getJob('accepted'))).toMatchObject({ state: 'completed' });
    await wait(5_000);
    await run(queue.add('b', { jobId: 'deleted' }));
    await wait(100);
    await run(client.admin().deleteRecords([{ topic: 'jobs', partition: 0, offset: 2 }]));
    const w = work();
    expect(await run(codeOf(queue.waitForJob('deleted')))).toMatch(
      /^JOB_CANCELLED.*removed the job from jobs/,
    );
    expect(w.started).toEqual([]);
  });
});

test('a failed job whose record is deleted during its backoff is cancelled, not completed', async () => {
  const { queue, client, run, work, wait, until } = await simulatedQueue();
  const w = work(() => Promise.reject(new Error('no')), { backoff: { type: 'fixed', delayMs: 8_000 } });
  await run(queue.add('a', { jobId: 'a', delayMs: 4_000 }));
  await until(() => w.failed.length === 1);
  await run(client.admin().deleteRecords([{ topic: 'jobs', partition: 0, offset: 1 }]));
  await wait(12_000);
  expect(await run(queue.getJob('a'))).toMatchObject({
    state: 'cancelled',
    error: expect.stringContaining('removed the job from jobs'),
  });
});

describe('a redrive', () => {
  test('runs the dead letters of one id one at a time, oldest first, also across a failover', async () => {
    const { queue, client, cluster, run, work, sleep, wait, until, deadLetters } = await simulatedQueue(3);
    let [isDown, running, peak] = [true, 0, 0];
    const w = work(
      async ({ value }) => {
        if (isDown) return fail('outage');
        peak = Math.max(peak, ++running);
        await sleep(5_000 - 1_000 * (value as number));
        running--;
        return value;
      },
      { concurrency: 5 },
    );
    for (const value of range(5)) await run(codeOf(queue.request(value, { jobId: 'x' })));
    expect(await deadLetters()).toHaveLength(5);
    isDown = false;
    expect(await run(queue.deadLetters.redrive('all'))).toMatchObject({ count: 5 });
    await wait(1_000);
    expect(await run(queue.describe())).toMatchObject({ waiting: 4, running: 1 });
    const [status] = await run(client.admin().describeTopics(['jobs.status']));
    cluster.kill(cluster.member(status?.partitions[0]?.leader ?? -1), 'process');
    await until(() => w.completed.length === 5, 60_000);
    expect([peak, w.completed]).toEqual([1, range(5).map((value) => `${value}#1`)]);
    expect(await run(queue.waitForJob('x'))).toBe(4);
  });

  test('of a flow lets the parent wait, however long ago the flow has failed', async () => {
    const { queue, run, work, wait } = await simulatedQueue();
    await run(queue.configure({ statusRetentionMs: 1_000 }));
    let isBroken = true;
    work(async ({ value }, { children }) =>
      value === 'bad' && isBroken
        ? fail('no')
        : [value, ...(await children()).map(({ result }) => result)].join(),
    );
    await run(queue.addFlow({ jobId: 'root', value: 'root', children: [{ value: 'ok' }, { value: 'bad' }] }));
    await wait(20_000);
    isBroken = false;
    await run(queue.deadLetters.redrive({ ids: ['root'] }));
    await wait(3_000);
    expect(await run(queue.getJob('root'))).toMatchObject({ state: 'waiting-children' });
    await run(queue.deadLetters.redrive('all'));
    expect(await run(queue.waitForJob('root'))).toBe('root,ok,bad');
    await wait(5_000);
    expect(await run(queue.countJobs())).toMatchObject({ completed: 0, failed: 0 });
  });

  test('of many single jobs at once, from several clients, runs each once', async () => {
    const { queue, program, world, run, work, until, deadLetters } = await simulatedQueue(3);
    let isDown = true;
    const w = work(() => isDown && fail('no'), { concurrency: 10 });
    await run(queue.addMany(range(60).map((value) => ({ value, jobId: `${value}` }))));
    await until(() => w.failed.length === 60);
    isDown = false;
    const queues = [queue, program('other').client.queue('jobs')];
    const startMs = world.nowMs;
    expect(await run(Promise.all(range(60).map((n) => queues[n % 2]?.retry(`${n}`))))).not.toContain(false);
    expect(world.nowMs - startMs).toBeLessThan(3_000);
    await until(() => w.completed.length === 60);
    expect([w.started.length, await deadLetters()]).toEqual([120, []]);
  });

  test('resumes a flow whose child had no storable result, once the child is retried', async () => {
    const { queue, run, work, deadLetters } = await simulatedQueue();
    let length = 2 ** 20;
    work(
      async ({ value }, { children }) =>
        value === 'child' ? 'x'.repeat(length) : (await children())[0]?.result,
      { attempts: 1 },
    );
    await run(
      queue.addFlow({ jobId: 'root', value: 'root', children: [{ jobId: 'child', value: 'child' }] }),
    );
    expect(await run(codeOf(queue.waitForJob('root')))).toMatch(/could not be stored.*queue.retry/);
    await deadLetters();
    length = 1;
    expect([await run(queue.retry('child')), await run(queue.retry('root'))]).toEqual([true, true]);
    expect(await run(queue.waitForJob('root'))).toBe('x');
  });
});

test.each(['purged', 'expired'])('a failed job is kept until its dead letter is %s', async (how) => {
  const { queue, client, run, work, wait } = await simulatedQueue();
  work(() => Promise.reject(new Error('no')), { attempts: 2, ...NO_BACKOFF, statusRetentionMs: 1_000 });
  await run(queue.add('a', { jobId: 'x' }));
  await wait(10_000);
  expect(await run(queue.getJob('x'))).toMatchObject({
    state: 'failed',
    value: 'a',
    error: 'no',
    attempts: 2,
  });
  if (how === 'purged') await run(queue.deadLetters.purge('all'));
  else await run(client.admin().alterConfigs({ topic: 'dlq.jobs' }, { 'retention.ms': 5_000 }));
  await wait(3_000);
  expect(await run(queue.getJob('x'))).toBeUndefined();
});

test.each([
  ['completed', JOB_COMMAND.complete, () => {}],
  ['failed', JOB_COMMAND.retry, () => Promise.reject(new Error('again'))],
  ['failed', JOB_COMMAND.fail, () => fail('no')],
] as const)(
  'during an upgrade, an attempt has %s if the next leader gets its report %i again',
  async (outcome, type, handler) => {
    const { queue, cluster, run, work, until } = await simulatedQueue(
      3,
      { replicationFactor: 2 },
      { catalogueVersion: 17 },
    );
    // Nodes 1 and 2 grant leases, which they cannot store until node 3 is upgraded too.
    cluster.hold(cluster.member(3), 'process');
    const restart = () => {
      for (const member of cluster.nodes.slice(0, 2)) {
        member.config = { catalogueVersion: 18 };
        cluster.kill(member, 'power');
        cluster.start(member);
      }
    };
    restart();
    await until(() => cluster.controller?.node?.store.image.brokers.get(3)?.fenced === true);
    onTestFinished(() => void vi.restoreAllMocks());
    const { send } = StatusTopic.prototype;
    vi.spyOn(StatusTopic.prototype, 'send').mockImplementation(async function (this: StatusTopic, command) {
      if (command.type === type) await send.call(this, command).then(restart);
      return await send.call(this, command);
    });
    const w = work(handler, { backoff: { type: 'fixed', delayMs: 5_000 } });
    await run(queue.add('a', { jobId: 'x' }));
    await until(() => w[outcome].length + w.lost.length > 0, 60_000);
    expect([w[outcome], w.lost]).toEqual([['a#1'], []]);
  },
);

test('a worker that stalls between the grant and the handler does not start a job that it has lost', async () => {
  const { queue, run, work, wait, until } = await simulatedQueue();
  const start = TrackedRun.prototype.start;
  let resume: (() => void) | undefined;
  vi.spyOn(TrackedRun.prototype, 'start').mockImplementationOnce(async function (this: TrackedRun<unknown>) {
    const verdict = await start.call(this);
    stalled.machine.pause();
    await new Promise<void>((resolve) => (resume = resolve));
    return verdict;
  });
  onTestFinished(() => void vi.restoreAllMocks());
  const stalled = work(undefined, { lockDurationMs: 2_000 });
  await run(queue.add('a', { jobId: 'x' }));
  await until(() => resume !== undefined);
  const other = work();
  await until(() => other.completed.length === 1);
  resume?.();
  await wait(100);
  expect(stalled.started).toEqual([]);
});

test('a flow can be added again after its queues were deleted', async () => {
  const { queue, client, run, wait } = await simulatedQueue();
  const flow = { value: 0, children: [{ queue: 'parts', value: 1 }] };
  await run(queue.addFlow(flow));
  for (const name of ['parts', 'jobs']) await run(client.admin().deleteQueue(name));
  await run(client.queue('jobs').add(1, { jobId: 'x' }));
  await run(queue.addFlow(flow));
  await wait(1_000);
  expect(await run(client.admin().describeQueue('parts'))).toMatchObject({ waiting: 1 });
});

test('near the memory limit, a failed flow is kept and finished jobs make room at once', async () => {
  const { queue, run, work, until, deadLetters } = await simulatedQueue(
    1,
    {},
    { limits: { trackedJobsBytesMax: 20_000 } },
  );
  let isDown = true;
  const w = work(
    async ({ value }, { children }) => (value === 'bad' && isDown ? fail('no') : (await children()).length),
    {
      concurrency: 10,
    },
  );
  await run(queue.addFlow({ jobId: 'root', value: 0, children: [{ value: 1 }, { value: 'bad' }] }));
  for (const n of range(100)) await run(queue.request('good', { jobId: `${n}` }));
  expect(await deadLetters()).not.toHaveLength(0);
  isDown = false;
  await run(queue.deadLetters.redrive('all'));
  expect(await run(queue.waitForJob('root'))).toBe(2);
  await until(() => w.completed.length === 103);
  expect(await run(queue.add(1, { jobId: 'next' }))).toMatchObject({ duplicate: false });
});

test('a promoted job leaves the delay topic although its first removal has failed', async () => {
  const { queue, run, wait } = await simulatedQueue();
  await run(queue.add('a', { jobId: 'x', delayMs: 600_000 }));
  await wait(100);
  const { produce } = LeaderClient.prototype;
  let failures = 2;
  vi.spyOn(LeaderClient.prototype, 'produce').mockImplementation(async function (
    this: LeaderClient,
    ...args
  ) {
    const isTombstone = Buffer.from(args[2]).includes('odradek.job:');
    if (isTombstone && failures-- > 0) return { errorCode: ERROR_CODE.NOT_LEADER_OR_FOLLOWER } as never;
    return produce.apply(this, args);
  });
  onTestFinished(() => void vi.restoreAllMocks());
  expect(await run(queue.promote('x'))).toBe(true);
  await wait(5_000);
  expect(await run(queue.describe())).toMatchObject({ waiting: 1, delayed: 0 });
});

test('a retry does not leave a dead letter behind that is written late', async () => {
  const { queue, client, run, work, wait, until, deadLetters } = await simulatedQueue();
  const w = work(() => fail('no'));
  await run(w.worker.ready());
  const setLimit = (bytes: number) =>
    run(client.admin().alterConfigs({ topic: 'dlq.jobs' }, { 'max.message.bytes': bytes }));
  await setLimit(100);
  await run(queue.add('a', { jobId: 'x' }));
  await until(() => w.failed.length === 1);
  expect(await run(codeOf(queue.retry('x')))).toMatch(/^TIMED_OUT.*dead letter/);
  await setLimit(100_000);
  await wait(12_000);
  expect(await run(queue.retry('x'))).toBe(true);
  await until(() => w.failed.length === 2);
  expect(await deadLetters()).toHaveLength(1);
});
