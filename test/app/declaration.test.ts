import * as v from 'valibot';
import { describe, expect, expectTypeOf, test } from 'vitest';
import * as z from 'zod';
import { sinkConfigOf } from '../../src/app/connector-configs.ts';
import { stepsOf } from '../../src/app/declaration.ts';
import { type AnyApp, defineApp, type HandlerOf, type Schema, typed } from '../../src/app/index.ts';
import { PartState } from '../../src/app/run/part-state.ts';
import { serdeOf } from '../../src/app/schema.ts';
import { type Queue, string, text } from '../../src/client/node.ts';
import type { OutboxTransaction } from '../../src/connectors/outbox/index.ts';
import { hooksOf } from '../../src/integrations/react/index.ts';

const Order = z.object({ customer: z.string(), cents: z.int(), at: z.coerce.date() });
const DateText = z.codec(z.iso.datetime(), z.date(), {
  decode: (text) => new Date(text),
  encode: (date) => date.toISOString(),
});
const order = { customer: 'ada', cents: 5, at: new Date(0) };
const value = typed<{ id: number; seen: Date }>();
const base = defineApp({ name: 'shop', edition: 2027, database: 'postgres://me:secret@db.invalid/shop' })
  .topic('orders', { value: Order, endUsers: 'own' })
  .topic('prices', { value: v.number(), compact: true })
  .topic('clicks', { value, external: true })
  .table('customers', { value })
  .queue('invoices', {
    value: Order,
    result: v.object({ at: v.date() }),
    progress: z.number(),
    endUsers: 'own',
    attempts: 2,
  })
  .queue('audits', { value })
  .outbox({ topics: ['orders', 'prices'], queues: ['invoices'] });
const handler: HandlerOf<typeof base, 'invoices'> = async (job) => ({ at: job.value.at });
const shop = base
  .worker('invoices', handler)
  .schedule('nightly', { queue: 'invoices', cron: '0 3 * * *', value: order })
  .include(
    base.view(
      'spending',
      ({ orders }, { count }) =>
        orders.groupBy((each) => each.customer).aggregate('total', { orders: count() }),
      { endUsers: 'own' },
    ),
  );

