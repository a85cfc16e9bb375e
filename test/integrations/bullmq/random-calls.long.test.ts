/**
 * Makes the same seeded calls on Valkey and on Odradek, and compares each result and then all jobs. It avoids the
 * differences that the guide lists. `BULLMQ_SEEDS=100` runs more seeds.
 */
import { createRequire } from 'node:module';
import { join } from 'node:path';
import type * as BullMq from 'bullmq';
import * as fc from 'fast-check';
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { odradekBackend } from '../../../src/integrations/bullmq/index.ts';
import { condaProgram, npmProject } from '../../compat/client-packages.ts';
import { VALKEY_VERSION, Valkey } from '../../counterparts/valkey.ts';
import { HOUR_MS, useCluster } from './support.ts';

const SEEDS = Number(process.env.BULLMQ_SEEDS ?? 6);
const CALLS = 80;
const LOCK = 'lock';
const STATES = [
  'waiting',
  'prioritized',
  'delayed',
  'active',
  'waiting-children',
  'completed',
  'failed',
] as const;
const { version } = createRequire(import.meta.url)('bullmq/package.json');
const project =
  condaProgram('valkey-server', VALKEY_VERSION, 'valkey-server') &&
  npmProject(`bullmq@${version}`, 'ioredis@6.2.0');

interface Step {
  readonly queue: BullMq.Queue;
  readonly other: BullMq.Queue;
  readonly worker: BullMq.Worker;
  readonly flows: BullMq.FlowProducer;
  readonly at: number;
  readonly n: number;
  /** Returns one of the queue's jobs in these states. */
  pick(...states: BullMq.JobType[]): Promise<BullMq.Job | undefined>;
}

const JOB_OPTIONS: readonly BullMq.JobsOptions[] = [
  {},
  { lifo: true },
  { priority: 1 },
  { priority: 2 },
  { delay: 5_500 },
  { delay: HOUR_MS },
  { jobId: 'custom' },
  { attempts: 2 },
  { attempts: 3, backoff: { type: 'exponential', delay: 2_100 } },
  { deduplication: { id: 'once' } },
  { removeOnComplete: true, removeOnFail: true },
  { keepLogs: 1 },
];
const CHILD_OPTIONS = [
  {},
  { ignoreDependencyOnFailure: true },
  { removeDependencyOnFailure: true },
  { failParentOnFailure: true },
];
const nth = <T>(items: readonly T[], n: number) => items[n % items.length] as T;

function viewOf(job: BullMq.Job | undefined) {
  if (!job) return undefined;
  const { stacktrace: _stack, opts, ...fields } = job.toJSON();
  return JSON.parse(
    JSON.stringify({ ...fields, attempts: opts.attempts, backoff: opts.backoff }, (name, value) =>
      name === 'backend' ? undefined : value,
    ),
  );
}

