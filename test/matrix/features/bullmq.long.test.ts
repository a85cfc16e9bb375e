/** BullMQ's jobs, delays, retries, flows across queues and job schedulers run once, and each has its event. */
import { context, propagation, trace } from '@opentelemetry/api';
import { FlowProducer, type Job, Queue, QueueEvents, type Telemetry, Worker } from 'bullmq';
import { odradekBackend } from '../../../src/integrations/bullmq/index.ts';
import { type Ledger, listed } from '../ledger.ts';
import { MARKER, NOT_DUE } from '../people.ts';
import { testRow } from '../row.ts';
import { type Site, textOf } from '../site.ts';

interface Mail {
  readonly n: number;
  readonly part?: number;
}

const QUEUES = ['mails', 'parts'];
const isFlow = (n: number) => n % 4 === 1;
const isDelayed = (n: number) => n % 4 === 2;
const isRetried = (n: number) => n % 3 === 0;
const taskOf = ({ n, part }: Mail) => (part === undefined ? `${n}` : `${n}/${part}`);
const itemOf = (id = '') => (id.startsWith('mail-') ? [Number(id.slice('mail-'.length))] : []);

/** Only BullMQ's own option puts a processor into a span. It sends the context with the job's options. */
const TELEMETRY = {
  tracer: {
    startSpan(name, _options, parent) {
      const span = trace.getTracer('bullmq').startSpan(name, {}, parent);
      return Object.assign(span, { setSpanOnContext: (within: never) => trace.setSpan(within, span) });
    },
  },
  contextManager: {
    active: () => context.active(),
    with: (within, action) => context.with(within, action as never),
    fromMetadata: (within, text) => propagation.extract(within, JSON.parse(text)),
    getMetadata(within) {
      const carrier = {};
      propagation.inject(within, carrier);
      return JSON.stringify(carrier);
    },
  },
} as Telemetry;

/** Returns the options and the backend of BullMQ's objects in one process, and a function that registers them. */
function processOf(site: Site, ledger: Ledger, user?: string) {
  return {
    options: { connection: {}, ...(site.tracing && { telemetry: TELEMETRY }) },
    backend: odradekBackend(site.client(user)),
    own<T extends { close(): Promise<void> }>(object: T): T {
      (object as unknown as Queue).on('error', (error) => ledger.problems.add(`an error: ${textOf(error)}`));
      site.onClose(() => object.close());
      return object;
    },
  };
}

testRow('bullmq', {
  inputs: QUEUES,
  lagging: ['mails.status'],
  isIdempotent: true,
  grants: QUEUES.flatMap((name) => [
    { user: 'web', role: 'caller', name },
    { user: 'mailer', role: 'worker', name },
  ]),
  create(ledger) {
    let announced: number[] = [];
    /** Events expire within the erasure deadline, so a later listener cannot replay these. */
    let expired: number[] = [];
    let lastTickMs = 0;
    return {
      startWriter(site) {
        const { options, backend, own } = processOf(site, ledger, 'web');
        const mails = own(new Queue('mails', options, backend));
        const flows = own(new FlowProducer(options, backend));
        return (n) => {
          const opts = { jobId: `mail-${n}`, attempts: 2, backoff: 50 };
          if (!isFlow(n)) return mails.add('send', { n }, { ...opts, delay: isDelayed(n) ? 200 : 0 });
          const children = [1, 2].map((part) => ({
            name: 'render',
            queueName: 'parts',
            data: { n, part },
            opts: { jobId: `part-${n}-${part}` },
          }));
          return flows.add({ name: 'send', queueName: 'mails', data: { n }, opts, children });
        };
      },

      async startReaders(site) {
        const { options, backend, own } = processOf(site, ledger, 'mailer');
        const run = async (job: Job<Mail>) => {
          if (job.name === 'tick') {
            if (ledger.isFinal(`${job.id}`)) ledger.problems.add('a finished tick ran again');
            lastTickMs = Date.now();
            return 0;
          }
          const { n, part } = job.data;
          ledger.ran(n, taskOf(job.data));
          if (part !== undefined) return part;
          if (isRetried(n) && job.attemptsMade === 0) throw new Error('no connection');
          return Object.values(await job.getChildrenValues<number>()).reduce((sum, each) => sum + each, n);
        };
        // A restored job that was running returns once its lock has expired.
        const limits = { concurrency: 4, lockDuration: 15_000, stalledInterval: 1_000 };
        for (const name of QUEUES)
          own(new Worker(name, run, { ...options, ...limits }, backend)).on('completed', (job) =>
            ledger.finished(job.name === 'tick' ? `${job.id}` : taskOf(job.data)),
          );
        const seen = [...expired];
        announced = seen;
        own(new QueueEvents('mails', { connection: {}, lastEventId: '0-0' }, backend)).on(
          'completed',
          ({ jobId }) => seen.push(...itemOf(jobId)),
        );
        const tick = { name: 'tick', opts: { removeOnComplete: true } };
        await own(new Queue('mails', options, backend)).upsertJobScheduler('ticks', { every: 500 }, tick);
      },

      async check(site, sinceMs) {
        const mails = new Queue('mails', { connection: {} }, odradekBackend(site.client()));
        const jobs = await mails.getCompleted().finally(() => mails.close());
        const wrong = jobs.filter(
          ({ data: { n }, returnvalue, attemptsMade }) =>
            returnvalue !== (isFlow(n) ? n + 3 : n) || attemptsMade !== (isRetried(n) ? 2 : 1),
        );
        return [
          ...ledger.exactlyOnce(
            'completed jobs',
            jobs.map(({ data }) => data.n),
          ),
          ...ledger.atLeastOnce('runs', ledger.finishedItems),
          ...ledger.exactlyOnce('events', announced),
          ...listed(
            'jobs: wrong',
            wrong.map(({ id }) => id),
          ),
          ...(lastTickMs < sinceMs ? ['the job scheduler has stopped'] : []),
        ];
      },

      async addPerson(site) {
        expired = [...announced];
        const { options, backend, own } = processOf(site, ledger);
        const job = await own(new Queue('mails', options, backend)).add('send', MARKER, {
          delay: NOT_DUE.delayMs,
        });
        await job.log(MARKER);
        await job.updateProgress({ to: MARKER });
        return { marker: MARKER, erase: () => job.remove() };
      },

      remove: ({ admin }) => Promise.all(QUEUES.map((name) => admin.deleteQueue(name))),
    };
  },
});
