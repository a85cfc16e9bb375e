import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import * as z from 'zod';
import { type AnyApp, defineApp, typed } from '../../src/app/index.ts';
import { removeSource, type SourceConfig } from '../../src/connectors/sources/index.ts';
import { json } from '../../src/core/client/serde.ts';
import { hasPostgres, Postgres } from '../counterparts/postgres.ts';
import { rowOf, securedCluster, statesOf } from './support.ts';

describe.skipIf(!hasPostgres)('a view of a captured table (needs PostgreSQL)', () => {
  let postgres: Postgres;
  beforeAll(async () => {
    postgres = await Postgres.start();
    await postgres.sql(`CREATE TABLE orders (id int PRIMARY KEY, tenant_id text, cents int, placed timestamp);
      INSERT INTO orders VALUES (1, 'acme', 5, '2027-01-02 00:30'), (2, 'acme', NULL, NULL);
      CREATE TABLE plans (id text PRIMARY KEY, name text); INSERT INTO plans VALUES ('acme', 'gold')`);
  });
  afterAll(() => postgres?.stop());
  const shop = () => defineApp({ name: 'shop', edition: 2027, database: postgres.url });
  /** Call it before `securedCluster`, so that the source has stopped by the time of the removal. */
  const dropSlotLater = (app: AnyApp) =>
    onTestFinished(() => removeSource(app.sourceConfig() as SourceConfig));

  test('a NULL gets the default of its field', async () => {
    const app = shop()
      .table('orders', {
        value: z.object({ cents: z.int().default(100), placed: z.string().nullable().default('') }),
      })
      .view('total', ({ orders }, { sum }) =>
        orders
          .groupBy(() => 'all')
          .aggregate(
            'total',
            sum(({ cents }) => cents),
          ),
      );
    dropSlotLater(app);
    const running = await (await securedCluster()).deploy(app);
    await Promise.race([running.done, expect.poll(rowOf(running.views.total, 'all')).toBe(105)]);
    expect(await rowOf(running.tables.orders, '2')()).toEqual({ cents: 100, placed: null });
  });

  test('a field that is no column is reported', async () => {
    const app = shop()
      .table('orders', { value: typed<{ id: number; tenantId: string; price?: number }>() })
      .table('plans', { value: z.object({ Name: z.string().nullish(), later: z.int().default(0) }) })
      .view('tenants', ({ orders }, { count }) =>
        orders.groupBy(({ tenantId }) => tenantId).aggregate('n', count()),
      )
      .view('prices', ({ orders }) => orders.map((order) => order.price ?? structuredClone(order).id))
      .view('copy', ({ orders }) => orders)
      .view('names', ({ plans }) => plans);
    dropSlotLater(app);
    const { deploy, warnings } = await securedCluster();
    const running = await deploy(app);
    await expect(running.done).rejects.toThrow(/tenants has failed.*"tenantId".*its column is "tenant_id"/);
    await expect.poll(rowOf(running.views.prices, '2')).toBe(2);
    await expect
      .poll(rowOf(running.views.copy, '2'))
      .toEqual({ id: 2, tenant_id: 'acme', cents: null, placed: null });
    await expect.poll(rowOf(running.views.names, 'acme')).toEqual({ later: 0 });
    expect(await running.views.tenants.get('\\N')).toBeUndefined();
    expect(warnings.flatMap((line) => /"field":"(\w+)"/.exec(line)?.[1] ?? []).sort()).toEqual([
      'Name',
      'price',
    ]);
  });

  test('rows from before the rename of a column do not stop a view with the new name', async () => {
    await postgres.sql(
      `CREATE TABLE seats (id int PRIMARY KEY, "tenantId" text); INSERT INTO seats VALUES (1, 'acme')`,
    );
    const seats = shop().table('seats', { value: typed<{ tenantId: string; tenant_id: string }>() });
    dropSlotLater(seats);
    const { deploy, warnings } = await securedCluster();
    const pinned = { revision: '1' };
    const old = await deploy(
      seats.view('tenants', ({ seats }) => seats.map((seat) => [seat.tenantId]), pinned),
    );
    await expect.poll(rowOf(old.views.tenants, '1')).toEqual(['acme']);
    await old.close();
    await postgres.sql(
      `ALTER TABLE seats RENAME "tenantId" TO tenant_id; INSERT INTO seats VALUES (2, 'zeta')`,
    );
    const renamed = seats.view('tenants', ({ seats }) => seats.map((seat) => [seat.tenant_id]), pinned);
    const source = await deploy(renamed, { only: ['source'] });
    await expect.poll(rowOf(source.tables.seats, '2')).toEqual({ id: 2, tenant_id: 'zeta' });
    const { views, done } = await deploy(renamed, { only: ['views'] });
    await Promise.race([done, expect.poll(rowOf(views.tenants, '2')).toEqual(['zeta'])]);
    await expect.poll(rowOf(views.tenants, '1')).toEqual(['acme']);
    expect(warnings.join()).toContain('"field":"tenant_id"');
  });

  test('a time without a zone that is read as local time, and a NULL that becomes a date, are reported', async () => {
    vi.stubEnv('TZ', 'Europe/Berlin');
    onTestFinished(() => void vi.unstubAllEnvs());
    const app = shop()
      .table('orders', { value: z.object({ placed: z.coerce.date() }) })
      .view('days', ({ orders }) => orders.map(({ placed }) => placed.getUTCFullYear()));
    dropSlotLater(app);
    const { deploy, warnings } = await securedCluster();
    await expect.poll(rowOf((await deploy(app)).views.days, '2')).toBe(1970);
    await expect
      .poll(() => warnings.filter((line) => line.includes('"column"')).sort())
      .toEqual([
        expect.stringMatching(/"column":"placed".*Europe\/Berlin/),
        expect.stringMatching(/NULL.*1970/),
      ]);
  });

  test.each([false, true])(
    'a view follows the rebuild of an aggregate over an idle table (consistent: %s)',
    async (consistent) => {
      const version = (field: string) =>
        shop()
          .table('orders', { value: typed() })
          .view(
            'counts',
            ({ orders }, { count }) => orders.groupBy(() => field).aggregate('n', { [field]: count() }),
            { consistent, revision: field },
          )
          .view('labels', ({ counts }) => counts.map((row) => `${field} ${row[field].toFixed()}`), {
            revision: field,
          });
      dropSlotLater(version('a'));
      const { deploy } = await securedCluster();
      const old = await deploy(version('a'));
      await expect.poll(rowOf(old.views.labels, 'a')).toBe('a 2');
      await old.close();
      const next = await deploy(version('b'));
      await Promise.race([next.done, expect.poll(rowOf(next.views.labels, 'b')).toBe('b 2')]);
      await expect.poll(rowOf(next.views.labels, 'a')).toBeUndefined();
    },
  );

  test('a join with a new table covers the events from before its capture', async () => {
    const v1 = shop().table('orders', { value: typed() }).topic('events', { value: z.int() });
    const v2 = v1
      .table('plans', { value: z.object({ name: z.string() }) })
      .view('usage', ({ events, plans }, { count }) =>
        events
          .join('plan', plans, (_, { name }) => name)
          .groupBy((name) => name)
          .aggregate('n', count()),
      );
    dropSlotLater(v1);
    const { deploy } = await securedCluster();
    const old = await deploy(v1);
    const send = (by: Pick<typeof old, 'topics'>, length: number) =>
      Promise.all(Array.from({ length }, () => by.topics.events.send({ key: 'acme', value: 1 })));
    await send(old, 100);
    const next = await deploy(v2);
    expect(statesOf(next)).toEqual(['usage standby', 'shop standby']);
    await old.close();
    await send(next, 10);
    await expect.poll(rowOf(next.views.usage, 'gold')).toBe(110);
  });

  test('an edited consistent view shows no past state', async () => {
    await postgres.sql('CREATE TABLE items (id int PRIMARY KEY)');
    const version = (weight: number) =>
      shop()
        .table('items', { value: typed() })
        .view(
          'total',
          ({ items }, { sum }) =>
            items
              .groupBy(() => 'all')
              .aggregate(
                'n',
                sum(() => weight),
              ),
          { consistent: true },
        );
    dropSlotLater(version(1));
    const { deploy, root } = await securedCluster();
    const old = await deploy(version(1));
    for (let id = 1; id <= 3; id++) {
      await postgres.sql(`INSERT INTO items VALUES (${id})`);
      await expect.poll(rowOf(old.views.total, 'all')).toBe(id);
    }
    await old.close();
    await expect.poll(rowOf((await deploy(version(100))).views.total, 'all')).toBe(300);
    await using consumer = root.consumer({ value: json(), autoOffsetReset: 'earliest' });
    const [{ partitions }] = await root.admin().describeTopics(['total']);
    await consumer.assign(partitions.map(({ partition }) => ({ topic: 'total', partition })));
    const written: unknown[] = [];
    for await (const { value } of consumer.untilEnd()) written.push(value);
    expect(written).toEqual([1, 2, 3, 300]);
  });
});