const OPERATIONS: Readonly<Record<string, (step: Step) => Promise<unknown>>> = {
  add: async ({ queue, n }) => (await queue.add('job', { n }, nth(JOB_OPTIONS, n))).id,
  addBulk: async ({ queue, n }) =>
    (
      await queue.addBulk([n, n + 5].map((data) => ({ name: 'bulk', data, opts: nth(JOB_OPTIONS, data) })))
    ).map(({ id }) => id),
  // The ids ascend, because Redis lists parents of the same millisecond by id.
  async addFlow({ flows, queue, other, at, n }) {
    const leaf = {
      name: 'leaf',
      queueName: queue.name,
      opts: { jobId: `flow-${at}-3`, ...nth(CHILD_OPTIONS, n) },
    };
    const child = {
      name: 'child',
      queueName: nth([queue, other, other], n).name,
      opts: { jobId: `flow-${at}-2` },
      children: [leaf],
    };
    await flows.add({
      name: 'root',
      queueName: queue.name,
      opts: { jobId: `flow-${at}-1` },
      children: [child],
    });
  },
  claim: async ({ worker }) => viewOf(await worker.getNextJob(LOCK, { block: false })),
  complete: async ({ pick, n }) => void (await (await pick('active'))?.moveToCompleted({ n }, LOCK, false)),
  fail: async ({ pick, n }) =>
    void (await (await pick('active'))?.moveToFailed(new Error(`error ${n}`), LOCK, false)),
  postpone: async ({ pick }) => (await pick('active', 'completed'))?.moveToDelayed(Date.now() + 3_300, LOCK),
  promote: async ({ pick }) => (await pick('delayed', 'active'))?.promote(),
  changeDelay: async ({ pick }) => (await pick('delayed', 'failed'))?.changeDelay(7_700),
  changePriority: async ({ pick, n }) =>
    (await pick('waiting', 'prioritized'))?.changePriority({ priority: n % 3 }),
  async retry({ pick }) {
    const job = await pick('failed');
    if (!job?.priority) await job?.retry();
  },
  updateData: async ({ pick, n }) => (await pick(...STATES))?.updateData({ updated: n }),
  progress: async ({ pick, n }) => (await pick(...STATES))?.updateProgress(n),
  async log({ pick, queue, n }) {
    const job = await pick(...STATES);
    return [await job?.log(`line ${n}`), await queue.getJobLogs(job?.id ?? 'unknown')];
  },
  dependencies: async ({ pick }) => (await pick('waiting-children', 'waiting'))?.getDependenciesCount(),
  remove: async ({ pick, queue }) => queue.remove((await pick(...STATES))?.id ?? 'unknown'),
  clean: ({ queue, n }) => queue.clean(2_500, n % 3, 'completed'),
  pause: ({ queue, n }) => (n % 4 === 0 ? queue.pause() : queue.resume()),
  limit: ({ queue, n }) => queue.setGlobalConcurrency(2 + (n % 3)),
  counts: ({ queue }) =>
    Promise.all([queue.getJobCounts(), queue.getCountsPerPriority([0, 1, 2]), queue.isMaxed()]),
};
const FREQUENT = ['add', 'claim', 'claim', 'complete', 'fail'];
const NAMES = [...Object.keys(OPERATIONS), ...FREQUENT, ...FREQUENT];

/** Returns a function that makes one call, and returns its outcome and all jobs. */
function open(options: BullMq.WorkerOptions, backend?: BullMq.BackendFactory) {
  const { Queue, Worker, FlowProducer }: typeof BullMq = createRequire(join(project as string, 'main.js'))(
    'bullmq',
  );
  const factory = backend as never;
  const queues = ['a', 'b'].map((name) => new Queue(name, options, factory) as BullMq.Queue);
  const workers = queues.map(
    ({ name }) => new Worker(name, null, { ...options, lockDuration: HOUR_MS }, factory) as BullMq.Worker,
  );
  const flows = new FlowProducer(options, factory) as BullMq.FlowProducer;
  onTestFinished(
    async () => void (await Promise.all([...queues, ...workers, flows].map((each) => each.close()))),
  );
  return async (name: string, side: number, n: number, at: number) => {
    const queue = nth(queues, side);
    const pick: Step['pick'] = async (...states) => nth(await queue.getJobs(states), n);
    const step = { queue, other: nth(queues, side + 1), worker: nth(workers, side), flows, at, n, pick };
    const result = await OPERATIONS[name]?.(step).catch((error: Error) => error.message);
    const lists = queues.flatMap((each) =>
      STATES.map(async (state) => [`${each.name} ${state}`, (await each.getJobs(state)).map(viewOf)]),
    );
    return { result, ...Object.fromEntries(await Promise.all(lists)) };
  };
}

describe.skipIf(!project)('random calls', () => {
  const bull = useCluster();
  let valkey: Valkey;
  beforeAll(async () => {
    valkey = await Valkey.start();
  });
  afterAll(() => valkey.stop());

  test.for(Array.from({ length: SEEDS }, (_, at) => at + 1))(
    'have the same effects as on Valkey, seed %i',
    { timeout: 120_000 },
    async (seed) => {
      vi.useFakeTimers({ toFake: ['Date'] });
      onTestFinished(() => void vi.useRealTimers());
      const options = {
        prefix: `seed${seed}`,
        connection: { host: '127.0.0.1', port: valkey.port, db: seed % 2 },
      };
      const sides = [open(options), open(options, odradekBackend(bull.cluster().client()))];
      const call = fc.noBias(fc.tuple(fc.constantFrom(...NAMES), fc.constantFrom(0, 0, 1), fc.nat(999)));
      for (const [at, args] of (await fc.sample(call, { seed, numRuns: CALLS })).entries()) {
        vi.setSystemTime(Date.now() + 1_000);
        const [expected, found] = await Promise.all(sides.map((side) => side(...args, at)));
        expect(found, `call ${at}: ${args.join(' ')}`).toEqual(expected);
      }
    },
  );
});