describe('a declaration', () => {
  test('has a plain model without secrets, in which included steps count once', async () => {
    const model = await (shop satisfies AnyApp).describe();
    expect(JSON.parse(JSON.stringify(model))).toStrictEqual(model);
    expect(JSON.stringify(model)).not.toContain('secret');
    const configs = { 'cleanup.policy': 'compact', 'key.index.enable': 'true' };
    expect(model).toMatchObject({
      topics: [
        { name: 'orders', configs: { 'retention.ms': '-1' } },
        { name: 'prices', configs },
      ],
      externalTopics: ['clicks'],
      queues: [{ settings: { attempts: 2 }, hasWorker: true }, { hasWorker: false }],
      schedules: [{ value: { at: '1970-01-01T00:00:00.000Z' } }],
      views: [{ inputs: ['orders'], applicationId: 'shop.spending.view', configs }],
      outbox: { table: 'odradek.shop_outbox' },
    });
    expect((await base.describe()).views).toEqual([]);
  });

  test.each<[string, () => unknown]>([
    ['lowercase', () => defineApp({ name: 'My shop', edition: 2027 })],
    // @ts-expect-error
    ['edition must be 2027', () => defineApp({ name: 'shop' })],
    // @ts-expect-error
    ['conflicts with the topic "orders"', () => shop.queue('orders', { value })],
    ['conflicts with the queue "invoices"', () => shop.topic('invoices.status', { value })],
    ['conflicts with the worker', () => shop.worker('invoices', handler)],
    // @ts-expect-error
    ['must be a Standard Schema', () => shop.topic('a', { value: typed })],
    // @ts-expect-error
    ['atempts is unknown', () => shop.queue('a', { value, atempts: 1 })],
    // @ts-expect-error
    ['pass it to queue()', () => base.worker('invoices', handler, { attempts: 1 })],
    // @ts-expect-error
    ['no queue "invoice" is declared', () => base.worker('invoice', handler)],
    // @ts-expect-error
    ['no topic "spending"', () => shop.outbox({ topics: ['spending'] })],
    // @ts-expect-error
    ['can only be read', () => shop.outbox({ topics: ['clicks'] })],
    ['set by its owner', () => shop.topic('a', { value, external: true, partitions: 2 })],
    // @ts-expect-error
    ['does not match its schema', () => shop.schedule('a', { queue: 'invoices', everyMs: 1000, value: {} })],
    ['either cron or everyMs', () => shop.schedule('a', { queue: 'invoices', value: order })],
    // @ts-expect-error
    ['exactly one of', () => shop.sink('a', { from: 'orders' })],
    ['list the columns', () => shop.table('a', { value, endUsers: 'all' })],
    [
      'cleanup.policy',
      () => shop.view('a', ({ prices }) => prices, { configs: { 'cleanup.policy': 'delete' } }),
    ],
    // @ts-expect-error
    ['must return a table', () => shop.view('a', ({ orders }) => orders).describe()],
    ['only captured tables', () => shop.view('a', ({ prices }) => prices, { consistent: true }).describe()],
    ['same call of defineApp', () => shop.include(defineApp({ name: 'shop', edition: 2027 }))],
  ])('rejects a mistake: %s', async (message, declare) => {
    await expect(async () => declare()).rejects.toThrow(message);
  });

  test('gives a sink the history of a topic, but the current rows of a table or view', () => {
    const { declaration } = shop
      .sink('a', { from: 'orders', postgres: { url: 'postgres://other.invalid' } })
      .sink('b', { from: 'customers', postgres: {} })
      .sink('c', { from: 'spending', opensearch: { url: 'http://search.invalid' } })
      .sink('d', { from: 'prices', s3: { bucket: 'b' } });
    expect(stepsOf(declaration, 'sink').map((step) => sinkConfigOf(declaration, step))).toMatchObject([
      { mode: 'insert', url: 'postgres://other.invalid' },
      { mode: 'copy', table: 'b', url: shop.sourceConfig()?.url },
      { mode: 'upsert', index: 'c' },
      { content: 'record' },
    ]);
  });

  test('lets a sink delete the rows of its table only on request', () => {
    const { declaration } = shop
      .sink('a', { from: 'customers', postgres: {} })
      .sink('b', { from: 'spending', postgres: {} })
      .sink('c', { from: 'spending', postgres: { onLostRecords: 'rebuild' } });
    const [a, b, c] = stepsOf(declaration, 'sink').map((step) => sinkConfigOf(declaration, step));
    for (const config of [a, b]) expect(config).not.toHaveProperty('onLostRecords');
    expect(c).toHaveProperty('onLostRecords', 'rebuild');
  });

  test('rejects a wrong outbox message before it reaches the database', async () => {
    const messages = shop.outboxOf({ query: () => expect.unreachable() } as OutboxTransaction);
    // @ts-expect-error
    await expect(messages.add('audits', { id: 1, seen: '' })).rejects.toThrow('not in outbox({ queues })');
    // @ts-expect-error
    await expect(messages.add('invoices', { ...order, cents: '5' })).rejects.toThrow('cents: ');
    // @ts-expect-error
    await expect(messages.send({ topic: 'orders', value: 5 })).rejects.toThrow('a record of orders');
    await expect(messages.send({ topic: 'prices', value: 5 })).rejects.toThrow('requires a key');
  });
});

