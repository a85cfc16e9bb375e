/** New streams applications with the edition, and applications with state that adopt it. */

import { expect, test } from 'vitest';
import { avro } from '../../src/schemas/serdes/index.ts';
import { type StreamsBuilder, sum, TestDriver } from '../../src/streams/index.ts';
import { counting, setUp } from '../streams/runtime/support.ts';

const totalBelow = (limit: number) => (app: StreamsBuilder) =>
  app
    .table<number>('in')
    .filter((cents) => cents < limit)
    .groupBy(() => 'all')
    .aggregate(
      'total',
      sum((cents) => cents),
    )
    .to('out');

async function deployments(topics: Record<string, number>) {
  const t = await setUp(topics);
  if (topics.out) await t.run(t.admin.alterConfigs({ topic: 'out' }, { 'retention.ms': null }));
  await t.send(['a'], 100);
  await t.send(['b'], 900);
  /** Runs one version for a while, and returns its warnings. */
  const deploy = async (...args: Parameters<typeof t.launch>) => {
    const { stop, warnings } = t.launch(...args);
    await t.wait(15_000);
    await stop();
    return warnings.map(({ message }) => message);
  };
  const policy = async () =>
    (await t.run(t.admin.describeConfigs({ topic: 'out' }))).find(({ name }) => name === 'cleanup.policy')
      ?.value;
  return { ...t, deploy, policy };
}

test.each([{ in: 2 }, { in: 2, out: 1 }])(
  'with the topics %j, a view is compacted and follows an edited filter',
  async (topics) => {
    const t = await deployments(topics as Record<string, number>);
    expect(await t.deploy(totalBelow(1000), {}, 2027)).toEqual([]);
    expect([await t.table(), await t.policy()]).toEqual([{ all: 1000 }, 'compact']);
    expect(await t.deploy(totalBelow(500), {}, 2027)).toEqual([]);
    expect(await t.table()).toEqual({ all: 100 });
  },
);

test("an output's own retention is respected", async () => {
  const t = await deployments({ in: 2, out: 1 });
  await t.run(t.admin.alterConfigs({ topic: 'out' }, { 'retention.ms': 3_600_000 }));
  expect([await t.deploy(counting, {}, 2027), await t.policy()]).toEqual([[], 'delete']);
});

test('an output keeps the implied cleanup.policy that protects it from compaction', async () => {
  const t = await deployments({ in: 2, out: 1 });
  await t.run(t.admin.createTopic({ name: 'later', partitions: 1, configs: { 'delay.targets': 'out' } }));
  await t.run(t.admin.alterConfigs({ broker: 'all' }, { 'log.cleanup.policy': 'compact' }));
  expect([await t.deploy(counting, {}, 2027), await t.policy()]).toEqual([[], 'delete']);
});

test('an application with state is warned without the edition, and migrates with it', async () => {
  const t = await deployments({ in: 2, out: 1 });
  expect(await t.deploy(totalBelow(1000))).toEqual([expect.stringMatching(/^Retention.*edition 2027/)]);
  expect(await t.deploy(totalBelow(500))).toContainEqual(
    expect.stringMatching(/earlier query.*edition 2027/),
  );
  expect(await t.launch(totalBelow(500), {}, 2027).failure()).toMatchObject({
    code: 'INCOMPATIBLE_CHANGE',
    message: expect.stringContaining('odradek topics alter out --config cleanup.policy=compact'),
  });
  expect([await t.table(), await t.policy()]).toEqual([{ all: 1000 }, 'delete']);
  await t.run(t.admin.alterConfigs({ topic: 'out' }, { 'cleanup.policy': 'compact' }));
  expect(await t.deploy(totalBelow(500), {}, 2027)).toEqual([expect.stringContaining('turns views on')]);
  expect(await t.table()).toEqual({ all: 100 });
  expect(await t.deploy(totalBelow(500), {}, 2027)).toEqual([]);
});

test('an application cannot lose its edition by accident', async () => {
  const t = await deployments({ in: 2 });
  await t.deploy(totalBelow(1000), {}, 2027);
  expect(await t.launch(totalBelow(1000)).failure()).toMatchObject({
    message: expect.stringContaining('has run with edition 2027'),
  });
  expect(await t.deploy(totalBelow(1000), { views: true })).toEqual([]);
});

test('state that a schema serde has filled requires a choice of logicalTypes', async () => {
  const t = await deployments({ in: 2, out: 1, typed: 1 });
  await t.run(t.admin.alterConfigs({ topic: 'out' }, { 'cleanup.policy': 'compact' }));
  const reading = (options: object) => (app: StreamsBuilder) => {
    totalBelow(1000)(app);
    app.table('typed', { value: avro({ registry: 'http://127.0.0.1:1', ...options }) });
  };
  await t.deploy(reading({}), { views: true });
  expect(await t.launch(reading({}), {}, 2027).failure()).toMatchObject({
    message: expect.stringContaining('logicalTypes: false'),
  });
  expect(await t.deploy(reading({ logicalTypes: false }), {}, 2027)).toEqual([]);
});

test('state with semantics 1 requires a choice, and keeps its counts', async () => {
  const t = await deployments({ in: 2 });
  await t.deploy(counting, { semantics: 1 }, 2027);
  expect(await t.launch(counting, {}, 2027).failure()).toMatchObject({
    message: expect.stringContaining('requires the option semantics'),
  });
  await t.send(['a']);
  await t.deploy(counting, { semantics: 2 }, 2027);
  await t.deploy(counting, {}, 2027);
  expect(await t.table()).toEqual({ a: 2, b: 1 });
});

test('a TestDriver has the same defaults', () => {
  const driver = new TestDriver({ edition: 2027 });
  totalBelow(1000)(driver);
  for (const value of [5, null]) driver.send('in', { key: 'a', value });
  expect(driver.read('out').map(({ value }) => value)).toEqual([5, null]);
  expect(() => driver.send('in', { key: 'a', value: Number.NaN })).toThrow('NaN');
});
