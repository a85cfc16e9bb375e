/** A sink writes each record to PostgreSQL or to its dead letters, exactly once. */

import { expect } from 'vitest';
import { string } from '../../../src/client/node.ts';
import { sink } from '../../../src/connectors/sinks/index.ts';
import { startDatabase } from '../database.ts';
import { MARKER, personInLogs } from '../people.ts';
import { testRow } from '../row.ts';

const isMalformed = (n: number) => n % 6 === 4;

testRow('sink', {
  inputs: ['orders'],
  inputsExpire: true,
  needsPostgres: true,
  grants: [
    { user: 'shop', role: 'producer', name: 'orders' },
    {
      user: 'sink',
      role: 'sink',
      name: 'orders-to-postgres',
      read: ['orders'],
      'dead-letters': ['orders-rejected'],
    },
  ],
  exceptions: { tracing: 'A sink creates no spans, and a row has no trace context.' },
  async create(ledger) {
    const { url, pool, rows } = await startDatabase('CREATE TABLE orders (n int)');
    return {
      setUp: ({ admin }) =>
        admin.createTopics([
          { name: 'orders', partitions: 3 },
          { name: 'orders-rejected', configs: { 'retention.ms': -1 } },
        ]),

      startWriter(site) {
        const producer = site.client('shop').producer();
        return (n) =>
          producer.send({
            topic: 'orders',
            key: `${n}`,
            value: isMalformed(n) ? '{' : JSON.stringify({ n }),
          });
      },

      async startReaders(site) {
        const running = await sink(site.client('sink'), {
          kind: 'postgres',
          topics: 'orders',
          group: 'orders-to-postgres',
          url,
          mode: 'insert',
          deadLetterTopic: 'orders-rejected',
        });
        site.run('the sink', running.done, () => running.stop());
      },

      async check(site) {
        const rejected = await site.read('orders-rejected', string);
        return [
          ...ledger.exactlyOnce(
            'rows',
            (await rows<number>('SELECT n FROM orders')).flat(),
            (n) => !isMalformed(n),
          ),
          ...ledger.exactlyOnce(
            'dead letters',
            rejected.map(({ key }) => Number(key)),
            isMalformed,
          ),
        ];
      },

      async addPerson(site) {
        await site.client().producer().send({ topic: 'orders', key: MARKER, value: MARKER });
        await expect
          .poll(() => site.client().get('orders-rejected', MARKER, { value: string }))
          .toBeDefined();
        ledger.mayLoseItemsAfter(0);
        return personInLogs(site, ['orders', 'orders-rejected'], MARKER);
      },

      // The sink's stored positions stay, as they would if somebody forgot that table.
      async remove({ admin }) {
        await admin.deleteGroups(['orders-to-postgres']);
        await admin.deleteTopics(['orders', 'orders-rejected']);
        await pool.query('TRUNCATE orders');
      },
    };
  },
});
