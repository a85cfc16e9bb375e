/** Tracked jobs between the nodes, workers and callers of the last release and of today, as real processes. */

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { describe, expect, onTestFinished, test } from 'vitest';
import { freeBasePort } from '../../src/cli/cluster/free-ports.ts';
import * as today from '../../src/client/node.ts';
import { start } from '../matrix/events/commands.ts';
import { builtRelease, hasCommit, ROOT } from './checkout.ts';

/** The last release without job records. */
const RELEASE = 'b49bbf1d';
const QUICK = { attempts: 3, backoff: { type: 'fixed', delayMs: 0 }, concurrency: 8 } as const;

type Age = 'old' | 'new';
/** What the handler does, and the number that it adds to the results of its children. */
type Task = { readonly n: number; readonly does?: 'fail once' | 'fail' | 'die once' | 'hang' | 'commit' };

async function clusterOf(ages: readonly Age[]) {
  const roots = { old: await builtRelease(RELEASE), new: ROOT };
  const older: typeof today = await import(pathToFileURL(join(roots.old, 'dist/client/node.js')).href);
  const libraries = { old: older, new: today };
  const dir = mkdtempSync(join(tmpdir(), 'odradek-releases-'));
  onTestFinished(() => rmSync(dir, { recursive: true, force: true, maxRetries: 10 }));
  const basePort = await freeBasePort(ages.length);
  const ids = ages.map((_, at) => at + 1);
  const addressOf = (id: number) => `127.0.0.1:${basePort + id}`;
  const startNode = (nodeId: number, age: Age) => {
    const file = join(dir, `${nodeId}.json`);
    const voters = ids.map((id) => `${id}@${addressOf(id)}`);
    const config = { nodeId, voters, port: basePort + nodeId, dataDir: join(dir, `${nodeId}`) };
    writeFileSync(file, JSON.stringify({ ...config, topicDefaults: { replicationFactor: ids.length } }));
    return start(['start', '--config', file], roots[age]);
  };
  const statusOf = (id: number) =>
    fetch(`http://${addressOf(id)}/insyncz`).then(({ status }) => status, String);
  const untilInSync = () => expect.poll(() => Promise.all(ids.map(statusOf))).toEqual(ids.map(() => 200));
  const nodes = ages.map((age, at) => startNode(at + 1, age));
  await untilInSync();

  const clientOf = (age: Age) => {
    const client = new libraries[age].Odradek({ bootstrap: ids.map((id) => `ws://${addressOf(id)}`) });
    onTestFinished(() => client.close({ timeoutMs: 0 }));
    return client;
  };
  return {
    clientOf,
    untilInSync,
    async upgrade(id: number, signal: NodeJS.Signals) {
      await nodes[id - 1]?.end(signal);
      nodes[id - 1] = startNode(id, 'new');
      await untilInSync();
    },
    /** Starts a worker, which logs each run as `id#attempt`. */
    work(age: Age, name: string, runs: string[], options: today.WorkerOptions = QUICK) {
      const queue = clientOf(age).queue<Task, number>(name);
      const handler: today.JobHandler<Task, number> = async ({ id, value, attempt }, context) => {
        const { n, does } = value;
        const isFirst = !runs.includes(`${id}#1`);
        runs.push(`${id}#${attempt}`);
        await context.progress({ n });
        if (does === 'fail' || (does === 'fail once' && isFirst)) throw new Error('try again');
        if (does === 'die once' && isFirst) throw new libraries[age].UnrecoverableError('hopeless');
        if (does === 'hang' && !context.signal.aborted)
          await new Promise((resolve) => context.signal.addEventListener('abort', resolve));
        if (does === 'hang') runs.push(`${id} ${context.signal.reason.code}`);
        if (does === 'commit')
          await context.transaction((transaction) => queue.add({ n: n + 1 }, { jobId: 'next', transaction }));
        return (await context.children<number>()).reduce((sum, { result = 0 }) => sum + result, n);
      };
      return queue.work(handler, options).on('failed', () => {});
    },
  };
}

type Cluster = Awaited<ReturnType<typeof clusterOf>>;

