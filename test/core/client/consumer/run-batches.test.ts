import { Writable } from 'node:stream';
import { expect, test } from 'vitest';
import { NEVER, range, scene } from './scene.ts';

const offsetsOf = (records: readonly { offset: number }[]) => records.map(({ offset }) => offset);

test('a batch starts when it is full, or when its first record has waited', async () => {
  const { app, start, write, wait } = await scene(5);
  const { consumer } = app('a', { pollRecordsMax: 2 });
  const batches: number[][] = [];
  consumer.subscribe('in');
  await start(
    consumer.run((records) => batches.push(offsetsOf(records)), { batch: { size: 3, waitMs: 10_000 } }),
  );
  expect(batches).toEqual([range(3)]);
  await write([5, 6]);
  await wait(1_000);
  expect(batches).toEqual([range(3), range(6, 3)]);
  await wait(10_000);
  expect(batches[2]).toEqual([6]);
});

test('a batch has the records of one partition', async () => {
  const { app, start } = await scene(6, { partitions: 2 });
  const { consumer } = app('a');
  const batches: string[] = [];
  consumer.subscribe('in');
  await start(
    consumer.run((records) => batches.push(records.map(({ value }) => value).join()), { batch: {} }),
  );
  expect(batches.sort()).toEqual(['0,2,4', '1,3,5']);
});

test('close commits only the finished part of a batch, and later progress is rejected', async () => {
  const { app, start, run, committed } = await scene(300);
  const { client, consumer } = app('a');
  let finishAll = () => {};
  consumer.subscribe('in');
  const running = consumer.run(
    (records, { finish }) => {
      finish(records.slice(0, 20));
      finishAll = () => finish(records[299] as never);
      return NEVER;
    },
    { batch: {} },
  );
  await start(running);
  await run(client.close({ timeoutMs: 5_000 }));
  expect(await committed()).toBe(20);
  expect(finishAll).toThrow(/has ended/);
});

test('a retry gets the unfinished records, and only the one that fails alone becomes a dead letter', async () => {
  const { app, start, output } = await scene(5);
  const { consumer } = app('a');
  const batches: string[] = [];
  consumer.subscribe('in');
  const running = consumer.run(
    (records, { finish }) => {
      batches.push(offsetsOf(records).join(''));
      if (records[0]?.offset === 0) finish(records.slice(0, 2));
      if (offsetsOf(records).includes(3)) throw new Error('no');
    },
    { batch: {}, attempts: 2, deadLetterTopic: 'dead' },
  );
  await start(running, 6_000);
  expect([batches, await output('dead')]).toEqual([['01234', '234', '2', '3', '3', '4'], [3]]);
});

test.each(['fails', 'is destroyed'])('only written records are committed if the stream %s', async (how) => {
  const { app, start, run, committed } = await scene(100);
  const { consumer } = app('a');
  const error = new Error('the disk is full');
  const sink = new Writable({
    objectMode: true,
    write({ offset }, _, done) {
      if (offset < 20) void Promise.resolve().then(() => done());
      else if (how === 'fails') done(error);
      else this.destroy(error);
    },
  });
  consumer.subscribe('in');
  const result = await start(consumer.pipeTo(sink));
  await new Promise((resolve) => setImmediate(resolve));
  await run(consumer.close());
  expect([await committed(), result.outcome]).toEqual([20, error]);
});

test.each([
  [{ batch: {}, orderBy: 'key' }, /one partition/],
  [{ batch: 100 }, /batch must be/],
  [{ attempts: 0 }, /attempts must be/],
  [{ deadLetterTopic: 'a b' }, /topic name/],
  [{ transaction: { transactionalId: '' } }, /transactionalId/],
  [{ partitionsConsumedConcurrently: 2 }, /write concurrency/],
])('run rejects %j', async (options, message) => {
  const { consumer } = (await scene(0)).app('a');
  consumer.subscribe('in');
  await expect(consumer.run(() => {}, options as never)).rejects.toThrow(message);
});

test('a sink that confirms out of order gets only its written prefix committed', async () => {
  const { app, start, committed } = await scene(10);
  const { consumer, sleep } = app('a');
  const write = ({ offset }: { offset: number }, done: (error?: Error) => void) =>
    sleep(offset === 2 ? 500 : 10).then(() => done(offset === 2 ? new Error('no') : undefined));
  consumer.subscribe('in');
  await start(consumer.pipeTo({ write, on: () => {}, off: () => {} }));
  expect(await committed()).toBe(2);
});

test('a record that fails holds back the commit, although later ones were finished before it', async () => {
  const { app, start, committed } = await scene(5);
  const { consumer } = app('a');
  consumer.subscribe('in');
  const running = consumer.run(
    (records, { finish }) => {
      for (const record of records.toReversed()) if (record.offset !== 1) finish(record);
      throw new Error('no');
    },
    { batch: {} },
  );
  await start(running);
  expect(await committed()).toBe(1);
});

test('a handler that leaves its batch early gets the rest again, and at a shutdown leaves it uncommitted', async () => {
  const { app, start, committed } = await scene(10);
  const { consumer } = app('a');
  const seen: number[] = [];
  consumer.subscribe('in');
  const running = consumer.run(
    (records, { finish }) => {
      for (const record of records.slice(0, 3)) {
        if (consumer.closed) break;
        if (seen.push(record.offset) === 5) void consumer.close();
        finish(record);
      }
    },
    { batch: {} },
  );
  await start(running);
  expect([seen, await committed()]).toEqual([range(5), 5]);
});

test('a slow stream gets only what it asks for, and its progress counts against maxPollIntervalMs', async () => {
  const { app, start } = await scene(100);
  const { consumer, sleep } = app('a', { maxPollIntervalMs: 10_000 });
  const sink = new Writable({
    objectMode: true,
    highWaterMark: 4,
    write: (_, __, done) => void sleep(4_000).then(() => done()),
  });
  consumer.subscribe('in');
  const { outcome } = await start(consumer.pipeTo(sink), 18_000);
  expect([outcome, sink.writableLength]).toEqual([undefined, 4]);
});

test('run rejects a generator function, whose body would not run', async () => {
  const { consumer } = (await scene(0)).app('a');
  consumer.subscribe('in');
  await expect(consumer.run(async function* () {})).rejects.toThrow(/generator/);
});

test.each([
  ['skips one', (offset: number) => offset !== 1, ['0123', '1']],
  ['marks none', () => false, ['0123', '0123']],
])('a handler that returns and %s has failed at that record', async (_, isDone, expected) => {
  const { app, start, committed } = await scene(4);
  const { consumer } = app('a');
  const batches: string[] = [];
  consumer.subscribe('in');
  const running = consumer.run(
    (records, { finish }) => {
      batches.push(offsetsOf(records).join(''));
      finish(records.filter(({ offset }) => isDone(offset)));
    },
    { batch: {}, attempts: 2 },
  );
  const { outcome } = await start(running, 5_000);
  expect([batches, outcome, await committed()]).toMatchObject([
    expected,
    { code: 'INVALID_STATE' },
    Number(isDone(0)),
  ]);
});

test('a handler that leaves at a shutdown before its first finish commits nothing', async () => {
  const { app, start, committed } = await scene(4);
  const { consumer } = app('a');
  consumer.subscribe('in');
  const running = consumer.run(
    (records, { finish }) => {
      void consumer.close();
      if (!consumer.closed) finish(records);
    },
    { batch: {} },
  );
  await start(running);
  expect(await committed()).toBe(0);
});
