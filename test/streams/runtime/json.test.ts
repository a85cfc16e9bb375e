import { expect, test } from 'vitest';
import { json, max, type StreamsApp } from '../../../src/streams/index.ts';
import { setUp } from './support.ts';

const ratios = (value?: ReturnType<typeof json>) => (app: StreamsApp) =>
  app
    .stream('in')
    .map(() => ({ ratio: Number.NaN }))
    .keyBy(() => 'all')
    .toTable('latest')
    .toStream()
    .map((row) => ({ ...row, error: new Error() }))
    .to('out', value && { value });

test("a value that JSON loses is written with a warning in the client's log, unless the serde rejects it", async () => {
  const t = await setUp();
  await t.send(['a']);
  expect(await t.launch(ratios(json({ onLoss: 'throw' }))).failure()).toMatchObject({
    code: 'OPERATOR_FAILED',
  });
  const { processed, warnings } = t.launch(ratios());
  await processed(1);
  await t.wait(1_000);
  expect(await t.table()).toEqual({ all: { ratio: null, error: {} } });
  expect(warnings).toContainEqual({
    message: expect.stringContaining('"ratio"'),
    fields: { topic: 'out', count: 1 },
  });
});

test('a query returns a bigint, and a new application reports no rounded key', async () => {
  const t = await setUp();
  const id = 1798540000123456789n;
  const idOf = (row: { id: bigint }) => row.id;
  const { app, processed } = t.launch((each) =>
    each.stream<{ id: bigint }>('in').groupBy(idOf).aggregate('largest', max(idOf)),
  );
  await t.run(t.producer.send({ topic: 'in', value: `{"id":${id}}` }));
  await processed(2);
  expect(await t.run(app.store('largest').get(id))).toBe(id);
  expect(app.metrics().keysRounded).toBe(0);
});

test('a join that misses the row of a global table under its rounded key is reported', async () => {
  const t = await setUp({ in: 1, names: 1, out: 1 });
  await t.run(
    t.admin.alterOffsets('app', [{ topic: 'in', partition: 0, offset: 0, metadata: 'streams/1 ' }]),
  );
  await t.send(['1798540000123456800'], 'Ada', 'names');
  await t.run(t.producer.send({ topic: 'in', value: '{"id":1798540000123456789}' }));
  const { app, processed } = t.launch((each) =>
    each
      .stream<{ id: bigint }>('in')
      .leftJoin('named', each.globalTable('names'), (_, name) => name ?? 'none', { on: ({ id }) => `${id}` })
      .to('out'),
  );
  await processed(1);
  expect(app.metrics().keysRounded).toBe(1);
});