/** Uses everything that the release could do with tracked jobs. */
async function useReleasedFeatures({ clientOf, work }: Cluster, caller: Age, worker: Age): Promise<void> {
  const client = clientOf(caller);
  const queue = client.queue<Task, number>(`${caller}-caller-${worker}-worker`);
  await queue.configure({ attempts: QUICK.attempts, backoff: QUICK.backoff });
  await queue.add({ n: 1 }, { jobId: 'plain' });
  expect(await queue.add({ n: 2 }, { jobId: 'plain' })).toMatchObject({ duplicate: true });
  await queue.add({ n: 0 }, { jobId: 'cancelled' });
  expect(await queue.cancel('cancelled')).toBe(true);
  await queue.add({ n: 0 }, { jobId: 'delayed', delayMs: 3_600_000 });
  await queue.add({ n: 3 }, { jobId: 'delayed', delayMs: 200, replace: true });
  await queue.add({ n: 4, does: 'fail once' }, { jobId: 'retried' });
  await queue.add({ n: 5, does: 'die once' }, { jobId: 'redriven' });
  await queue.add({ n: 6, does: 'hang' }, { jobId: 'hanging' });
  await queue.add({ n: 7, does: 'commit' }, { jobId: 'committing' });
  const flow = (jobId: string, value: Task) =>
    queue.addFlow({ jobId, value: { n: 100 }, children: [{ value }, { value: { n: 20 }, delayMs: 100 }] });
  await flow('flow', { n: 10 });
  await flow('mended', { n: 11, does: 'die once' });
  await client
    .producer({ transactionalId: queue.name })
    .transaction((transaction) => queue.add({ n: 9 }, { jobId: 'committed', transaction }));

  const runs: string[] = [];
  work(worker, queue.name, runs);
  await expect.poll(() => queue.getJob('hanging')).toMatchObject({ state: 'running', progress: { n: 6 } });
  expect(await queue.cancel('hanging')).toBe(true);
  for (const id of ['redriven', 'mended']) await expect(queue.waitForJob(id)).rejects.toThrow('hopeless');
  await expect.poll(async () => (await queue.deadLetters.list()).letters.length).toBe(3);
  await queue.deadLetters.redrive('all');
  const results = {
    plain: 1,
    delayed: 3,
    retried: 4,
    redriven: 5,
    committing: 7,
    next: 8,
    committed: 9,
    flow: 130,
    mended: 131,
  };
  for (const [id, result] of Object.entries(results))
    await expect
      .poll(() => queue.getJob(id), { message: queue.name })
      .toMatchObject({ id, state: 'completed', result });
  await expect.poll(() => runs).toContain('hanging JOB_CANCELLED');
  const once = [...Object.keys(results), 'hanging', 'redriven'].map((id) => `${id}#1`);
  expect(runs.filter((run) => /^[a-z]+#/.test(run)).sort()).toEqual([...once, 'retried#2'].sort());
}

describe.runIf(hasCommit(RELEASE))(`tracked jobs with ${RELEASE}`, () => {
  test.each<[node: Age, ...[caller: Age, worker: Age][]]>([
    ['new', ['old', 'old'], ['old', 'new'], ['new', 'old']],
    ['old', ['old', 'new'], ['new', 'new']],
  ])('work on a node of the %s release, with callers and workers of either', async (node, ...pairs) => {
    const cluster = await clusterOf([node]);
    await Promise.all(pairs.map(([caller, worker]) => useReleasedFeatures(cluster, caller, worker)));
    if (node === 'new') return;
    const queue = cluster.clientOf('new').queue('newer');
    for (const call of [
      () => queue.add(1, { attempts: 2 }),
      () => queue.schedule('s', 1, { everyMs: 100, track: true }),
    ])
      await expect(call()).rejects.toThrow('feature level 18');
  });

  test('an old worker runs jobs with a priority, an updated value and a tracked schedule', async () => {
    const { clientOf, work } = await clusterOf(['new']);
    const queue = clientOf('new').queue<Task, number>('jobs');
    for (const priority of [30, 10, 40, 20]) await queue.add({ n: 0 }, { jobId: `p${priority}`, priority });
    await queue.add({ n: 1 }, { jobId: 'updated' });
    await queue.updateJob('updated', { value: { n: 2 } });
    const runs: string[] = [];
    work('old', 'jobs', runs, { ...QUICK, concurrency: 1 });
    expect(await queue.waitForJob('updated')).toBe(2);
    await queue.waitForJob('p40');
    expect(runs.filter((run) => run !== 'updated#1')).toEqual(['p10#1', 'p20#1', 'p30#1', 'p40#1']);
    await queue.schedule('s', { n: 3 }, { everyMs: 100, track: true });
    await expect.poll(() => runs.length).toBeGreaterThan(5);
    expect(
      await clientOf('old')
        .queue('jobs')
        .waitForJob(runs[5]?.replace('#1', '') ?? ''),
    ).toBe(3);
  });

  test.each([0, 3_600_000])(
    "an old worker with a backoff of %i ms stops at a job's own attempts, and leaves one dead letter",
    async (delayMs) => {
      const { clientOf, work } = await clusterOf(['new']);
      const queue = clientOf('new').queue<Task, number>('jobs');
      await queue.add({ n: 1, does: 'fail once' }, { jobId: 'once', attempts: 1 });
      const runs: string[] = [];
      work('old', 'jobs', runs, { attempts: 5, backoff: { type: 'fixed', delayMs } });
      await expect(queue.waitForJob('once')).rejects.toThrow('try again');
      const { deadLetters } = clientOf('old').queue('jobs');
      await expect.poll(async () => (await deadLetters.list()).letters).toMatchObject([{ id: 'once' }]);
      await deadLetters.redrive('all');
      await expect.poll(() => queue.getJob('once')).toMatchObject({ state: 'completed', result: 1 });
      expect(runs).toEqual(['once#1', 'once#1']);
      expect((await deadLetters.list()).letters).toEqual([]);
    },
  );

  test('each job runs once while its status topic moves between the releases in a rolling upgrade', async () => {
    const { clientOf, work, upgrade, untilInSync } = await clusterOf(['old', 'old', 'old']);
    const queues = {
      old: clientOf('old').queue<Task, number>('jobs'),
      new: clientOf('new').queue<Task, number>('jobs'),
    };
    const admin = clientOf('new').admin();
    const runs: string[] = [];
    for (const age of ['old', 'new'] as const) work(age, 'jobs', runs);
    const expected = { runs: [] as string[], results: new Map<string, number>() };
    const parked: string[] = [];
    /** Adds one job of each kind. The parked flow waits across all leaders, until it is promoted at the end. */
    const addRound = async (n: number) => {
      const queue = n % 2 === 0 ? queues.old : queues.new;
      const children = [{ value: { n: 1 } }, { value: { n: 2 }, delayMs: n % 5 === 0 ? 3_600_000 : 700 }];
      const [flow] = await Promise.all([
        queue.addFlow({ jobId: `flow-${n}`, value: { n }, children }),
        queue.add({ n }, { jobId: `now-${n}` }),
        queue.add({ n }, { jobId: `delayed-${n}`, delayMs: 1_000 }),
        queue.add({ n, does: 'fail once' }, { jobId: `retried-${n}` }),
      ]);
      const results = { [flow.id]: n + 3, [`now-${n}`]: n, [`delayed-${n}`]: n, [`retried-${n}`]: n };
      for (const [id, result] of Object.entries(results)) expected.results.set(id, result);
      const ids = [...Object.keys(results), ...flow.children.map(({ id }) => id)];
      expected.runs.push(...ids.map((id) => `${id}#1`), `retried-${n}#2`);
      if (n % 5 === 0) parked.push(flow.children[1]?.id ?? '');
      await queue.waitForJob(`retried-${n}`);
    };
    const dying = { n: 5, does: 'die once' } as const;
    await queues.old.add(dying, { jobId: 'dead' });
    const mended = await queues.old.addFlow({
      jobId: 'mended',
      value: { n: 1 },
      children: [{ value: dying }],
    });
    let [rounds, isLoading] = [0, true];
    await addRound(rounds++);
    const load = (async () => {
      while (isLoading) await addRound(rounds++);
    })();
    const lead = async (id: number) => {
      const partition = { topic: 'jobs.status', partition: 0 };
      await untilInSync();
      await admin.alterPartitionReassignments([
        { ...partition, replicas: [id, ...[1, 2, 3].filter((each) => each !== id)] },
      ]);
      const elect = async () => {
        await admin.electLeaders([partition]);
        return (await admin.describeTopics([partition.topic]))[0]?.partitions[0]?.leader;
      };
      await expect.poll(elect).toBe(id);
      const before = rounds;
      await expect.poll(() => rounds).toBeGreaterThan(before + 3);
    };
    const roll = async () => {
      await upgrade(1, 'SIGTERM');
      for (const id of [1, 2, 1, 3, 1]) await lead(id);
      await upgrade(2, 'SIGTERM');
      for (const id of [3, 2, 3]) await lead(id);
      await upgrade(3, 'SIGTERM');
      await expect.poll(() => queues.new.countJobs()).toBeDefined();
      for (const id of [1, 2]) await lead(id);
    };
    await Promise.all([load, roll().finally(() => (isLoading = false))]);

    for (const id of parked) expect(await queues.new.promote(id)).toBe(true);
    expect(await queues.new.getJob('dead')).toMatchObject({ state: 'failed', value: dying });
    expect(await queues.new.deadLetters.redrive('all')).toMatchObject({ count: 3 });
    expected.results.set('dead', 5).set('mended', 6);
    expected.runs.push(
      'mended#1',
      ...['dead', mended.children[0]?.id].flatMap((id) => [`${id}#1`, `${id}#1`]),
    );
    for (const [id, result] of expected.results) expect(await queues.old.waitForJob(id), id).toBe(result);
    expect(runs.sort()).toEqual(expected.runs.sort());
    expect(await queues.new.countJobs()).toMatchObject({
      completed: 6 * rounds + 3,
      waiting: 0,
      failed: 0,
      cancelled: 0,
    });
  });
});
