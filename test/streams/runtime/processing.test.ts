/** What the runtime adds to a topology: input order, error policies, checks at start, and queries. */

import { expect, test, vi } from 'vitest';
import { text } from '../../../src/client/index.ts';
import { sleep } from '../../../src/core/platform/time/retry.ts';
import { count, json, type StreamsApp, streams, tumbling } from '../../../src/streams/index.ts';
import { counting, each, KEYS, setUp } from './support.ts';

const failure = (code: string, message: RegExp) => ({ code, message: expect.stringMatching(message) });

test('backlogs larger than the input queues are merged in timestamp order', async () => {
  const t = await setUp({ even: 1, odd: 1 });
  const times = Array.from({ length: 600 }, (_, i) => i);
  const value = JSON.stringify('x'.repeat(5_000));
  await t.run(
    t.producer.sendMany(times.map((i) => ({ topic: i % 3 ? 'odd' : 'even', value, timestamp: i }))),
  );
  const seen: number[] = [];
  await t
    .launch((app) =>
      app
        .stream('even')
        .merge(app.stream('odd'))
        .forEach((_value, _key, time) => void seen.push(time)),
    )
    .processed(600);
  expect(seen).toEqual(times);
});

test('a repartition topic reaches a lag of zero despite its markers, and is purged', async () => {
  const t = await setUp({ in: 1, out: 1 });
  const instance = t.launch(
    (app) =>
      app
        .stream('in')
        .groupBy(() => 'all')
        .aggregate('total', count())
        .to('out'),
    { commitIntervalMs: 500 },
  );
  await t.send();
  await instance.processed(16);
  await t.wait(2_000);
  const { commits } = instance.app.metrics();
  await t.wait(30_000);
  expect(await t.table()).toEqual({ all: 8 });
  const partitions = [{ topic: 'app-total-repartition', partition: 0 }];
  expect(await t.run(t.admin.listOffsets(partitions, 'earliest'))).toMatchObject([{ offset: 9 }]);
  expect(instance.app.metrics()).toMatchObject({ commits, tasks: [{ lag: 0 }, { lag: 0 }] });
});

test('a global table with markers and deleted records loads first and stays current (streamiz#421)', async () => {
  const t = await setUp({ in: 2, names: 3, out: 1 });
  await t.run(t.producer.sendMany([0, 1, 2].map((partition) => ({ topic: 'names', partition, value: '0' }))));
  await t.run(
    t.admin.deleteRecords([0, 1, 2].map((partition) => ({ topic: 'names', partition, offset: 1 }))),
  );
  const names = t.client.producer({ transactionalId: 'names' });
  await t.run(
    names.transaction((tx) => tx.sendMany(KEYS.map((key) => ({ topic: 'names', key, value: '"old"' })))),
  );
  await t.send(KEYS, 'c');
  const instance = t.launch((app) =>
    app
      .stream('in', { value: json<string>() })
      .join('named', app.globalTable('names'), (_id, name) => name, { on: (id) => id })
      .to('out'),
  );
  await instance.processed(8);
  expect(await t.table()).toEqual(each('old'));
  await t.send(['c'], 'new', 'names');
  await t.wait(200);
  expect(await t.run(instance.app.store('names').get('c'))).toBe('new');
});

test('a commit waits for mapAsync, and a call that hangs stops the application without losing its record', async () => {
  const t = await setUp({ in: 1, out: 1 });
  const { timers } = t.world.node('service').platform;
  const calling = (ms: number) => (app: StreamsApp) =>
    app
      .stream('in')
      .mapAsync((value) => sleep(timers, ms).then(() => value), { concurrency: 3 })
      .to('out');
  await t.send();
  expect(await t.launch(calling(60_000), { transactionTimeoutMs: 500 }).failure()).toMatchObject(
    failure('PROCESSING_TIMEOUT', /topic in, partition 0, offset 0/),
  );
  await t.launch(calling(150)).processed(8);
  expect((await t.read()).map(({ key }) => key)).toEqual(KEYS);
});

test('a pause of the process during a commit does not count as the time of a mapAsync call', async () => {
  const t = await setUp({ in: 1, out: 1 });
  let finish: (() => void) | undefined;
  const call = new Promise<void>((resolve) => {
    finish = resolve;
  });
  let calls = 0;
  const instance = t.launch((app) =>
    app
      .stream('in')
      .mapAsync((value) => {
        calls++;
        return call.then(() => value);
      })
      .to('out'),
  );
  await t.send(['a']);
  await instance.reaches(() => calls > 0);
  await t.wait(500);
  await t.run(instance.block(12_000));
  await t.wait(500);
  finish?.();
  await instance.processed(1);
  expect((await t.read()).map(({ key }) => key)).toEqual(['a']);
});

