/** A sink writes each record to PostgreSQL or to its dead letters, exactly once, while another of its tables keeps failing. */

import { expect } from 'vitest';
import { string } from '../../../src/client/node.ts';
import { sink } from '../../../src/connectors/sinks/index.ts';
import { startDatabase } from '../database.ts';
import { MARKER, personInLogs } from '../people.ts';
import { testRow } from '../row.ts';

const isMalformed = (n: number) => n % 6 === 4;

/** A sequence counts the attempts, because a rollback does not reset it. */
const SCHEMA = `
  CREATE TABLE orders (n int);
  CREATE TABLE refunds (n int);
  CREATE SEQUENCE attempts;
  CREATE FUNCTION audit() RETURNS trigger LANGUAGE plpgsql AS
    'BEGIN PERFORM nextval(''attempts''); PERFORM FROM dropped_audit; END';
  CREATE TRIGGER audit BEFORE INSERT ON refunds FOR EACH ROW EXECUTE FUNCTION audit();`;

testRow('sink', {
  inputs: ['orders'],
  inputsExpire: true,
  needsPostgres: true,
  grants: [
    { user: 'shop', role: 'producer', name: 'orders' },
    { user: 'shop', role: 'producer', name: 'refunds' },
    {
      user: 'sink',
      role: 'sink',
      name: 'orders-to-postgres',
      read: ['orders', 'refunds'],
      'dead-letters': ['orders-rejected'],
    },
  ],
  exceptions: { tracing: 'A sink creates no spans, and a row has no trace context.' },
  async create(ledger) {
    const { url, pool, rows } = await startDatabase(SCHEMA);
    return {
      setUp: ({ admin }) =>
        admin.createTopics([
          { name: 'orders', partitions: 3 },
          { name: 'orders-rejected', configs: { 'retention.ms': -1 } },
          { name: 'refunds', configs: { 'retention.ms': -1 } },
        ]),

      async startWriter(site) {
        const producer = site.client('shop').producer();
        await producer.send({ topic: 'refunds', key: '-1', value: '{"n":-1}' });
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
          topics: ['orders', 'refunds'],
          group: 'orders-to-postgres',
          url,
          mode: 'insert',
          deadLetterTopic: 'orders-rejected',
        });
        site.run('the sink', running.done, () => running.stop());
      },

      async check(site) {
        const rejected = await site.read('orders-rejected', string);
        const attempts = await rows('SELECT last_value FROM attempts WHERE is_called');
        return [
          ...(attempts.length > 0 ? [] : ['the sink has not tried the failing table']),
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
        await admin.deleteTopics(['orders', 'refunds', 'orders-rejected']);
        await pool.query('TRUNCATE orders');
      },
    };
  },
});
