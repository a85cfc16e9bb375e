import { describe, expect, test, vi } from 'vitest';
import { json, type SubscriptionStart, string } from '../../../src/client/index.ts';
import * as compression from '../../../src/core/protocol/codecs/compression.ts';
import { KafkaError } from '../../../src/core/protocol/errors/errors.ts';
import { numbers, simulatedLive } from './simulated-live.ts';

const T0 = { topic: 't', partition: 0 };
const failure = (code: string) => expect.objectContaining({ code });
const LARGE = 'x'.repeat(40_000);

describe('a subscription', () => {
  test('sends nothing while idle, and resumes even if it has never received a record', async () => {
    const { page, write, run, wait, follow, offline, admin, program } = await simulatedLive(1, 2);
    await write('a', 'old');
    const { live, wire } = page();
    const subscription = live.subscribe('t');
    const values = follow(subscription);
    await run(subscription.ready);
    const { sent } = wire;
    await wait(400_000);
    expect(wire.sent).toBe(sent);
    await offline(async () => {
      await write('a', 'missed');
      await run(admin.createPartitions('t', 3));
      await run(
        program('other').client.producer().send({ topic: 't', partition: 2, value: 'new partition' }),
      );
    });
    expect(values.sort()).toEqual(['missed', 'new partition']);
  });

  test('continues in the middle of a batch, after each reconnect and from stored positions', async () => {
    const { page, write, run, wait, follow, disconnect } = await simulatedLive(1);
    await write('a', ...numbers(6));
    const { live } = page();
    const first = live.subscribe('t', { from: 'earliest' });
    for (const expected of numbers(4)) {
      expect((await run(first[Symbol.asyncIterator]().next())).value.value).toBe(expected);
      disconnect();
      await wait(11_000);
    }
    first.close();
    disconnect();
    const rest = follow(live.subscribe('t', { from: JSON.parse(JSON.stringify(first.positions())) }));
    const again = follow(live.subscribe('t', { from: { timestamp: 0 } }));
    await wait(5_000);
    expect([rest, again]).toEqual([['4', '5'], numbers(6)]);
  });

  test.each<[SubscriptionStart, string[]]>([
    ['latest', []],
    ['earliest', numbers(4)],
    [{ timestamp: 2 }, ['2', '3']],
    [{ last: 3 }, ['1', '2', '3']],
  ])('from %o resumes exactly from the positions of any moment', async (from, expected) => {
    const { page, backend, run, wait, follow } = await simulatedLive(1, 3);
    const records = numbers(4).flatMap((value, timestamp) =>
      ['a', 'other'].map((key) => ({ topic: 't', key, value, timestamp, partition: timestamp % 2 })),
    );
    await run(backend.producer().sendMany(records));
    const { live } = page();
    const subscription = live.subscribe('t', { from, keys: ['a'] });
    const taken: (string | null)[] = [];
    const save = () => ({ taken: [...taken], json: JSON.stringify(subscription.positions()) });
    const saved = [save()];
    await run(subscription.ready);
    saved.push(save());
    void (async () => {
      for await (const { value } of subscription) {
        taken.push(value);
        saved.push(save());
      }
    })();
    await wait(3_000);
    saved.push(save());
    const rests = saved.map(({ json }) =>
      follow(live.subscribe('t', { from: JSON.parse(json), keys: ['a'] })),
    );
    await wait(1_000);
    await run(backend.producer().send({ topic: 't', key: 'a', value: 'new', partition: 2 }));
    await wait(1_000);
    expect(saved.map((each, i) => [...each.taken, ...(rests[i] ?? [])].sort())).toEqual(
      saved.map(() => [...expected, 'new']),
    );
  });

  test('does not count the last records again after a reconnect', async () => {
    const { page, write, run, follow, offline } = await simulatedLive(1, 2);
    await write('a', ...numbers(4));
    const subscription = page().live.subscribe('t', { from: { last: 2 } });
    await run(subscription.ready);
    await offline(() => write('a', '4', '5', '6'));
    const values = follow(subscription);
    await offline(async () => {});
    expect(values).toEqual(numbers(7).slice(2));
  });

  test('waits for a codec that cannot be downloaded yet', async () => {
    const { page, backend, run, wait, follow } = await simulatedLive(1);
    await run(backend.producer().send({ topic: 't', value: 'v' }));
    const failed = new KafkaError('UNSUPPORTED_COMPRESSION_TYPE', 'not loaded', { cause: new TypeError() });
    const hasCodec = vi.spyOn(compression, 'hasCodec').mockReturnValue(false);
    const loadCodec = vi.spyOn(compression, 'loadCodec').mockRejectedValue(failed);
    const values = follow(page().live.subscribe('t', { from: 'earliest' }));
    await wait(10_000);
    expect(values).toEqual([]);
    for (const spy of [hasCodec, loadCodec]) spy.mockRestore();
    await wait(11_000);
    expect(values).toEqual(['v']);
  });

  test('receives one window while the application does not read, and then the rest', async () => {
    const { page, write, run, wait, follow } = await simulatedLive(1);
    const { live, wire } = page();
    const subscription = live.subscribe('t');
    await run(subscription.ready);
    for (let i = 0; i < 60; i++) await write('a', LARGE);
    expect(wire.receivedBytes).toBeLessThan(1_200_000);
    const values = follow(subscription);
    await wait(2_000);
    expect(values.length).toBe(60);
  });

  test.each([
    [1, 'payload'],
    [100, failure('CORRUPT_MESSAGE')],
  ])('reads a batch again that is corrupted in transit %i times', async (times, expected) => {
    const { page, write, wait, follow } = await simulatedLive(1);
    await write('a', 'payload');
    const { live, wire } = page();
    let left = times;
    wire.tamper = (message) => {
      if (message.includes('payload') && left-- > 0) message.write('X', message.indexOf('payload'));
    };
    const values = follow(live.subscribe('t', { from: 'earliest' }));
    await wait(20_000);
    expect(values).toEqual([expected]);
  });

  test('waits for a schema that cannot be loaded yet', async () => {
    const { page, write, wait, follow } = await simulatedLive(1);
    await write('a', '0', '1');
    let calls = 0;
    const value = {
      ...string,
      prepareFor: () => (++calls === 2 ? Promise.reject(new Error('offline')) : undefined),
    };
    const values = follow(
      page().live.subscribe('t', { from: 'earliest', value, onDeserializationError: 'skip' }),
    );
    await wait(3_000);
    expect(values).toEqual(['0', '1']);
  });

  test('rejects bad options, a missing topic and unreadable records', async () => {
    const { page, write, run, wait, follow } = await simulatedLive(1);
    const { live } = page();
    for (const options of [
      { keys: [] },
      { keys: 'a' },
      { keys: [1] },
      { prefix: 'a' },
      { from: 5 },
      { from: { last: 0 } },
      { from: { last: 1.5 } },
      { from: { last: 1, timestamp: 1 } },
      { from: [{ partition: -1, offset: 0 }] },
      { value: json },
      () => {},
    ])
      expect(() => live.subscribe('t', options as never)).toThrow(failure('INVALID_CONFIG'));
    await expect(run(live.table('missing').ready)).rejects.toEqual(failure('UNKNOWN_TOPIC_OR_PARTITION'));
    await write('a', '1', '{', '3');
    const strict = follow(live.subscribe('t', { from: 'earliest', value: json() }));
    const lenient = follow(
      live.subscribe('t', { from: 'earliest', value: json(), onDeserializationError: 'skip' }),
    );
    await wait(1_000);
    expect(strict).toEqual([1, failure('SERIALIZATION_FAILED')]);
    expect(lenient).toEqual([1, 3]);
  });

  test('readers of a killed node spread over time and over the other nodes', async () => {
    const { page, write, wait, follow, cluster } = await simulatedLive(3);
    const pages = numbers(20).map((i) => page({ bootstrap: cluster.bootstrap.slice(0, 1) }, `page-${i}`));
    const seen = pages.map(({ live }) => follow(live.subscribe('t')));
    await wait(1_000);
    await write('a', '0');
    cluster.kill(cluster.member(1), 'process');
    await write('a', '1');
    await wait(5_000);
    expect(seen).toEqual(pages.map(() => ['0', '1']));
    const dials = pages.flatMap(({ wire }) => wire.dials.slice(1, 2));
    expect(new Set(dials.map(({ url }) => url))).toEqual(new Set(cluster.bootstrap.slice(1)));
    expect(new Set(dials.map(({ atMs }) => Math.floor(atMs / 100))).size).toBeGreaterThan(5);
  });

  test('backs off during an outage, retries at once when online, and stops after close', async () => {
    const { page, run, wait, cluster } = await simulatedLive(1);
    const { live, wire } = page();
    await run(Promise.all(numbers(5).map(() => live.subscribe('t').ready)));
    cluster.kill(cluster.member(1), 'process');
    await wait(100_000);
    const dials = wire.dials.length;
    expect(dials).toBeLessThan(35);
    wire.goOnline();
    await wait(1);
    await run(live.close());
    await wait(100_000);
    expect(wire.dials.length).toBe(dials + 1);
  });
});

