/** Each committed order gets one record, one job and one BullMQ job, and an order that rolls back gets none. */
import { Queue } from 'bullmq';
import { expect } from 'vitest';
import { outbox } from '../../src/connectors/outbox/index.ts';
import { resyncSource, type SourceConfig, source } from '../../src/connectors/sources/index.ts';
import { odradekBackend } from '../../src/integrations/bullmq/index.ts';
import { tableSql } from '../connectors/sources/table-outbox-support.ts';
import { startDatabase } from './database.ts';
import type { Feature } from './feature.ts';
import { listed } from './ledger.ts';
import { MARKER } from './people.ts';

const commits = (n: number) => n % 6 !== 4;

/** Without `table`, the messages go to the write-ahead log. */
export const outboxFeature = (destination: { readonly table?: string; prefix?: string }): Feature => ({
  inputs: ['orders', 'emails'],
  needsPostgres: true,
  grants: [
    { user: 'cdc', role: 'outbox', name: 'shop', write: ['orders'], queue: ['emails', 'invoices'] },
    { user: 'mailer', role: 'worker', name: 'emails' },
  ],
  async create(ledger) {
    const { url, pool, rows } = await startDatabase('CREATE TABLE orders (id int PRIMARY KEY)');
    const config: SourceConfig = {
      kind: 'postgres',
      name: 'shop',
      url,
      outbox: { topics: ['orders'], queues: ['emails', 'invoices'], ...destination },
    };
    const { table } = destination;
    if (table) await pool.query(await tableSql(config));
    let hasLostMessages = false;
    return {
      setUp: ({ admin }) =>
        admin.createTopic({ name: 'orders', partitions: 2, configs: { 'retention.ms': -1 } }),

      // The source belongs to the writer, so that an item counts as acknowledged once the cluster has it.
      async startWriter(site) {
        const running = await source(site.client('cdc'), { ...config, ...site.sourceOptions });
        site.run('the source', running.done, () => running.stop());
        const options = { edition: 2027, ...destination, ...(site.tracing && { tracing: site.tracing }) };
        return async (n) => {
          const db = await pool.connect();
          try {
            await db.query('BEGIN');
            await db.query('INSERT INTO orders VALUES ($1)', [n]);
            await outbox(db, options).send({ topic: 'orders', key: `${n}`, value: n });
            await outbox(db, options).add('emails', n);
            await outbox(db, options)
              .bullmq('invoices')
              .add('bill', n, { priority: n % 3 });
            await db.query(commits(n) ? 'COMMIT' : 'ROLLBACK');
          } finally {
            db.release();
          }
          if (commits(n))
            await expect.poll(() => site.client().get('orders', `${n}`), { interval: 10 }).toBeDefined();
        };
      },

      async startReaders(site) {
        const worker = site
          .client('mailer')
          .queue<number>('emails')
          .work(({ value }) => ledger.ran(value));
        worker.on('completed', ({ job }) => ledger.finished(job.value));
        await worker.ready();
      },

      async check(site) {
        const records = (await site.read<number>('orders')).map(({ value }) => value as number);
        // The table survives every loss in the cluster, and the write-ahead log is kept for a standby, but not for a backup.
        const owed = hasLostMessages ? [] : ledger.itemsThatAre('doubtful').filter(commits);
        const waiting = table ? await rows(`SELECT id FROM ${table} WHERE delivered_at IS NULL`) : [];
        const queue = new Queue('invoices', { connection: {} }, odradekBackend(site.client()));
        const invoices = (await queue.getJobs().finally(() => queue.close())).map(({ data }) => data);
        return [
          ...ledger.exactlyOnce('BullMQ jobs', invoices, commits),
          ...listed(
            'committed orders without a BullMQ job',
            owed.filter((n) => commits(n) && !invoices.includes(n)),
          ),
          ...listed('undelivered rows', waiting),
          ...listed(
            'committed orders without a record',
            owed.filter((n) => !records.includes(n)),
          ),
          ...ledger.exactlyOnce('records', records, commits),
          ...ledger.atLeastOnce('jobs', ledger.finishedItems, commits),
          ...listed(
            'committed orders without a job',
            owed.filter((n) => !ledger.finishedItems.includes(n)),
          ),
        ];
      },

      async afterRestore(site) {
        if (table) return;
        hasLostMessages = true;
        await resyncSource(site.client('cdc'), config);
      },

      async addPerson(site) {
        const db = await pool.connect();
        await db.query('BEGIN');
        await outbox(db, { edition: 2027, ...destination })
          .bullmq('invoices')
          .add('bill', MARKER, { jobId: 'personal' });
        await db.query('COMMIT').finally(() => db.release());
        const queue = new Queue('invoices', { connection: {} }, odradekBackend(site.client()));
        site.onClose(() => queue.close());
        await expect.poll(() => queue.getJob('personal')).toBeDefined();
        return { marker: MARKER, erase: () => queue.remove('personal') };
      },

      async remove({ admin }) {
        await admin.deleteQueue('emails');
        await admin.deleteQueue('invoices');
        await admin.deleteTopics(['orders']);
      },
    };
  },
});