test('a bad record stops the application, is skipped, or becomes a dead letter', async () => {
  const t = await setUp({ in: 1, out: 1 });
  await t.run(t.producer.sendMany(['1', '{', '1'].map((value) => ({ topic: 'in', key: 'a', value }))));
  expect(await t.launch().failure()).toMatchObject({
    code: 'DESERIALIZATION_FAILED',
    topic: 'in',
    partition: 0,
    offset: 1,
  });
  await t.launch(counting, { onError: { deadLetterTopic: 'dead' } }).processed(3);
  expect(await t.table()).toEqual({ a: 2 });
  const letters = await t.read('dead');
  expect(letters).toMatchObject([{ key: 'a', value: '{' }]);
  expect(letters[0].headers.slice(-3).map(({ value }) => text(value))).toEqual(['in', '0', '1']);

  const skipping = t.launch(counting, { applicationId: 'skipping', onError: 'skip' });
  await skipping.processed(3);
  expect(skipping.warnings).toMatchObject([{ fields: { topic: 'in', partition: 0, offset: 1 } }]);
  expect(skipping.app.metrics().recordsFailed).toBe(1);
});

test('a result that the broker rejects, or too much state, stops the application and loses nothing', async () => {
  const t = await setUp();
  await t.send(['a']);
  expect(
    await t
      .launch((app) =>
        app
          .stream('in')
          .map(() => 'x'.repeat(1_100_000))
          .to('out'),
      )
      .failure(),
  ).toMatchObject({ topic: 'out' });
  expect(await t.launch(counting, { stateBytesMax: 10 }).failure()).toMatchObject(
    failure('STATE_LIMIT_EXCEEDED', /counts/),
  );
  await t.launch().runs(2);
  await t.wait(300);
  expect(await t.table()).toEqual({ a: 1 });
});

test('from: latest applies to the first start only', async () => {
  const t = await setUp();
  await t.send();
  const first = t.launch(counting, { from: 'latest' });
  await first.runs(2);
  await first.stop();
  await t.send();
  await t.launch(counting, { from: 'latest' }).processed(8);
  expect(await t.table()).toEqual(each(1));
});

test('a new operator keeps the state; a new window, lost offsets and a lost changelog are detected', async () => {
  const t = await setUp();
  for (const build of [
    counting,
    (app: StreamsApp) => app.stream('in').filter(Boolean).groupByKey().aggregate('counts', count()).to('out'),
  ]) {
    const instance = t.launch(build);
    await t.send();
    await instance.processed(8);
    await instance.stop();
  }
  expect(await t.table()).toEqual(each(2));
  const windowed = t.launch((app) =>
    app
      .stream('in')
      .groupByKey()
      .window(tumbling({ minutes: 1 }))
      .aggregate('counts', count())
      .final()
      .to('out'),
  );
  expect(await windowed.failure()).toMatchObject(
    failure('INCOMPATIBLE_CHANGE', /"counts".*streams reset app/),
  );

  const offsets = await t.run(t.admin.fetchOffsets('app'));
  await t.run(t.admin.deleteGroups(['app']));
  expect(await t.launch().failure()).toMatchObject(failure('INCOMPATIBLE_CHANGE', /counted twice/));
  await t.run(t.admin.alterOffsets('app', offsets));
  await t.run(t.admin.deleteTopics(['app-counts-changelog']));
  expect(await t.launch().failure()).toMatchObject({ code: 'STATE_LOST' });
});

test('wrong options, missing topics and inputs that are not co-partitioned are rejected with the reason', async () => {
  const t = await setUp({ in: 2, users: 3 });
  for (const wrong of [
    { applicationId: '..' },
    { onError: 'ignore' },
    { from: 0 },
    { standbys: 1 },
    { storage: 'lmdb' },
    { transactionTimeoutMs: 100 },
  ])
    expect(() => streams(t.client, { applicationId: 'app', ...wrong } as never)).toThrow(
      Object.keys(wrong)[0],
    );
  expect(await t.launch().failure()).toMatchObject(failure('MISSING_TOPIC', /topics create out/));
  const joining = t.launch((app) =>
    app
      .stream('in')
      .join('joined', app.table('users'), () => 1)
      .forEach(() => {}),
  );
  expect(await joining.failure()).toMatchObject(failure('INCORRECT_PARTITIONS', /users has 3/));
});

