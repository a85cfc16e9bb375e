/**
 * Copies the unfinished and failed jobs, the job schedulers and the limits of one BullMQ queue from Redis to Odradek:
 *
 *     node copy-from-redis.mjs redis://127.0.0.1:6379 ws://127.0.0.1:7001 QUEUE [PREFIX]
 *
 * Stop the queue's producers and workers on both sides first. No job in Redis is changed. The Odradek queue
 * QUEUE-copied lists what has been copied, so another run copies only the rest, even if the copies have run since.
 * Exits with 1 if it has left jobs behind. Requires `bullmq` and `ioredis`.
 */
import { Queue, UnrecoverableError, Worker } from 'bullmq';
import { odradekBackend } from 'odradek/bullmq';

const PAGE = 500;
/** An active job without a worker has stalled, so it runs again. */
const STATES = ['failed', 'active', 'waiting', 'prioritized', 'delayed', 'waiting-children'];

const [url, bootstrap, name, prefix = 'bull'] = process.argv.slice(2);
if (!name) {
  console.error('Usage: node copy-from-redis.mjs REDIS_URL ODRADEK_BOOTSTRAP QUEUE [PREFIX]');
  process.exit(2);
}
const odradek = odradekBackend({ edition: 2027, bootstrap });
// The backend reads the database from the URL, so the copies are in the queue that the application opens.
const options = { connection: { url }, prefix, skipMetasUpdate: true };
const source = new Queue(name, options);
const target = new Queue(name, options, odradek);
const ledger = new Queue(`${name}-copied`, options, odradek);
const counts = { copied: 0, 'copied earlier': 0, 'left behind': 0 };
let failer;

/** The effect of `copy` must be idempotent, because the script can be killed before it has updated the ledger. */
async function once(what, copy) {
  const jobId = encodeURIComponent(what);
  if (await ledger.getJob(jobId)) return counts['copied earlier']++;
  try {
    await copy();
    await ledger.add('copied', {}, { jobId });
    counts.copied++;
  } catch (error) {
    console.error(`Not copied: ${what}: ${error.message}`);
    counts['left behind']++;
  }
}

async function copyJob(job, state) {
  const children = Object.values(await job.getDependenciesCount());
  if (job.parentKey || state === 'waiting-children' || children.some((count) => count > 0))
    throw new Error('it belongs to a flow, which must finish in Redis');
  const { repeat, repeatJobKey, prevMillis, deduplication, ...kept } = job.opts;
  // BullMQ rejects an integer as a custom id.
  const jobId = /^\d+$/.test(job.id) || job.repeatJobKey ? `redis-${job.id.replaceAll(':', '-')}` : job.id;
  const opts = { ...kept, jobId, delay: 0, lifo: false, priority: job.priority, timestamp: job.timestamp };
  if (state === 'failed') return await copyFailed(job, opts);
  if (state === 'delayed') opts.delay = (job.processedOn ?? job.timestamp) + job.delay - job.timestamp;
  if (opts.attempts) opts.attempts = Math.max(1, opts.attempts - job.attemptsMade);
  if (deduplication && (await source.getDeduplicationJobId(deduplication.id)) === job.id)
    opts.deduplication = deduplication;
  await target.add(job.name, job.data, opts);
}

/** Only a worker can fail a job, so the copy is added at the head of the queue and claimed at once. */
async function copyFailed(job, opts) {
  if ((await target.getJobState(opts.jobId)) === 'failed') return;
  if (await target.isPaused()) throw new Error('a failed job cannot be copied while the target is paused');
  failer ??= new Worker(name, null, { ...options, autorun: false }, odradek);
  await target.remove(opts.jobId);
  await target.add(job.name, job.data, { ...opts, lifo: true, priority: 0 });
  const claimed = await failer.getNextJob('copy', { block: false });
  if (claimed?.id !== opts.jobId) {
    await claimed?.moveToWait('copy');
    await target.remove(opts.jobId);
    throw new Error('its copy could not be claimed; run the script again in a minute');
  }
  const error = Object.assign(new UnrecoverableError(job.failedReason), { stack: job.stacktrace?.at(-1) });
  await claimed.moveToFailed(error, 'copy', false);
}

const nextJobIdOf = ({ key, next }) => `repeat:${key}:${next}`;

/** The copy creates its own job for the next iteration, unless that has already started in Redis. */
async function copyScheduler(scheduler) {
  const { key, next, pattern, every, tz, endDate, limit, iterationCount = 1, template } = scheduler;
  const isPending = (await source.getJob(nextJobIdOf(scheduler)))?.attemptsStarted === 0;
  const repeat = { pattern, every, tz, endDate };
  if (limit) repeat.limit = limit - iterationCount + (isPending ? 1 : 0);
  if (repeat.limit <= 0) return;
  if (endDate < Date.now()) {
    if (isPending) throw new Error('it has ended, and its last job is still waiting');
    return;
  }
  if (every) repeat.startDate = Math.max(isPending ? next : next + every, Date.now());
  else if (isPending && next <= Date.now()) repeat.immediately = true;
  else repeat.startDate = Math.max(isPending ? next - 1 : next, Date.now());
  await target.upsertJobScheduler(key, repeat, { name: scheduler.name, ...template });
}

async function copyLimits() {
  const [concurrency, rate] = [await source.getGlobalConcurrency(), await source.getGlobalRateLimit()];
  if (concurrency) await target.setGlobalConcurrency(concurrency);
  if (rate) await target.setGlobalRateLimit(rate.max, rate.duration);
  if (await source.isPaused()) await target.pause();
}

try {
  if ((await source.getWorkersCount()) + (await target.getWorkersCount()) > 0)
    throw new Error(`Stop the workers of ${name} on Redis and on Odradek first.`);
  const schedulers = await source.getJobSchedulers();
  const nextJobIds = new Set(schedulers.map(nextJobIdOf));
  for (const state of STATES)
    for (let start = 0; start < (await source.getJobCountByTypes(state)); start += PAGE)
      for (const job of await source.getJobs([state], start, start + PAGE - 1, true))
        if (job && (job.attemptsStarted > 0 || !nextJobIds.has(job.id)))
          await once(`job ${job.id} of ${job.timestamp}`, () => copyJob(job, state));
  for (const scheduler of schedulers)
    await once(`scheduler ${scheduler.key}`, () => copyScheduler(scheduler));
  await once('limits', copyLimits);
  console.log(counts);
  console.log(
    'Never copied: completed jobs, logs, progress, events, metrics and the count of attempts made.',
  );
  if (counts['left behind'] > 0) process.exitCode = 1;
} finally {
  await Promise.all([source, target, ledger, failer].map((each) => each?.close()));
}
