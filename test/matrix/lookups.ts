/** A lookup returns the newest acknowledged record of a key, or the last ones, and nothing for a deleted key. */
import { json } from '../../src/client/node.ts';
import type { Feature } from './feature.ts';
import { listed } from './ledger.ts';
import { personInTable } from './people.ts';

const PRODUCTS = [0, 1, 2, 3, 4, 5, 6];
const value = json<number>();
const keyOf = (n: number) => `product-${n % PRODUCTS.length}`;
const stockOf = (n: number) => (n % 4 === 3 ? null : n);

/** Returns the feature for a topic with further configs. */
export const lookupsWith = (configs: Readonly<Record<string, string>>): Feature => ({
  inputs: ['stock'],
  grants: [
    { user: 'shop', role: 'producer', name: 'stock' },
    { user: 'catalog', role: 'consumer', name: 'stock' },
  ],
  exceptions: { tracing: 'A lookup creates no span.' },
  create: (ledger) => ({
    setUp: ({ admin }) =>
      admin.createTopic({
        name: 'stock',
        partitions: 2,
        configs: { 'cleanup.policy': 'compact', 'key.index.enable': true, ...configs },
      }),

    startWriter(site) {
      const producer = site.client('shop').producer({ value });
      return async (n) => {
        const counts = [n + 1, stockOf(n)];
        await producer.sendMany(counts.map((count) => ({ topic: 'stock', key: keyOf(n), value: count })));
        const found = await site.client('catalog').get('stock', keyOf(n), { value });
        if ((found?.value ?? null) !== stockOf(n))
          ledger.problems.add('a lookup missed an acknowledged write');
        const history = await site.client('catalog').getLast('stock', keyOf(n), 2, { value });
        if (`${history.map((record) => record.value)}` !== `${counts}`)
          ledger.problems.add('a history lacks the last records');
      };
    },

    // A reader may ask for a key before anything has been written.
    startReaders: (site) => site.client('catalog').get('stock', keyOf(0)),

    readOnDemand: (site, timeoutMs) => site.client('catalog').get('stock', keyOf(0), { timeoutMs }),

    async check(site) {
      const client = site.client('catalog');
      const isWrong = async (product: number) => {
        const key = keyOf(product);
        const newest = ledger.required.findLast((n) => keyOf(n) === key) ?? -1;
        const later = ledger.itemsThatAre('doubtful').filter((n) => keyOf(n) === key && n > newest);
        const allowed = [newest < 0 ? null : stockOf(newest), ...later.map(stockOf)];
        const [record, history] = await Promise.all([
          client.get('stock', key, { value }),
          client.getLast('stock', key, 3, { value }),
        ]);
        return [record, history.at(-1)].every((each) => allowed.includes(each?.value ?? null)) ? [] : key;
      };
      return listed('keys with another value', (await Promise.all(PRODUCTS.map(isWrong))).flat());
    },

    addPerson: (site) => personInTable(site, 'stock'),

    remove: ({ admin }) => admin.deleteTopics(['stock']),
  }),
});