describe('a schema', () => {
  const written = (schema: Schema, given: unknown) => text(serdeOf(schema, 'it').serialize(given, 't'));
  const read = (schema: Schema, json: string) =>
    serdeOf(schema, 'it').deserialize(string.serialize(json, ''), 't');

  test.each<Schema>([
    z.object({ name: z.string().trim(), n: z.number().default(1), at: z.coerce.date() }),
    v.object({
      name: v.pipe(v.string(), v.trim()),
      n: v.optional(v.number(), 1),
      at: v.pipe(v.union([v.string(), v.date()]), v.toDate()),
    }),
  ])('stores its output, and checks again on read (%#)', (schema) => {
    const json = written(schema, { name: ' ada ', at: new Date(0) });
    expect(() => written(schema, { name: 'a', at: new Date(0), extra: 1 })).toThrow('extra: unknown key');
    expect(json).toBe('{"name":"ada","n":1,"at":"1970-01-01T00:00:00.000Z"}');
    expect(read(schema, json)).toEqual({ name: 'ada', n: 1, at: new Date(0) });
    expect(() => written(schema, { name: 1 })).toThrow('it does not match its schema: name: ');
    expect(() => read(schema, '{"name":1}')).toThrow('it does not match its schema: name: ');
  });

  test.each<[string, Schema, unknown]>([
    ['rejects the JSON of its own output', z.date(), new Date()],
    ['rejects the JSON of its own output', v.bigint(), 1n],
    ['changes its own output', z.number().transform((euros) => euros * 100), 2],
    [
      'changes its own output',
      z.object({ tags: z.array(z.int()).transform((all) => all.slice(1)) }),
      { tags: [1, 2] },
    ],
    ['asynchronous', z.number().refine(async () => true), 1],
    ['asynchronous', v.objectAsync({}), {}],
    ['NaN', z.nan(), Number.NaN],
  ])('is rejected if a reader would get another value: %s (%#)', (message, schema, given) => {
    expect(() => written(schema, given)).toThrow(message);
  });

  test('that decodes text into a date accepts both, but a schema of text accepts no date', async () => {
    const Event = z.object({ at: z.array(DateText) });
    const json = '{"at":["1970-01-01T00:00:00.000Z"]}';
    expect(written(Event, { at: [new Date(0)] })).toBe(json);
    expect(written(Event, JSON.parse(json))).toBe(json);
    expect(() => written(z.object({ at: z.array(z.string()) }), { at: [new Date(0)] })).toThrow('at.0: ');
    expect(() => written(Event, { at: [new Date(0)], extra: 1 })).toThrow('extra: unknown key');
    const { schedules } = await base
      .queue('events', { value: Event })
      .schedule('epoch', { queue: 'events', everyMs: 1_000, value: { at: [new Date(0)] } })
      .describe();
    expect(schedules[0].value).toEqual(JSON.parse(json));
  });

  test('of Yup, whose standard method always returns a promise, is checked synchronously', () => {
    const schema = {
      '~standard': { vendor: 'yup', validate: async () => ({}) },
      validateSync(given: unknown) {
        if (given === 'slow') throw new Error('a test returned a Promise during a synchronous validate');
        if (typeof given === 'number') return given;
        const inner = [{ path: 'a[0].b', message: 'it must be a number' }];
        throw Object.assign(new Error('1 error'), { name: 'ValidationError', inner });
      },
    };
    expect(written(schema, 1)).toBe('1');
    expect(() => read(schema, '"1"')).toThrow('a[0].b: it must be a number');
    expect(() => written(schema, 'slow')).toThrow(expect.objectContaining({ code: 'INVALID_SCHEMA' }));
  });

  test('has a short message for any value', () => {
    const huge = Array(1_000).fill('\n'.repeat(1_000));
    expect(() => written(v.array(v.number()), huge)).toThrow(/^.{1,1100}; and 995 more$/);
  });
});

test('a sink has another group for another table, but not for another password', () => {
  const groupOf = (postgres: object) => shop.sink('a', { from: 'orders', postgres }).sinkConfigs()[0].group;
  expect(groupOf({ table: 'b' })).not.toBe(groupOf({}));
  expect(groupOf({ table: 'a', url: 'postgres://me:new@db.invalid/shop' })).toBe(groupOf({}));
});

