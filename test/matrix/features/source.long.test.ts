/** The topics equal their tables through migrations, and no change appears twice. PostgreSQL loses nothing, so no loss is allowed. */
import { json } from '../../../src/client/node.ts';
import {
  removeSource,
  resyncSource,
  type SourceConfig,
  source,
} from '../../../src/connectors/sources/index.ts';
import { startDatabase } from '../database.ts';
import { listed, sameRows } from '../ledger.ts';
import { testRow } from '../row.ts';

const MIGRATION_EVERY = 20;
const TOPICS = ['shop.public.stock', 'shop.public.payments'];

testRow('source', {
  inputs: TOPICS,
  needsPostgres: true,
  grants: [{ user: 'cdc', role: 'source', name: 'shop' }],
  exceptions: { tracing: 'The changes of a table have no trace context.' },
  async create() {
    const { url, pool, rows } = await startDatabase(`
      CREATE TABLE stock (id int PRIMARY KEY, n int, version int);
      CREATE TABLE payments (id int PRIMARY KEY);`);
    const config: SourceConfig = {
      kind: 'postgres',
      name: 'shop',
      url,
      partitions: 2,
      tables: [{ table: 'stock', format: 'rows' }, 'payments'],
    };
    return {
      startWriter: () => async (n) => {
        if (n % MIGRATION_EVERY === 5)
          await pool.query(`ALTER TABLE stock DROP version, ADD version int DEFAULT ${n}`);
        // No later change touches the row with the id 100, so only a snapshot can show its migration.
        await pool.query(`
          INSERT INTO payments VALUES (${n});
          INSERT INTO stock VALUES (100, 0) ON CONFLICT DO NOTHING;
          INSERT INTO stock VALUES (${n % 7}, ${n}) ON CONFLICT (id) DO UPDATE SET n = ${n};
          DELETE FROM stock WHERE n % 4 = 3;`);
      },

      async startReaders(site) {
        const running = await source(site.client('cdc'), { ...config, ...site.sourceOptions });
        site.run('the source', running.done, () => running.stop());
      },

      async check(site) {
        const stock = site.client().table('shop.public.stock', { value: json() });
        await stock.ready.finally(() => stock.close());
        const events = await site.read<{ op: string; after: { id: number } }>('shop.public.payments');
        const inserts = events.flatMap(({ value }) => (value?.op === 'c' ? value.after.id : []));
        return [
          ...sameRows('stock', stock, await rows('SELECT id::text, to_json(stock) FROM stock')),
          ...sameRows(
            'payments',
            events.map(({ value }) => [`${value?.after.id}`, value?.after]),
            await rows('SELECT id::text, to_json(payments) FROM payments'),
          ),
          ...listed(
            'inserts: repeated',
            inserts.filter((id, at) => inserts.indexOf(id) < at),
          ),
        ];
      },

      afterRestore: (site) => resyncSource(site.client('cdc'), config),

      async addPerson() {
        const id = 1_918_273_645;
        await pool.query(`INSERT INTO stock VALUES (${id}, 0); INSERT INTO payments VALUES (${id})`);
        const erase = () =>
          pool.query(`DELETE FROM stock WHERE id = ${id}; DELETE FROM payments WHERE id = ${id}`);
        return { marker: `${id}`, erase };
      },

      async remove({ admin }) {
        await removeSource(config);
        await admin.deleteTopics(
          (await admin.listTopics()).map(({ name }) => name).filter((name) => name.startsWith('shop.')),
        );
        await pool.query('TRUNCATE stock, payments');
      },
    };
  },
});
