/**
 * Two members of a group store batches of orders with `consumer.run`, without a transaction. Every order is stored or
 * becomes a dead letter, although its batch fails halfway, and none is stored again after its commit.
 */
import { json } from '../../../src/client/node.ts';
import { listed } from '../ledger.ts';
import { personInLogs } from '../people.ts';
import { testRow } from '../row.ts';
import type { Site } from '../site.ts';

const failsOnce = (n: number) => n % 6 === 2;
const failsAlways = (n: number) => n % 12 === 4;

/** Returns the orders before and beyond the group's offsets. */
async function progressOf(site: Site): Promise<Record<'committed' | 'uncommitted', number[]>> {
  const commits = await site.admin.fetchOffsets('warehouse');
  const progress = { committed: [] as number[], uncommitted: [] as number[] };
  for (const { partition, offset, value } of await site.read<number>('orders')) {
    const isCommitted = commits.some((each) => each.partition === partition && each.offset > offset);
    progress[isCommitted ? 'committed' : 'uncommitted'].push(value as number);
  }
  return progress;
}

testRow('batches', {
  inputs: ['orders'],
  inputsExpire: true,
  grants: [
    { user: 'shop', role: 'producer', name: 'orders' },
    { user: 'warehouse', role: 'consumer', name: 'orders', group: ['warehouse'] },
    { user: 'warehouse', role: 'producer', name: 'orders.dead' },
  ],
  create(ledger) {
    /** The items whose last run has stored them. */
    const stored = new Set<number>();
    function store(n: number): void {
      const runs = ledger.ran(n);
      stored.delete(n);
      if (failsAlways(n) || (failsOnce(n) && runs === 1))
        throw ledger.failing(n, new Error('deadlock detected'));
      stored.add(n);
    }

    return {
      setUp: ({ admin }) =>
        admin.createTopics([
          { name: 'orders', partitions: 3 },
          { name: 'orders.dead', configs: { 'retention.ms': -1 } },
        ]),

      startWriter(site) {
        const producer = site.client('shop').producer({ value: json<number>() });
        return (n) => producer.send({ topic: 'orders', key: `customer-${n % 7}`, value: n });
      },

      startReaders(site) {
        for (const member of ['the first member', 'the second member']) {
          const consumer = site
            .client('warehouse')
            .consumer({ group: 'warehouse', value: json<number>(), autoCommitIntervalMs: 200 });
          consumer.subscribe('orders');
          const running = consumer.run(
            async (orders, { finish }) => {
              for (const order of orders) {
                await site.process(order, () => store(order.value as number));
                finish(order);
              }
            },
            {
              batch: { size: 5, waitMs: 50 },
              concurrency: 2,
              attempts: 3,
              backoff: { type: 'fixed', delayMs: 20 },
              deadLetterTopic: 'orders.dead',
            },
          );
          site.run(member, running, () => consumer.close());
        }
      },

      async check(site) {
        const { committed, uncommitted } = await progressOf(site);
        for (const n of committed) if (!ledger.isFinal(n)) ledger.finished(n);
        const dead = (await site.read<number>('orders.dead')).map(({ value }) => value as number);
        return [
          ...ledger.atLeastOnce(
            'stored orders',
            ledger.startedItems.filter((n) => stored.has(n)),
            (n) => !failsAlways(n),
          ),
          ...ledger.atLeastOnce('dead letters', dead, failsAlways),
          ...listed("orders beyond the group's offsets", uncommitted),
        ];
      },

      addPerson: (site) => personInLogs(site, ['orders'], 'customer-3'),

      async remove({ admin }) {
        await admin.deleteGroups(['warehouse']);
        await admin.deleteTopics(['orders', 'orders.dead']);
      },
    };
  },
});