describe('a table', () => {
  test('loads in one step, follows changes and keeps its snapshot until one happens', async () => {
    const { backend, write, run, wait } = await simulatedLive(1, 3);
    await write('a/1', 'old', 'new');
    await write('a/2', 'deleted', null);
    await write('b/1', 'other');
    const table = backend.table('t', { keyPrefix: 'a/' });
    const { subscribe, getSnapshot } = table;
    const [changes, renders]: [unknown[], unknown[]] = [[], []];
    table.on('change', ({ key, previous, value }) => changes.push(`${key}: ${previous} -> ${value}`));
    subscribe(() => renders.push([...getSnapshot().values()]));
    await run(table.ready);
    const loaded = getSnapshot();
    await write('b/1', 'other');
    await wait(3_000);
    expect(getSnapshot()).toBe(loaded);
    await write('a/1', 'newer', null);
    await wait(100);
    expect(changes).toEqual(['a/1: undefined -> new', 'a/1: new -> newer', 'a/1: newer -> undefined']);
    expect(renders).toEqual([['new'], []]);
    expect([...loaded]).toEqual([['a/1', 'new']]);
    await run(backend.close());
    expect(table.status).toBe('closed');
  });

  test.each(['OFFSET_OUT_OF_RANGE', 'UNKNOWN_TOPIC_ID', 'LOG_TRUNCATED'])(
    'reloads where a subscription fails with %s',
    async (code) => {
      const { page, write, run, wait, follow, offline, admin, createTopic, cluster, start, program } =
        await simulatedLive(1);
      await write('a', '1');
      const { live } = page();
      const [table, values] = [live.table('t'), follow(live.subscribe('t', { from: 'earliest' }))];
      await wait(1_000);
      await offline(async () => {
        await write('a', null);
        if (code === 'OFFSET_OUT_OF_RANGE') await run(admin.deleteRecords([{ ...T0, offset: 2 }]));
        else {
          if (code === 'UNKNOWN_TOPIC_ID') await run(admin.deleteTopics(['t']));
          else {
            cluster.kill(cluster.member(1), 'process');
            cluster.wipe(cluster.member(1));
            await start();
          }
          await createTopic();
        }
        await run(program('other').client.producer().send({ topic: 't', key: 'b', value: '2' }));
        expect([table.status, table.get('a')]).toEqual(['reconnecting', '1']);
      });
      expect(values).toEqual(['1', failure(code)]);
      expect([table.status, ...table]).toEqual(['live', ['b', '2']]);
    },
  );

  test('shows the newest record of a key in any partition, live and after a reload, as get does', async () => {
    const { page, backend, run, wait } = await simulatedLive(1, 3);
    const { live } = page();
    const table = live.table('t');
    await run(table.ready);
    const producer = backend.producer();
    const writes = {
      moved: [
        [0, 1, 'old'],
        [2, 2, 'new'],
      ],
      late: [
        [0, 2, 'new'],
        [2, 1, 'old'],
      ],
      deleted: [
        [0, 2, null],
        [1, 1, 'old'],
      ],
      revived: [
        [2, 1, null],
        [1, 2, 'new'],
      ],
      clock: [
        [1, 9, 'old'],
        [1, 1, 'new'],
      ],
      tie: [
        [2, 5, 'new'],
        [0, 5, 'old'],
      ],
    } as const;
    for (const [key, records] of Object.entries(writes))
      for (const [partition, timestamp, value] of records)
        await run(producer.send({ topic: 't', key, value, partition, timestamp }));
    const reloaded = live.table('t');
    await wait(1_000);
    const keys = Object.keys(writes);
    const expected = keys.map((key) => (key === 'deleted' ? undefined : 'new'));
    expect(keys.map((key) => table.get(key))).toEqual(expected);
    expect(keys.map((key) => reloaded.get(key))).toEqual(expected);
    const found = await run(Promise.all(keys.map((key) => live.get('t', key))));
    expect(found.map((record) => record?.value)).toEqual(expected);
  });

  test.each([{}, { 'key.index.enable': 'true' }])(
    'drops a row whose newest value is skipped, with %o',
    async (configs) => {
      const { page, write, run, wait } = await simulatedLive(1, 1, {}, configs);
      const { live } = page();
      const options = { keyPrefix: 'a', value: json(), onDeserializationError: 'skip' } as const;
      await write('a', '1');
      const open = live.table('t', options);
      await run(open.ready);
      await write('a', '{');
      const reloaded = live.table('t', options);
      await wait(1_000);
      expect([open.size, reloaded.size, reloaded.status]).toEqual([0, 0, 'live']);
    },
  );

  test.each([
    { options: {}, configs: {} },
    { options: { keyPrefix: 'a/' }, configs: {} },
    { options: { keyPrefix: 'a/' }, configs: { 'key.index.enable': 'true' } },
  ])('drops the keys that retention deletes, as a new table does: %j', async ({ options, configs }) => {
    const { page, backend, admin, write, run, wait, offline } = await simulatedLive(3, 1, {}, configs);
    for (const key of ['a/1', 'a/2', 'a/3', 'a/4', 'a/1']) await write(key, 'value');
    const table = page().live.table('t', options);
    // This reader keeps the nodes following the partition while the page is offline.
    for (let node = 0; node < 9; node++) page({}, `other${node}`).live.table('t');
    await run(table.ready);
    const [changes, renders]: [unknown[], unknown[]] = [[], []];
    table.on('change', ({ key, value }) => changes.push([key, value]));
    table.subscribe(() => renders.push([...table.getSnapshot().keys()].sort().join()));
    await run(admin.deleteRecords([{ ...T0, offset: 2 }]));
    await wait(3_000);
    expect([changes, renders]).toEqual([[['a/2', undefined]], ['a/1,a/3,a/4']]);
    await offline(() => run(admin.deleteRecords([{ ...T0, offset: 3 }])).then(() => wait(3_000)));
    expect([...table.getSnapshot().keys()].sort()).toEqual(['a/1', 'a/4']);
    await run(admin.alterConfigs({ topic: 't' }, { 'retention.ms': '1000' }));
    await wait(65_000);
    expect([table.size, table.status, await run(backend.get('t', 'a/1'))]).toEqual([0, 'live', undefined]);
  });

  test('reloads only after a long absence, in which a tombstone may have been removed', async () => {
    const { page, write, wait, offline } = await simulatedLive(1);
    await write('a', '1');
    const deserialize = vi.fn(string.deserialize);
    const table = page().live.table('t', { value: { deserialize } });
    await wait(400_000);
    await offline(async () => {});
    expect([table.status, deserialize.mock.calls.length]).toEqual(['live', 1]);
    await offline(() => wait(400_000));
    expect([table.status, deserialize.mock.calls.length]).toEqual(['live', 2]);
  });
});

