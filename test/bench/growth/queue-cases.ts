/** The growth of queues: in their jobs of each kind, and in their number. */
import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { type AddOptions, type Queue, string } from '../../../src/client/node.ts';
import { type Case, concurrently, countOf, inBatches, range, type Trial, until, VALUE } from './trial.ts';

const HOUR_MS = 3_600_000;

const queueOf = ({ client }: Trial, name = 'jobs'): Queue<string> => client.queue(name, { value: string });

const add = (queue: Queue<string>, count: number, optionsOf = (_n: number): AddOptions => ({})) =>
  inBatches(count, (numbers) => queue.addMany(numbers.map((n) => ({ value: VALUE, ...optionsOf(n) }))));

async function work(queue: Queue<string>, count: number): Promise<void> {
  let done = 0;
  const worker = queue.work(() => void done++, { concurrency: 200 });
  await until(() => done >= count);
  await worker.close();
}

const backlog = (size: number, optionsOf: (n: number) => AddOptions): Case => ({
  size,
  unit: 'jobs',
  async run(trial) {
    const queue = queueOf(trial);
    await trial.measure('add', 'linear', () => add(queue, trial.size, optionsOf));
    await trial.measureRestart('constant', () => queue.add(VALUE, optionsOf(trial.size)));
    await trial.measure('work', 'linear', () => work(queue, trial.size));
  },
});

/** Gives a new queue a worker, which stays, and a tracked job. */
async function setUp(trial: Trial, name: string): Promise<void> {
  const queue = queueOf(trial, name);
  await queue.add(VALUE, { jobId: 'first' });
  await new Promise<void>((resolve) => queue.work(() => resolve()));
}

export const QUEUE_CASES: Readonly<Record<string, Case>> = {
  jobs: backlog(20_000, () => ({})),
  tracked: backlog(3000, (n) => ({ jobId: `job-${n}` })),
  delayed: {
    size: 20_000,
    unit: 'jobs',
    async run(trial) {
      const queue = queueOf(trial);
      const mixed = (n: number) => ({ delayMs: HOUR_MS + ((n * 7_919_011) % HOUR_MS) });
      await trial.measure('add', 'linear', () => add(queue, trial.size, mixed));
      await trial.measure('list', 'linear', async () =>
        assert.equal(await countOf(queue.delayed()), trial.size),
      );
      await trial.measure('cancel an unknown id', 'constant', () => trial.admin.cancelJob('jobs', 'unknown'));
      await trial.measureRestart('linear', () => queue.cancel('unknown'));
    },
  },
  deduplication: {
    size: 5000,
    unit: 'ids',
    async run(trial) {
      const queue = queueOf(trial);
      const once = (n: number) => ({ deduplication: { id: `id-${n}`, ms: HOUR_MS } });
      await trial.measure('add', 'linear', () => add(queue, trial.size, once));
      await trial.measureRestart('linear', () => queue.add(VALUE, once(0)));
    },
  },
  schedules: {
    size: 500,
    unit: 'schedules',
    async run(trial) {
      const queue = queueOf(trial);
      await trial.measure('create, and run as many jobs', 'linear', async () => {
        await concurrently(trial.size, (n) => queue.schedule(`id-${n}`, VALUE, { everyMs: 3000 }));
        await work(queue, trial.size);
      });
    },
  },
  flows: {
    size: 500,
    unit: 'children',
    async run(trial) {
      const queue = queueOf(trial);
      const children = range(trial.size).map(() => ({ value: VALUE }));
      // The lookup waits for the key index, which is otherwise built during this step or the next.
      await trial.measure('add', 'linear', async () =>
        queue.getJob((await queue.addFlow({ value: VALUE, children })).id),
      );
      await trial.measure('work', 'linear', () => work(queue, trial.size + 1));
    },
  },
  'dead-letters': {
    size: 2000,
    unit: 'letters',
    async run(trial) {
      const queue = queueOf(trial);
      await queue.configure({ attempts: 1 });
      await add(queue, trial.size);
      await trial.measure('fail', 'linear', async () => {
        const worker = queue.work(() => assert.fail('rejected'), { concurrency: 200 });
        worker.on('failed', () => {});
        await until(async () => (await queue.describe()).dead === trial.size);
        await worker.close();
      });
      await trial.measure('list a page', 'constant', () => trial.admin.listDeadLetters('jobs'));
      await trial.measure('redrive', 'linear', () => queue.deadLetters.redrive('all'));
    },
  },
  queues: {
    size: 50,
    unit: 'queues',
    async run(trial) {
      await concurrently(trial.size, (n) => setUp(trial, `queue-${n}`));
      await trial.measure('set up 20 more', 'constant', async () => {
        for (const n of range(20)) await setUp(trial, `extra-${n}`);
      });
      await trial.measure('describe all', 'linear', () => trial.admin.describeQueues());
    },
  },
  console: {
    size: 50,
    unit: 'queues',
    async run(trial) {
      const executablePath = ['/usr/bin/chromium', '/usr/bin/google-chrome'].find(existsSync);
      assert(executablePath, 'there is no chromium; on Debian, apt-get install chromium');
      await concurrently(trial.size, (n) => queueOf(trial, `queue-${n}`).add(VALUE, { jobId: 'first' }));
      const { chromium } = await import('playwright-core');
      await using browser = await chromium.launch({ executablePath });
      for (const name of ['queues', 'topics']) {
        await using page = await browser.newPage();
        await trial.measure(`open the ${name} page`, 'linear', async () => {
          await page.goto(`${trial.cluster.consoleUrl}#/${name}`);
          await page.getByRole('row').getByText('queue-0').first().waitFor();
        });
      }
    },
  },
};
