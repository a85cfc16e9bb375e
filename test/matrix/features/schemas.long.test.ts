/** Every start of the writer registers a new version. The broker validates the bills, and each reads as it was written. */
import { avro } from '../../../src/schemas/serdes/index.ts';
import { personInLogs } from '../people.ts';
import { testRow } from '../row.ts';
import type { Site } from '../site.ts';

type Bill = Record<string, number>;

function registryOf(site: Site, user: string): string {
  const credentials = site.credentials(user);
  const urls = site.urls.map((url) => `${url}/registry`).join(',');
  return credentials ? urls.replace('//', `//${credentials}@`) : urls;
}

testRow('schemas', {
  inputs: ['bills'],
  inputsExpire: true,
  grants: [
    { user: 'shop', role: 'producer', name: 'bills' },
    { user: 'statistics', role: 'consumer', name: 'bills', group: ['statistics'] },
    { user: 'shop', role: 'producer', name: '_schemas' },
    { user: 'shop', role: 'consumer', name: '_schemas' },
    { user: 'statistics', role: 'consumer', name: '_schemas' },
  ],
  create(ledger) {
    const written = new Map<number, Bill>();
    let version = 0;
    return {
      setUp: ({ admin }) =>
        admin.createTopic({
          name: 'bills',
          partitions: 2,
          configs: { 'confluent.value.schema.validation': true },
        }),

      startWriter(site) {
        const tax = `tax${++version}`;
        const fields = [
          { name: 'n', type: 'int' },
          { name: tax, type: 'long', default: 0 },
        ];
        const schema = { type: 'record', name: 'Bill', fields };
        const producer = site
          .client('shop')
          .producer({ value: avro<Bill>({ registry: registryOf(site, 'shop'), schema }) });
        return (n) => {
          const value = { n, [tax]: 19 };
          written.set(n, value);
          return producer.send({ topic: 'bills', key: `customer-${n % 7}`, value });
        };
      },

      startReaders(site) {
        const value = avro<Bill>({ registry: registryOf(site, 'statistics') });
        const consumer = site.client('statistics').consumer({ group: 'statistics', value });
        consumer.subscribe('bills');
        const running = consumer.run(({ value: bill }) => {
          const n = bill?.n ?? -1;
          ledger.ran(n);
          if (JSON.stringify(bill) !== JSON.stringify(written.get(n)))
            ledger.problems.add('a bill was read with another schema');
        });
        site.run('the consumer', running, () => consumer.close());
      },

      async check(site) {
        const stored = await site.read('bills', avro<Bill>({ registry: registryOf(site, 'statistics') }));
        const wrong = stored.filter(
          ({ value }) => JSON.stringify(value) !== JSON.stringify(written.get(value?.n ?? -1)),
        );
        return [
          ...ledger.atLeastOnce('bills', ledger.startedItems),
          ...(wrong.length > 0 ? ['a stored bill has another schema'] : []),
        ];
      },

      addPerson: (site) => personInLogs(site, ['bills'], 'customer-3'),

      async remove({ admin, urls }) {
        await admin.deleteGroups(['statistics']);
        await admin.deleteTopics(['bills']);
        // A soft deletion lets the running writer keep its schema id.
        const response = await fetch(`${urls[0]}/registry/subjects/bills-value`, { method: 'DELETE' });
        if (!response.ok) throw new Error(await response.text());
      },
    };
  },
});
