/** A job's transaction writes one invoice and adds one email, however often its handler runs. */

import { personInPlainJob } from '../people.ts';
import { testRow } from '../row.ts';

testRow('job-transaction', {
  inputs: ['orders'],
  grants: [
    { user: 'web', role: 'caller', name: 'orders' },
    { user: 'mailer', role: 'worker', name: 'orders' },
    { user: 'mailer', role: 'worker', name: 'emails' },
    { user: 'mailer', role: 'producer', name: 'invoices' },
  ],
  create: (ledger) => ({
    setUp: ({ admin }) =>
      admin.createTopic({ name: 'invoices', partitions: 2, configs: { 'retention.ms': -1 } }),

    startWriter(site) {
      const orders = site.client('web').queue<number>('orders');
      return (n) => orders.add(n);
    },

    async startReaders(site) {
      const client = site.client('mailer');
      const emails = client.queue<number>('emails');
      const biller = client.queue<number>('orders').work(
        ({ value: n, attempt }, { transaction }) =>
          transaction(async (tx) => {
            await tx.send({ topic: 'invoices', value: JSON.stringify(n) });
            await emails.add(n, { transaction: tx });
            if (n % 6 === 2 && attempt === 1) throw new Error('out of stock');
          }),
        { concurrency: 4, backoff: { type: 'fixed', delayMs: 50 } },
      );
      const mailer = emails.work(({ value }) => ledger.ran(value), { concurrency: 4 });
      mailer.on('completed', ({ job }) => ledger.finished(job.value));
      await Promise.all([biller.ready(), mailer.ready()]);
    },

    async check(site) {
      const invoices = await site.read<number>('invoices');
      return [
        ...ledger.exactlyOnce(
          'invoices',
          invoices.map(({ value }) => value as number),
        ),
        ...ledger.atLeastOnce('emails', ledger.finishedItems),
      ];
    },

    addPerson: (site) => personInPlainJob(site, 'orders', ledger),

    async remove({ admin }) {
      for (const queue of ['orders', 'emails']) await admin.deleteQueue(queue);
      await admin.deleteTopics(['invoices']);
    },
  }),
});
