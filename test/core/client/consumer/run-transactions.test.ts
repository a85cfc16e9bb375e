import { expect, test } from 'vitest';
import type { RunTransaction } from '../../../../src/client/index.ts';
import { json } from '../../../../src/core/client/serde.ts';
import { NEVER, range, scene, sorted } from './scene.ts';

const copy = ({ value }: { value: string | null }, { tx }: { tx: RunTransaction }) =>
  tx.send({ topic: 'out', value });

test('the output of a failed attempt is discarded, and values are taken at the call', async () => {
  const { app, start, output, committed } = await scene(5);
  const { consumer } = app('a');
  consumer.subscribe('in');
  const running = consumer.run(
    async ({ offset }, { tx, attempt }) => {
      const value = Buffer.from(`${offset}`);
      await tx.send({ topic: 'out', value });
      value.fill('9');
      if (offset === 2 && attempt === 1) throw new Error('no');
    },
    { transaction: {}, attempts: 2 },
  );
  await start(running, 5_000);
  expect([await output(), await committed()]).toEqual([range(5), 5]);
});

test('output waits for the input of the records that it has overtaken', async () => {
  const { app, start, output, run } = await scene(4);
  const [a, b] = [app('a'), app('b')];
  a.consumer.subscribe('in');
  const options = { transaction: {}, concurrency: 4, orderBy: 'key' } as const;
  await start(
    a.consumer.run((record, context) => (record.offset === 1 ? NEVER : copy(record, context)), options),
  );
  expect(await output()).toEqual([0]);
  await run(a.consumer.close({ timeoutMs: 1_000 }));
  b.consumer.subscribe('in');
  await start(b.consumer.run(copy, options));
  expect(await output()).toEqual(range(4));
});

test('a late send rejects, and a failed one fails the attempt without an await', async () => {
  const { app, start, output } = await scene(2);
  const { consumer } = app('a');
  const handles: RunTransaction<string, unknown>[] = [];
  consumer.subscribe('in');
  const running = consumer.run(
    ({ offset }, { tx }) => {
      handles.push(tx);
      void tx.send({ topic: 'out', value: offset === 0 ? 0 : new Map() });
    },
    { transaction: { value: json() } },
  );
  const { outcome } = await start(running);
  expect([outcome, await output()]).toMatchObject([{ code: 'SERIALIZATION_FAILED' }, [0]]);
  await expect(handles[0]?.send({ topic: 'out', value: 1 })).rejects.toMatchObject({ code: 'INVALID_STATE' });
});

test('a batch commits with all its output or not at all', async () => {
  const { app, start, output, committed } = await scene(6);
  const { consumer } = app('a');
  consumer.subscribe('in');
  const running = consumer.run(
    async (records, context) => {
      for (const record of records) await copy(record, context);
      if (records[0]?.offset === 3) Object(context).finish(records[0]);
    },
    { transaction: {}, batch: { size: 3 } },
  );
  const { outcome } = await start(running);
  expect([outcome, await output(), await committed()]).toMatchObject([
    { code: 'INVALID_STATE' },
    range(3),
    3,
  ]);
});

test.each(['seek', 'seekToCommitted'])('%s in a handler repeats no output', async (method) => {
  const { app, start, output } = await scene(20);
  const { consumer, sleep } = app('a');
  const seeking = new Set([10]);
  consumer.subscribe('in');
  const running = consumer.run(
    async (record, context) => {
      await copy(record, context);
      await sleep(record.offset === 10 ? 70 : 30);
      if (!seeking.delete(record.offset)) return;
      if (method === 'seek') consumer.seek(record);
      else consumer.seekToCommitted();
    },
    { transaction: {}, concurrency: 2, orderBy: 'none' },
  );
  await start(running, 6_000);
  expect(await output()).toEqual(range(20));
});

test('a deleted input topic does not hold up the others', async () => {
  const { app, start, run, admin, writer, write, wait, output } = await scene(0);
  await run(admin.createTopic({ name: 'gone', partitions: 1 }));
  await run(writer.send({ topic: 'gone', value: '0' }));
  const { consumer, sleep } = app('a');
  consumer.subscribe(['in', 'gone']);
  await start(
    consumer.run((record, context) => sleep(4_000).then(() => copy(record, context)), { transaction: {} }),
  );
  await run(admin.deleteTopics(['gone']));
  await write([1]);
  await wait(10_000);
  expect(await output()).toEqual([0, 1]);
});