test('queries wait for the store, find keys of any partitioner, and are bounded', async () => {
  const t = await setUp();
  const instance = t.launch(counting, { queryRowsMax: 5 });
  const store = instance.app.store<number>('counts');
  expect(await t.run(store.get('a'))).toBeUndefined();
  await t.run(
    t.producer.sendMany(KEYS.map((key, i) => ({ topic: 'in', key, value: '1', partition: i >> 2 }))),
  );
  await instance.processed(8);
  for (const key of KEYS) expect(await store.get(key)).toBe(1);
  expect((await store.range({ from: 'c', to: 'g' })).map(({ key }) => key)).toEqual([...'cdef']);
  expect((await store.range({ limit: 2 })).map(({ key }) => key)).toEqual([...'ab']);
  for (const limit of [undefined, 0, 6, 100])
    await expect(store.range({ limit })).rejects.toThrow('queryRowsMax');
  await expect(instance.app.store('count').get('a')).rejects.toThrow('has: counts');
  for (const request of [
    '',
    'null',
    '{"query":{"limit":1}}',
    '{"query":{"limit":1,"key":[]},"partitions":[0]}',
  ])
    expect(JSON.parse(t.handlers[0].respond(request))).toMatchObject({ retriable: false });
  expect(instance.app.metrics().queriesRejected).toBe(4);
  await instance.stop();
  await expect(store.get('a')).rejects.toMatchObject({ code: 'STORE_UNAVAILABLE' });
});

test('a schema outage is retried under the skip policy, but a record with an unknown schema is skipped', async () => {
  const t = await setUp({ in: 1, out: 1 });
  let outages = 2;
  const prepareFor = (bytes: Uint8Array) => {
    if (text(bytes) === '0')
      return Promise.reject(Object.assign(new Error('no such schema'), { retriable: false }));
    return outages-- > 0 ? Promise.reject(new Error('the registry is down')) : undefined;
  };
  await t.send(['a']);
  await t.send(['b'], 0);
  await t.send(['c']);
  const instance = t.launch((app) => app.stream('in', { value: { ...json(), prepareFor } }).to('out'), {
    onError: 'skip',
  });
  await instance.processed(2);
  expect(await t.table()).toEqual({ a: 1, c: 1 });
  expect(instance.app.metrics()).toMatchObject({ recoveries: 2, recordsFailed: 1 });
});

test('mapAsync calls that finish at once are not limited by the commit interval', async () => {
  const t = await setUp({ in: 1, out: 1 });
  await t.send(Array.from({ length: 200 }, String));
  const { app, processed } = t.launch((app) =>
    app
      .stream('in')
      .mapAsync(async (value) => value, { concurrency: 1 })
      .to('out'),
  );
  await processed(200);
  expect(app.metrics().commits).toBeLessThan(10);
});

test('an input that is recreated during a transaction is read from its start', async () => {
  const t = await setUp({ in: 1, out: 1 });
  let seen = 0;
  const { machine, reaches } = t.launch(
    (app) =>
      app
        .stream('in')
        .peek(() => seen++)
        .to('out'),
    { commitIntervalMs: 1_000 },
  );
  await t.send(KEYS, 'old');
  await reaches(() => seen === 8);
  machine.pause();
  await t.run(t.admin.deleteTopics(['in']));
  await t.run(t.admin.createTopic({ name: 'in', partitions: 1 }));
  await t.send([...KEYS, ...KEYS], 'new');
  await t.wait(1_000);
  machine.resume();
  await t.wait(4_000);
  expect((await t.read()).filter(({ value }) => value === '"new"')).toHaveLength(16);
});

test('a record whose functions block the event loop for seconds is named in a warning', async () => {
  const t = await setUp({ in: 1, out: 1 });
  await t.send();
  let blockedMs = 0;
  const { machine, warnings, processed } = t.launch((app) =>
    app
      .stream('in')
      .peek((_, key) => {
        if (key === 'c') blockedMs = 5_500;
      })
      .to('out'),
  );
  // Virtual time stands still during a call, so the instance's clock is set forward instead.
  const { clock } = machine.platform;
  const monotonicMs = clock.monotonicMs.bind(clock);
  vi.spyOn(clock, 'monotonicMs').mockImplementation(() => monotonicMs() + blockedMs);
  await processed(8);
  expect(warnings.filter(({ message }) => /blocked the event loop.*mapAsync/.test(message))).toMatchObject([
    { fields: { after: [{ topic: 'in', partition: 0, offset: 2 }] } },
  ]);
});
