/**
 * The client process of one queue system. It runs the workloads that its parent requests, through the
 * system's adapter in this directory, and stays alive between them so that its code stays warm.
 */
import { randomBytes, randomUUID } from 'node:crypto';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';

const JOB_BYTES = 100;
const CONCURRENCY = 100;
const CHUNK = 1_000;
const DAY_MS = 86_400_000;
/** Leaves time to add the jobs before the first one is due. */
const FIRST_DUE_MS = 2_000;

const [adapter, packages, address, nodes] = process.argv.slice(2);
const { open } = await import(`./${adapter}.mjs`);
const queue = await open(createRequire(join(packages, 'package.json')), address, Number(nodes));

const paddings = Array.from({ length: CHUNK }, () => randomBytes(JOB_BYTES).toString('base64'));
const valueOf = (n) => ({ n, text: paddings[n % CHUNK].slice(0, JOB_BYTES - `{"n":${n},"text":""}`.length) });

async function addAll(jobs, dueMsOf = () => undefined) {
  for (let first = 0; first < jobs; first += CHUNK) {
    const numbers = Array.from({ length: Math.min(CHUNK, jobs - first) }, (_, index) => first + index);
    await queue.addMany(numbers.map((n) => ({ value: valueOf(n), dueMs: dueMsOf(n) })));
  }
}

/** Runs a worker until it has handled every job, and the server has confirmed the acknowledgements. */
async function workOff(jobs, onJob) {
  const isHandled = new Uint8Array(jobs);
  let left = jobs;
  let onLast;
  const last = new Promise((resolve) => {
    onLast = resolve;
  });
  const worker = await queue.work(({ n }) => {
    if (isHandled[n]) return;
    isHandled[n] = 1;
    onJob(n);
    if (--left === 0) onLast();
  }, CONCURRENCY);
  await last;
  await worker.close();
}

/** Opens a queue with a ready worker. `completed` resolves once the server has confirmed that many jobs. */
async function serve(name, concurrency) {
  let count = 0;
  let onProgress = () => {};
  const served = await queue.serve(name, concurrency, () => {
    count++;
    onProgress();
  });
  const completed = (jobs) =>
    new Promise((resolve) => {
      onProgress = () => count >= jobs && resolve();
      onProgress();
    });
  return { ...served, completed };
}

let ids = 0;

/** Unless it says otherwise, a workload returns durations in milliseconds. */
const WORKLOADS = {
  /** Returns the number of jobs and the time until the last one was completed. `option` names their id option. */
  async application(addingMs, callers, option) {
    const { add, completed, close } = await serve(`${option}-${callers}`, callers);
    const addOne = (n) => add(valueOf(n), option === 'none' ? undefined : { [option]: randomUUID() });
    // The first job waits for topics and connections.
    await addOne(0);
    await completed(1);
    let jobs = 0;
    const startMs = performance.now();
    const call = async () => {
      while (performance.now() < startMs + addingMs) await addOne(++jobs);
    };
    await Promise.all(Array.from({ length: callers }, call));
    await completed(1 + jobs);
    const ms = performance.now() - startMs;
    await close();
    return [jobs, ms];
  },

  /** Leaves queues with workers behind, each of which has run one job. */
  async idle(queues) {
    let next = 0;
    const open = async () => {
      while (next < queues) {
        const { add, completed } = await serve(`idle-${next++}`, 1);
        await add(valueOf(0));
        await completed(1);
      }
    };
    await Promise.all(Array.from({ length: CONCURRENCY }, open));
    return [];
  },

  async add(jobs) {
    const startMs = performance.now();
    await addAll(jobs);
    return [performance.now() - startMs];
  },

  /** Adds jobs that the server tracks by id, from two callers. */
  async backlog(jobs, bytes, hasRandomIds) {
    const nextId = hasRandomIds ? randomUUID : () => `job-${ids++}`;
    const text = randomBytes(bytes).toString('base64').slice(0, bytes - 2);
    let left = jobs;
    const call = async () => {
      while (left > 0) {
        const length = Math.min(left, CHUNK, Math.ceil(2 ** 20 / bytes));
        left -= length;
        await queue.addTracked(Array.from({ length }, () => ({ value: text, jobId: nextId() })));
      }
    };
    await Promise.all([call(), call()]);
    return [];
  },

  /** Returns the number of those jobs. */
  waiting: async () => [await queue.countWaiting()],

  /** The time counts from the first job, so it excludes the worker's startup. */
  async finish(jobs) {
    let startMs;
    await workOff(jobs, () => {
      startMs ??= performance.now();
    });
    return [performance.now() - startMs];
  },

  /** Adds one job at a time and returns the time from each `add` to its handler. */
  async latency(jobs, pauseMs) {
    const latencies = [];
    let onHandled;
    const working = workOff(jobs, () => onHandled(performance.now()));
    for (let n = 0; n < jobs; n++) {
      const handled = new Promise((resolve) => {
        onHandled = resolve;
      });
      const startMs = performance.now();
      await queue.add(valueOf(n));
      latencies.push((await handled) - startMs);
      if (pauseMs > 0) await sleep(pauseMs);
    }
    await working;
    // The first job also waited for the worker to start.
    return latencies.slice(1);
  },

  /** Adds jobs that are due in 1 to 30 days, in random order. */
  async delay(jobs) {
    const startMs = performance.now();
    const dueMs = () => Date.now() + Math.round((1 + 29 * Math.random()) * DAY_MS);
    // Two callers keep both the client and the server busy.
    await Promise.all([addAll(Math.floor(jobs / 2), dueMs), addAll(Math.ceil(jobs / 2), dueMs)]);
    return [performance.now() - startMs];
  },

  /** Adds jobs of which one is due every millisecond, and returns how late each one reached the handler. */
  async lateness(jobs) {
    const firstMs = Date.now() + FIRST_DUE_MS;
    const late = [];
    const working = workOff(jobs, (n) => late.push(Date.now() - firstMs - n));
    await addAll(jobs, (n) => firstMs + n);
    await working;
    return late;
  },
};

process.on('message', async ([name, ...args]) => process.send(await WORKLOADS[name](...args)));
process.on('disconnect', () => process.exit());
process.send([]);