describe('send', () => {
  test('writes each record once and in order, although responses are lost and a node is killed', async () => {
    const { page, backend, run, wait, follow, world, disconnect, cluster, write } = await simulatedLive(3, 3);
    const { live } = page();
    const keys = ['a', 'b', 'c', 'd'];
    const seen = keys.map((key) => follow(backend.subscribe('t', { from: 'earliest', keys: [key] })));
    for (const value of numbers(6)) {
      if (value === '4') cluster.kill(cluster.member(1), 'process');
      if (value === '2') world.network.cutOneWay(['n1', 'n2', 'n3'], 'page');
      const sent = Promise.all(keys.map((key) => live.send({ topic: 't', key, value })));
      await wait(200);
      world.network.heal();
      if (value === '2') disconnect();
      await run(sent);
    }
    await wait(5_000);
    expect(seen).toEqual(keys.map(() => numbers(6)));
    const [{ partition = -1, offset = -1 } = {}] = await write('a', 'full');
    const last = live.send({ topic: 't', key: 'a', value: 'small' });
    await run(live.close());
    expect(await last).toMatchObject({ partition, offset: offset + 1 });
  });

  test.each([1, 4])('continues in a topic that was created again with %i partitions', async (partitions) => {
    const { page, backend, admin, run } = await simulatedLive(1, 4);
    const { live } = page();
    const sendAll = () =>
      run(Promise.all(numbers(8).map((key) => live.send({ topic: 't', key, value: key }))));
    await sendAll();
    await run(admin.deleteTopics(['t']));
    await run(admin.createTopic({ name: 't', partitions, replicationFactor: 1 }));
    await sendAll();
    const table = backend.table('t');
    await run(table.ready);
    expect(table.size).toBe(8);
  });

  test('does not lose the record after one whose outcome is unknown', async () => {
    const { page, backend, run, wait, follow, world } = await simulatedLive(1);
    const { live } = page({ deliveryTimeoutMs: 3_000, bufferBytesMax: 1_000 });
    const send = (value: unknown) => run(live.send({ topic: 't', value: value as string }));
    const values = follow(backend.subscribe('t', { from: 'earliest' }));
    await send('0');
    world.network.cutOneWay('n1', 'page');
    await expect(send('1')).rejects.toMatchObject({ code: 'DELIVERY_TIMEOUT', maybeWritten: true });
    world.network.heal();
    await send('2');
    for (const value of [undefined, 5, {}])
      await expect(send(value)).rejects.toEqual(failure('INVALID_RECORD'));
    await expect(send(LARGE)).rejects.toEqual(failure('BUFFER_EXHAUSTED'));
    await wait(100);
    expect(values).toEqual(numbers(3));
  });
});