test('a part is unhealthy only while its failures last', () => {
  const part = new PartState();
  part.report('running', undefined, 0);
  part.report(undefined, 'down', 0);
  expect(part.at(15_000)).toEqual({ state: 'running', problem: 'down' });
  part.report(undefined, 'down', 15_000);
  expect(part.at(15_000).state).toBe('retrying');
  expect(part.at(40_000)).toEqual({ state: 'running' });
});

/** The compiler checks this function. It is never called. */
async function _types(): Promise<void> {
  const { topics, queues, tables, views } = shop.connect();
  expectTypeOf(queues.invoices).toEqualTypeOf<Queue<typeof order, { at: string }>>();
  expectTypeOf((await tables.customers.get('1'))?.value).toEqualTypeOf<
    { id: number; seen: string } | undefined
  >();
  expectTypeOf((await views.spending.get('ada'))?.value.orders).toEqualTypeOf<number | undefined>();
  expectTypeOf<keyof typeof topics>().toEqualTypeOf<'orders' | 'prices' | 'clicks'>();
  // @ts-expect-error
  await topics.prices.send({ value: '5' });
  // @ts-expect-error
  await shop.run({ only: ['orders'] });
  // @ts-expect-error
  base.worker('invoices', () => ({ at: 5 }));
  base.worker('invoices', async (job, { progress, app }) => {
    // @ts-expect-error
    await progress('half');
    // @ts-expect-error
    await app.queues.audits.add(job.value);
    return job.value;
  });
  base
    .queue('states', { value, result: z.object({ state: z.enum(['a', 'b']) }) })
    .worker('states', async () => ({ state: 'a' }));
  // @ts-expect-error
  base.view('early', ({ spending }) => spending);
  base
    .table('lines', { value, primaryKey: ['id', 'seen'] })
    .view('ids', ({ lines }) => lines.map((_, key) => key.id satisfies number));
  // @ts-expect-error
  base.table('lines', { value, primaryKey: ['idd'] });
  const keyed = base.table('lines', { value, key: '{seen}/{id}' });
  await keyed.connect().tables.lines.get('today/1');
  // @ts-expect-error
  await keyed.connect().tables.lines.get('1');
  expectTypeOf(topics.clicks).not.toHaveProperty('send');
  base.view('last', ({ clicks }) => clicks.toTable('last')).sink('all', { from: 'clicks', postgres: {} });

  const Note = z.object({ at: z.coerce.date(), tags: z.array(z.object({ weight: z.int().default(1) })) });
  const notes = base
    .topic('notes', { value: Note })
    .queue('drafts', { value: Note })
    .worker('drafts', (job) => job.value.tags[0].weight satisfies number)
    .connect();
  await notes.topics.notes.send({ value: { at: new Date(), tags: [{}] } });
  await notes.queues.drafts.add({ at: new Date(), tags: [{}] });
  // @ts-expect-error
  await notes.queues.drafts.add({ at: true, tags: [] });
  // @ts-expect-error
  await notes.queues.drafts.add({ at: new Date() });

  const { events } = base.queue('events', { value: z.object({ at: DateText }) }).connect().queues;
  await events.add({ at: new Date() });
  // @ts-expect-error
  await events.add({ at: 5 });

  const hooks = hooksOf<typeof shop>();
  expectTypeOf(hooks.useJob('invoices', 'a').job?.result).toEqualTypeOf<{ at: string } | undefined>();
  expectTypeOf(hooks.useSubscription('orders').records[0].value?.at).toEqualTypeOf<string | undefined>();
  expectTypeOf(hooks.useTable('spending').rows.get('ada')?.orders).toEqualTypeOf<number | undefined>();
  // @ts-expect-error End users may not read it.
  hooks.useTable('customers');
  // @ts-expect-error
  hooks.useJob('audits', 'a');
}
void _types;
