/** Two members of a consumer group process every order in sequence, and none again after its commit. */
import { json } from '../../../src/client/node.ts';
import { listed } from '../ledger.ts';
import { personInLogs } from '../people.ts';
import { testRow } from '../row.ts';

testRow('group', {
  inputs: ['orders'],
  inputsExpire: true,
  grants: [
    { user: 'shop', role: 'producer', name: 'orders' },
    { user: 'statistics', role: 'consumer', name: 'orders', group: ['statistics'] },
  ],
  create: (ledger) => ({
    setUp: ({ admin }) => admin.createTopic({ name: 'orders', partitions: 3 }),

    startWriter(site) {
      const producer = site.client('shop').producer({ value: json<number>() });
      return (n) => producer.send({ topic: 'orders', key: `customer-${n % 7}`, value: n });
    },

    startReaders(site) {
      for (const member of ['the first member', 'the second member']) {
        const consumer = site.client('statistics').consumer({
          group: 'statistics',
          value: json<number>(),
          autoCommit: false,
        });
        consumer.subscribe('orders');
        site.repeat(member, async () => {
          const orders = await consumer.poll(200);
          if (orders.length === 0) return;
          const isLate = ({ partition, value }: (typeof orders)[number], at: number) =>
            orders
              .slice(0, at)
              .some((other) => other.partition === partition && Number(other.value) > Number(value));
          if (orders.some(isLate)) ledger.problems.add('the orders of a partition are out of sequence');
          for (const order of orders) await site.process(order, () => ledger.ran(order.value as number));
          try {
            await consumer.commitSync();
            for (const { value } of orders) ledger.finished(value as number);
          } catch (error) {
            if (Object(error).code !== 'COMMIT_FAILED') throw error;
          }
        });
      }
    },

    async check(site) {
      const commits = await site.admin.fetchOffsets('statistics');
      const uncommitted = (await site.read<number>('orders')).filter(
        ({ partition, offset }) =>
          !commits.some((each) => each.partition === partition && each.offset > offset),
      );
      return [
        ...ledger.atLeastOnce('committed orders', ledger.finishedItems),
        ...listed(
          "orders beyond the group's offsets",
          uncommitted.map(({ value }) => value),
        ),
      ];
    },

    addPerson: (site) => personInLogs(site, ['orders'], 'customer-3'),

    async remove({ admin }) {
      await admin.deleteGroups(['statistics']);
      await admin.deleteTopics(['orders']);
    },
  }),
});