describe('a consumer', () => {
  test('stops fetching once it has caught up, and still pauses, seeks and fails over', async () => {
    const { program, write, run, wait, follow, cluster } = await simulatedLive(3);
    const consumer = program('app').client.consumer({ value: string, maxPartitionFetchBytes: 200 });
    await run(consumer.assign('t'));
    const values = follow(consumer);
    await wait(2_000);
    const { fetches } = consumer.metrics();
    for (const value of numbers(10)) await write('a', value);
    await wait(5_000);
    expect(consumer.metrics().fetches).toBe(fetches);
    consumer.pause([T0]);
    await write('a', '10');
    await wait(1_000);
    expect(values).toEqual(numbers(10));
    consumer.resume([T0]);
    for (const member of cluster.nodes) {
      await wait(3_000);
      cluster.kill(member, 'process');
      await write('a', String(10 + member.id));
      cluster.start(member);
    }
    await wait(3_000);
    consumer.seek({ ...T0, offset: 13 });
    await wait(1_000);
    expect(values).toEqual([...numbers(14), '13']);
  });

  test('with a filter commits past other keys, and untilEnd stops in a gap', async () => {
    const { backend, write, run, wait } = await simulatedLive(1);
    await write('a', '0');
    await write('ab', '1', '2');
    const consumer = backend.consumer({ group: 'g', from: 'earliest', keys: ['a'], value: string });
    await run(consumer.assign('t'));
    const existing = consumer.untilEnd();
    expect((await run(existing.next())).value?.value).toBe('0');
    await write('a', '3');
    await write('b', '4');
    await wait(3_000);
    expect((await run(existing.next())).done).toBe(true);
    expect(await run(consumer.poll())).toMatchObject([{ value: '3' }]);
    await run(consumer.commitSync());
    expect(await run(consumer.committed([T0]))).toMatchObject([{ offset: 5 }]);
  });

  test('with a filter resumes from commits made before its first record and within a batch', async () => {
    const { backend, write, run } = await simulatedLive(1);
    await write('a', 'before');
    const values: (string | null)[] = [];
    for (const count of [0, 1, 2]) {
      const options = {
        group: 'g',
        autoOffsetReset: 'latest',
        keys: ['a'],
        value: string,
        pollRecordsMax: 1,
      } as const;
      const consumer = backend.consumer(options);
      await run(consumer.assign('t'));
      for (let i = 0; i < Math.max(count, 1); i++)
        values.push(...(await run(consumer.poll(2_000))).map(({ value }) => value));
      await run(consumer.close());
      if (count === 0) await write('a', ...numbers(3));
    }
    expect(values).toEqual(numbers(3));
  });

  test.each([{}, { keyPrefix: 'k' }])(
    'with %o buffers at most one batch above prefetchBytesMax',
    async (filter) => {
      const { backend, write, run, wait, follow } = await simulatedLive(1, 8);
      const consumer = backend.consumer({ ...filter, prefetchBytesMax: 50_000 });
      await run(consumer.assign('t'));
      await wait(3_000);
      for (const i of numbers(16)) await write(`k${i}`, LARGE);
      expect(consumer.metrics().bufferedBytes).toBeLessThan(91_000);
      const values = follow(consumer);
      await wait(10_000);
      expect(values.length).toBe(16);
    },
  );

  test('keeps fetching from a node without push', async () => {
    const { program, write, run, wait, follow } = await simulatedLive(1, 1, { catalogueVersion: 11 });
    const { client } = program('app');
    const [plain, filtered] = [client.consumer({ value: string }), client.consumer({ keys: ['a'] })];
    await run(Promise.all([plain.assign('t'), filtered.assign('t')]));
    const seen = [follow(plain), follow(filtered), follow(client.subscribe('t'))];
    await wait(10_000);
    await write('a', '0');
    await wait(100);
    expect(seen).toEqual([['0'], [failure('UNSUPPORTED_VERSION')], [failure('UNSUPPORTED_VERSION')]]);
    expect(client.metrics()).toMatchObject({ requestsFailed: 0, retries: 0 });
  });
});
