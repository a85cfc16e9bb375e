/** A transaction writes exactly one invoice for each order, although some transactions abort. */
import { json } from '../../../src/client/node.ts';
import { personInLogs } from '../people.ts';
import { testRow } from '../row.ts';

class PricingError extends Error {}

testRow('copy', {
  inputs: ['orders'],
  inputsExpire: true,
  grants: [
    { user: 'shop', role: 'producer', name: 'orders' },
    { user: 'invoicer', role: 'consumer', name: 'orders', group: ['invoices'] },
    { user: 'invoicer', role: 'producer', name: 'invoices', 'transactional-id': ['invoices-1'] },
  ],
  create: (ledger) => ({
    setUp: ({ admin }) =>
      admin.createTopics([
        { name: 'orders', partitions: 3 },
        { name: 'invoices', partitions: 2, configs: { 'retention.ms': -1 } },
      ]),

    startWriter(site) {
      const producer = site.client('shop').producer({ value: json<number>() });
      return (n) => producer.send({ topic: 'orders', key: `customer-${n % 7}`, value: n });
    },

    startReaders(site) {
      const client = site.client('invoicer');
      const value = json<number>();
      const consumer = client.consumer({
        group: 'invoices',
        value,
        autoCommit: false,
      });
      consumer.subscribe('orders');
      const producer = client.producer({ transactionalId: 'invoices-1', value });
      site.repeat('the copy', async () => {
        try {
          await producer.transaction(async (tx) => {
            const orders = await consumer.poll(200);
            for (const order of orders)
              await site.process(order, async () => {
                const n = order.value as number;
                await tx.send({ topic: 'invoices', key: order.key, value: n });
                if (ledger.ran(n) === 1 && n % 12 === 5) throw ledger.failing(n, new PricingError());
              });
            if (orders.length > 0) await tx.sendOffsets(consumer);
          });
        } catch (error) {
          const isResumable = ['TRANSACTION_FAILED', 'TRANSACTION_OUTCOME_UNKNOWN'].includes(
            Object(error).code,
          );
          if (!(error instanceof PricingError) && !isResumable) throw error;
          await consumer.seekToCommitted();
        }
      });
    },

    async check(site) {
      const invoices = await site.read<number>('invoices');
      for (const invoice of invoices)
        await site.process(invoice, () => ledger.reached(invoice.value as number));
      return ledger.exactlyOnce(
        'invoices',
        invoices.map(({ value }) => value as number),
      );
    },

    addPerson(site) {
      ledger.mayLoseItemsAfter(0);
      return personInLogs(site, ['orders', 'invoices'], 'customer-3');
    },

    async remove({ admin }) {
      await admin.deleteGroups(['invoices']);
      await admin.deleteTopics(['orders', 'invoices']);
    },
  }),
});
