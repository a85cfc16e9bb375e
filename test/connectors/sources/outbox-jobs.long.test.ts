/** BullMQ jobs, the options of tracked jobs, and receipts, from PostgreSQL to a worker. */
import { type JobsOptions, Queue } from 'bullmq';
import { describe, expect, onTestFinished, test } from 'vitest';
import { outbox } from '../../../src/connectors/outbox/index.ts';
import { odradekBackend } from '../../../src/integrations/bullmq/index.ts';
import { startCluster } from '../../../src/testing/index.ts';
import { hasPostgres } from '../../counterparts/postgres.ts';
import { bullMqOn, HOUR_MS } from '../../integrations/bullmq/support.ts';
import { Fixture, failure, PLAIN, readTopic, useServers } from './support.ts';
import { createTable, delivered } from './table-outbox-support.ts';

const AUTOCOMMIT = { table: 'outbox', requireTransaction: false, requireSource: false };

describe.skipIf(!hasPostgres)('jobs in the outbox (needs PostgreSQL)', () => {
  const servers = useServers();
  const bull = bullMqOn(() => ({ bootstrap: servers.cluster.bootstrap }));

  async function started(queue: string, client = servers.cluster.client()) {
    const config = { tables: [], outbox: { table: 'outbox', queues: [queue] } };
    const f = await new Fixture(servers.postgres, client, config).create(PLAIN);
    await createTable(f);
    const running = await f.start();
    const db = await f.connect();
    return { f, db, running, messages: outbox(db, AUTOCOMMIT) };
  }

  test('a BullMQ job has the same fields, order and events as one from Queue.add', async () => {
    const { f, db, messages } = await started('{mail}');
    const timestamp = Date.now();
    const cases: [unknown, JobsOptions][] = [
      [undefined, {}],
      [null, { lifo: true, keepLogs: 2, stackTraceLimit: 1, sizeLimit: 100 }],
      [
        { at: new Date(0), n: Number.NaN, big: 1e21, bytes: Buffer.from('a'), s: "é\0'\ud800" },
        { jobId: 'a' },
      ],
      ['duplicate', { jobId: 'a' }],
      [1, { priority: 5, removeOnComplete: { age: 3_600, count: 100 } }],
      [2, { priority: 2, removeOnComplete: true }],
      [3, { delay: HOUR_MS, deduplication: { id: 'd', ttl: HOUR_MS, replace: true } }],
      [4, { delay: HOUR_MS, deduplication: { id: 'd', ttl: HOUR_MS, replace: true } }],
      [5, { deduplication: { id: 'e' }, backoff: 70, telemetry: { metadata: 'm' } }],
      [6, { deduplication: { id: 'e' } }],
      [7, { backoff: { type: 'custom', delay: 3, jitter: 0.5 } }],
      ['fail', { attempts: 3, removeOnFail: 5 }],
    ];
    const [direct, relayed] = [bull.queue('direct'), bull.queue('{mail}')];
    for (const [data, options] of cases) await direct.add('send', data, { ...options, timestamp });
    for (const end of ['ROLLBACK', 'COMMIT']) {
      await db.query('BEGIN');
      for (const [data, options] of cases)
        await messages.bullmq('{mail}').add('send', data, { ...options, timestamp });
      await db.query(end);
    }
    await delivered(f);
    await expect.poll(() => relayed.count()).toBe(await direct.count());
    const observe = async (queue: typeof direct) => {
      const jobs = (await queue.getJobs()).map((job) => job.asJSON());
      const events: { type: string }[] = [];
      const listener = bull.events(queue.name);
      for (const name of [
        'added',
        'waiting',
        'delayed',
        'duplicated',
        'deduplicated',
        'removed',
        'active',
        'completed',
        'failed',
      ] as const)
        listener.on(name, (event: object) => events.push({ type: name, ...event }));
      bull.worker(queue.name, async ({ name, data, opts }) => {
        if (data === 'fail') throw new Error('on purpose');
        return { name, data, opts };
      });
      await expect.poll(() => events.filter(({ type }) => type === 'completed')).toHaveLength(7);
      return { jobs, events, counts: await queue.getJobCounts() };
    };
    const expected = await observe(direct);
    expect(expected.counts).toMatchObject({ completed: 6, failed: 1, delayed: 1 });
    expect(await observe(relayed)).toEqual(expected);
    const metrics = await fetch(`${servers.cluster.node(1).url.replace('ws', 'http')}/metrics`);
    expect(await metrics.text()).toMatch(/job_events_total\{event="duplicate".*\} 1$/m);
  });

  test("a queue's prefix and default options apply, and plain SQL needs only a name", async () => {
    const { f, messages } = await started('db2:app:sms');
    const options = { connection: { db: 2 }, prefix: 'app', defaultJobOptions: { attempts: 4, priority: 1 } };
    const queue = new Queue('sms', options, odradekBackend(f.client));
    onTestFinished(() => queue.close());
    const beforeMs = Date.now();
    await messages.bullmq(queue.name, queue.opts).add('a', 1, { priority: 2 });
    await f.sql(
      `INSERT INTO outbox (message) VALUES ('{"queue":"sms","bullmq":{"prefix":"db2:app","name":"b"},"value":2}')`,
    );
    await expect.poll(() => queue.getJob('2')).toMatchObject({ name: 'b', data: 2 });
    expect(await queue.getJob('1')).toMatchObject({ name: 'a', opts: { attempts: 4, priority: 2 } });
    for (const { timestamp } of await queue.getJobs()) expect(timestamp).toBeGreaterThanOrEqual(beforeMs);
  });

  test('a BullMQ job that its queue would reject fails at the call, or becomes a dead letter', async () => {
    const { f, messages } = await started('small');
    const [queue, jobs] = [bull.queue('small'), messages.bullmq('small')];
    await expect(jobs.add('huge', 'x'.repeat(2 ** 22))).rejects.toThrow('at most');
    await jobs.add('first', 1);
    await delivered(f);
    await f.client.admin().alterConfigs({ topic: 'small.status' }, { 'max.message.bytes': 2 ** 20 });
    await jobs.add('large', 'x'.repeat(2 ** 18));
    await jobs.add('fits', 'x'.repeat(2 ** 18 - 2));
    await expect
      .poll(async () => (await queue.getWaiting()).map(({ name }) => name))
      .toEqual(['first', 'fits']);
    await expect
      .poll(async () => (await readTopic(f.client, `${f.name}.dead-letters`)).map(({ headers }) => headers))
      .toEqual([{ '__connect.errors.exception.message': expect.stringContaining('small.status') }]);
  });

  test('below feature level 23 the source stops, and the message stays', async () => {
    const older = await startCluster({ nodes: 1, config: { catalogueVersion: 22 } });
    onTestFinished(() => older.stop());
    const { f, running, messages } = await started('early', older.client());
    await messages.bullmq('early').add('a', 1);
    await expect(running.done).rejects.toMatchObject(failure('CLUSTER_REJECTS', 'feature level 23'));
    expect(await f.sql('SELECT count(*) FROM outbox WHERE delivered_at IS NULL')).toEqual(['1']);
  });

  test('name, attempts, backoff and rerun reach the queue', async () => {
    const { f, messages } = await started('options');
    const queue = f.client.queue('options');
    const options = { name: 'n', attempts: 2, backoff: { type: 'fixed', delayMs: 1 }, priority: 3 } as const;
    await messages.add('options', 'old', { ...options, jobId: 'a' });
    const receipt = await messages.addWithReceipt('options', 'new', { ...options, jobId: 'a', rerun: true });
    await expect.poll(() => queue.getJob('a')).toMatchObject({ value: 'new' });
    queue.work(({ name, value, attempt }) => Promise.reject(new Error(`${name} ${value} #${attempt}`)));
    await expect(queue.waitForJob(receipt)).rejects.toThrow('n new #2');
  });

  test('a receipt names its own job although the jobId is reused', async () => {
    const { f, messages } = await started('reused');
    const queue = f.client.queue('reused');
    queue.work(({ value }) => value);
    const receipts: string[] = [];
    for (const value of [0, 1, 2]) {
      receipts.push(await messages.addWithReceipt('reused', value, { jobId: 'a' }));
      expect(await queue.waitForJob(receipts[value])).toBe(value);
    }
    expect(await Promise.all(receipts.map((receipt) => queue.waitForJob(receipt)))).toEqual([0, 1, 2]);
    expect(await queue.waitForJob(await messages.addWithReceipt('reused', 'no id'))).toBe('no id');
  });
});