test.each([
  [{}, [0], 'DELIVERY_FAILED'],
  [{ deadLetterTopic: 'dead' }, [0, 2], undefined],
])('output that is too large is not skipped silently (%j)', async (options, values, code) => {
  const { app, start, output } = await scene(3);
  const { consumer, sleep } = app('a');
  consumer.subscribe('in');
  const running = consumer.run(
    async ({ offset }, { tx }) => {
      await sleep(500);
      await tx.send({ topic: 'out', value: offset === 1 ? 'x'.repeat(2_000_000) : `${offset}` });
    },
    { transaction: {}, ...options },
  );
  const { outcome } = await start(running, 6_000);
  expect([await output(), Object(outcome).code]).toEqual([values, code]);
  if (!code) expect(await output('dead')).toEqual([1]);
});

test('a process whose id is taken stops, and manual commits are rejected', async () => {
  const { app, start, run, setup, write, wait, output } = await scene(1);
  const { consumer } = app('a');
  consumer.subscribe('in');
  const result = await start(consumer.run(copy, { transaction: { transactionalId: 't' } }));
  await expect(consumer.commitSync()).rejects.toThrow(/commits its offsets itself/);
  await run(setup.producer({ transactionalId: 't' }).transaction(() => {}));
  await write([1]);
  await wait(3_000);
  expect([result.outcome, await output()]).toMatchObject([{ code: 'TRANSACTION_FENCED' }, [0]]);
});

test('each output exists once through a freeze, a kill, rebalances and a slow network', async () => {
  const { app, start, run, wait, world, output } = await scene(600, { partitions: 4, nodes: 3 });
  const join = async (name: string) => {
    const member = app(name, { sessionTimeoutMs: 6_000 });
    member.consumer.subscribe('in');
    const running = member.consumer.run(
      async (record, context) => {
        await copy(record, context);
        await member.sleep(200);
      },
      { transaction: {}, concurrency: 2 },
    );
    return { ...member, result: await start(running, 4_000) };
  };
  const [a, b] = [await join('a'), await join('b')];
  a.machine.pause();
  await wait(20_000);
  a.machine.resume();
  const c = await join('c');
  for (const node of ['n1', 'n2', 'n3']) world.network.links.delay(node, 'c', 700);
  await wait(5_000);
  await run(c.client.close({ timeoutMs: 1_000 }));
  b.machine.pause();
  await wait(120_000);
  expect([a.result.outcome, sorted(await output())]).toEqual([undefined, range(600)]);
});

test('only the record whose output a node rejects becomes a dead letter, not the rest of its batch', async () => {
  const { app, start, run, admin, output } = await scene(10);
  await run(admin.createTopic({ name: 'table', partitions: 1, configs: { 'cleanup.policy': 'compact' } }));
  const { consumer } = app('a');
  consumer.subscribe('in');
  const running = consumer.run(
    ({ offset, key, value }, { tx }) => tx.send({ topic: 'table', key: offset === 6 ? null : key, value }),
    { transaction: {}, deadLetterTopic: 'dead' },
  );
  await start(running, 10_000);
  expect([await output('table'), await output('dead')]).toEqual([range(10).toSpliced(6, 1), [6]]);
});

test('a handler that seeks to its record and throws gets it once more, not twice', async () => {
  const { app, start, output } = await scene(4);
  const { consumer } = app('a');
  const failing = new Set([1]);
  consumer.subscribe('in');
  const running = consumer.run(
    (record, context) => {
      if (!failing.delete(record.offset)) return copy(record, context);
      consumer.seek(record);
      throw new Error('no');
    },
    { transaction: {}, attempts: 3 },
  );
  await start(running, 6_000);
  expect(await output()).toEqual(range(4));
});

test('a large rejected output is found behind small ones in the same transaction', async () => {
  const { app, start, output } = await scene(6);
  const { consumer } = app('a');
  consumer.subscribe('in');
  const running = consumer.run(
    ({ offset, value }, { tx }) =>
      tx.send({ topic: 'out', value: offset === 2 ? 'x'.repeat(2_000_000) : value }),
    { transaction: {}, deadLetterTopic: 'dead' },
  );
  await start(running, 10_000);
  expect([await output(), await output('dead')]).toEqual([[0, 1, 3, 4, 5], [2]]);
});

test.each(['twice', 'after seekToCommitted'])(
  'handlers that seek %s lose and repeat no output',
  async (how) => {
    const { app, start, output } = await scene(20);
    const { consumer, sleep } = app('a');
    const seeking = new Set(how === 'twice' ? [1, 13] : [5]);
    const slow = new Set(how === 'twice' ? [2] : []);
    consumer.subscribe('in');
    const running = consumer.run(
      async (record, context) => {
        await copy(record, context);
        await sleep(slow.delete(record.offset) ? 2_000 : 10);
        if (!seeking.delete(record.offset)) return;
        if (how !== 'twice') consumer.seekToCommitted();
        consumer.seek(record);
      },
      { transaction: {}, concurrency: 5, orderBy: 'key' },
    );
    await start(running, 8_000);
    expect(sorted(await output())).toEqual(range(20));
  },
);
