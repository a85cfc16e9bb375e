/** A foreign-key join equals the join of its tables, and each payment gets one receipt or one dead letter. */
import { json } from '../../../src/client/node.ts';
import { streams } from '../../../src/streams/index.ts';
import { sameRows } from '../ledger.ts';
import { personInTable } from '../people.ts';
import { testRow } from '../row.ts';
import type { Site } from '../site.ts';

const COMPACTED = { 'cleanup.policy': 'compact' };
const PERMANENT = { 'retention.ms': -1 };
const OUTPUTS = { 'named-orders': COMPACTED, receipts: PERMANENT, 'bad-payments': PERMANENT };
const customerOf = (n: number) => `customer-${n % 5}`;
const isCancelled = (n: number) => n % 4 === 3;
const isBad = (n: number) => n % 12 === 6;

const create = ({ admin }: Site, topics: Record<string, Record<string, string | number>>) =>
  admin.createTopics(Object.entries(topics).map(([name, configs]) => ({ name, partitions: 2, configs })));

/** Returns the last value of each key. */
async function tableOf(site: Site, topic: string): Promise<Map<string, number>> {
  const records = await site.read<number>(topic);
  // Only a customer's rows can be in two partitions, and their values increase.
  if (topic === 'customers') records.sort((a, b) => Number(a.value) - Number(b.value));
  const rows = new Map(records.map(({ key, value }) => [key as string, value as number]));
  return new Map([...rows].filter(([, value]) => value !== null));
}

testRow('joins', {
  inputs: ['customers', 'orders', 'payments'],
  inputsExpire: true,
  grants: [
    { user: 'shop', role: 'producer', name: 'customers' },
    { user: 'shop', role: 'producer', name: 'orders' },
    { user: 'shop', role: 'producer', name: 'payments' },
    {
      user: 'visits',
      role: 'streams',
      name: 'visits',
      read: ['customers', 'orders', 'payments'],
      write: ['named-orders', 'receipts', 'bad-payments'],
    },
  ],
  create: (ledger) => ({
    setUp: (site) => create(site, { customers: COMPACTED, orders: COMPACTED, payments: {}, ...OUTPUTS }),

    startWriter(site) {
      const producer = site.client('shop').producer({ value: json<number>() });
      return async (n) => {
        await producer.send({ topic: 'customers', key: customerOf(n), value: n });
        const { partition } = await producer.send({ topic: 'orders', key: `${n}`, value: n });
        if (isCancelled(n)) await producer.send({ topic: 'orders', partition, key: `${n}`, value: null });
        await producer.send({ topic: 'payments', key: `${n}`, value: n });
      };
    },

    startReaders(site) {
      const app = streams(site.client('visits'), {
        applicationId: 'visits',
        onError: { deadLetterTopic: 'bad-payments' },
      });
      // The repartition brings a customer's rows together after its key has moved to a new partition.
      const customers = app
        .stream<number>('customers', { tombstones: true })
        .repartition('by-key')
        .toTable('customers');
      app
        .table<number>('orders')
        .join('named', customers, (n, customer) => [n, customer], { on: customerOf })
        .to('named-orders');
      app
        .stream<number>('payments')
        .map((n) => {
          if (isBad(n)) throw ledger.failing(n, new Error('no such account'));
          return n;
        })
        .keyBy(customerOf)
        .join('paid', customers, (n) => n, { table: 'loaded' })
        .to('receipts');
      site.run('the application', app.run(), () => app.close());
    },

    async check(site) {
      const [customers, orders, joined] = await Promise.all(
        ['customers', 'orders', 'named-orders'].map((topic) => tableOf(site, topic)),
      );
      const [receipts, bad] = await Promise.all(
        ['receipts', 'bad-payments'].map((topic) => site.read<number>(topic)),
      );
      for (const record of [...receipts, ...bad])
        await site.process(record, () => ledger.reached(record.value as number));
      const doubtful = ledger.itemsThatAre('doubtful');
      return [
        ...ledger.exactlyOnce(
          'orders',
          [...orders.values()].filter((n) => !doubtful.includes(n)),
          (n) => !isCancelled(n),
        ),
        ...sameRows(
          'named orders',
          joined,
          [...orders].map(([key, n]) => [key, [n, customers.get(customerOf(n))]]),
        ),
        ...ledger.exactlyOnce(
          'receipts',
          receipts.map(({ value }) => value as number),
          (n) => !isBad(n),
        ),
        ...ledger.exactlyOnce(
          'dead letters',
          bad.map(({ value }) => value as number),
          isBad,
        ),
      ];
    },

    // The application writes its output again after a reset.
    async afterNewPartitions(site) {
      await site.admin.resetStreamsGroup('visits');
      await site.admin.deleteTopics(Object.keys(OUTPUTS));
      await create(site, OUTPUTS);
    },

    addPerson: (site) => personInTable(site, 'customers'),

    async remove({ admin }) {
      await admin.resetStreamsGroup('visits');
      await admin.deleteTopics(['customers', 'orders', 'payments', ...Object.keys(OUTPUTS)]);
    },
  }),
});
