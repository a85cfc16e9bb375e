import { expect, expectTypeOf, test, vi } from 'vitest';
import { bytes, json, string } from '../../../src/client/index.ts';
import { RpcClient } from '../../../src/core/transport/rpc/rpc-client.ts';
import { RpcError } from '../../../src/core/transport/rpc/rpc-error.ts';
import { numbers, simulatedLive } from './simulated-live.ts';

const failure = (code: string, message = /./) =>
  expect.objectContaining({ code, message: expect.stringMatching(message) });
const INDEXED = { 'key.index.enable': 'true' };

test.each([{}, INDEXED])('get and getLast read committed records, with the configs %o', async (configs) => {
  const { page, backend, write, run } = await simulatedLive(1, 3, {}, configs);
  const [, written] = await write('a', 'old', 'new');
  await write('deleted', 'v', null);
  await write('', '');
  const producer = backend.producer({ transactionalId: 'open' });
  await run(producer.begin());
  await run(producer.send({ topic: 't', key: 'a', value: 'open' }));
  for (const client of [page().live, backend]) {
    const get = (key: string) => run(client.get('t', key));
    const last = async (key: string, count: number) =>
      (await run(client.getLast('t', key, count))).map(({ value }) => value);
    expect(await get('a')).toEqual({ ...written, key: 'a', value: 'new', headers: [], leaderEpoch: 0 });
    expect([await get('deleted'), await get('none'), (await get(''))?.value]).toEqual([
      undefined,
      undefined,
      '',
    ]);
    expect([await last('a', 1), await last('deleted', 5), await last('none', 5)]).toEqual([
      ['new'],
      ['v', null],
      [],
    ]);
    expect((await run(client.get('t', 'a', { isolationLevel: 'read_uncommitted' })))?.value).toBe('open');
  }
});

test('keys and values have serdes and types', async () => {
  const { backend, write, run } = await simulatedLive(1);
  await write('{"id":7}', '{"n":1}', '{', '{"n":3}');
  const serdes = { key: json<{ id: number }>(), value: json<{ n: number }>() };
  const record = await run(backend.get('t', { id: 7 }, serdes));
  expectTypeOf(record?.value).toEqualTypeOf<{ n: number } | undefined>();
  expect(record).toMatchObject({ key: { id: 7 }, value: { n: 3 } });
  await expect(run(backend.getLast('t', { id: 7 }, 3, serdes))).rejects.toMatchObject({
    code: 'SERIALIZATION_FAILED',
    offset: 1,
  });
  const skipping = { ...serdes, onDeserializationError: 'skip' } as const;
  expect(await run(backend.getLast('t', { id: 7 }, 3, skipping))).toMatchObject([
    { offset: 0 },
    { offset: 2 },
  ]);
  const key = Buffer.from('{"id":7}');
  const raw = backend.get('t', key, { value: bytes });
  key.fill(0);
  expect((await run(raw))?.value).toHaveLength(7);
  const offline = { ...string, prepareFor: () => Promise.reject(new Error('the registry is down')) };
  await expect(
    run(backend.get('t', '{"id":7}', { value: offline, onDeserializationError: 'skip' })),
  ).rejects.toMatchObject({ retriable: true });
});

test('calls that are made together share requests, but a later call does not join them', async () => {
  const { page, backend, write, run, wait } = await simulatedLive(1, 3);
  await run(backend.producer().sendMany(numbers(300).map((key) => ({ topic: 't', key, value: key }))));
  const { live, wire } = page();
  await run(live.get('t', 'connect'));
  const { sent } = wire;
  const keys = [...numbers(300), '7'];
  const found = await run(Promise.all(keys.map((key) => live.get('t', key))));
  expect([found.map((record) => record?.value), wire.sent - sent]).toEqual([keys, 2]);
  const first = live.get('t', '7');
  await wait(0);
  const [, second] = await run(Promise.all([first, write('7', 'new').then(() => live.get('t', '7'))]));
  expect(second?.value).toBe('new');
});

test('concurrent calls for one key each get their own bytes', async () => {
  const { page, backend, run } = await simulatedLive(1);
  await run(backend.producer().send({ topic: 't', key: 'k', value: 'v', headers: { h: 'h' } }));
  const { live } = page();
  const [first, ...others] = await run(
    Promise.all([0, 1, 2].map(() => live.get('t', 'k', { value: bytes }))),
  );
  const textOf = (record: typeof first) => `${record?.value} ${record?.headers[0]?.value}`;
  const original = textOf(first);
  for (const record of [first, ...others]) {
    expect([textOf(record), record?.value.constructor]).toEqual([original, first?.value.constructor]);
    record?.value.fill(0);
    record?.headers[0]?.value?.fill(0);
  }
});

test('the full client continues its lookups elsewhere if its only bootstrap node freezes', async () => {
  const { program, cluster, write, run } = await simulatedLive(3);
  await write('a', 'v');
  const { client } = program('reader', cluster.bootstrap.slice(0, 1));
  await run(client.get('t', 'a'));
  cluster.nodes[0]?.machine.pause();
  expect((await run(client.get('t', 'a', { timeoutMs: 60_000 })))?.value).toBe('v');
});

test('get sees each acknowledged write while nodes fail', async () => {
  const { page, write, run, wait, cluster } = await simulatedLive(3, 3, {}, INDEXED);
  const { live } = page();
  for (const member of cluster.nodes) {
    await write('a', String(member.id));
    cluster.kill(member, 'process');
    expect((await run(live.get('t', 'a')))?.value).toBe(String(member.id));
    cluster.start(member);
    await wait(3_000);
  }
});

test('the error names the partition that is offline', async () => {
  const { backend, admin, run, wait, cluster } = await simulatedLive(3);
  await run(admin.createTopic({ name: 'single', partitions: 3, replicationFactor: 1 }));
  const [topic] = await run(admin.describeTopics(['single']));
  cluster.kill(cluster.member(topic?.partitions[1]?.leader ?? -1), 'process');
  await wait(5_000);
  await expect(run(backend.get('single', 'a', { timeoutMs: 5_000 }))).rejects.toEqual(
    failure('TIMED_OUT', /single-1 failed, and a lookup reads every partition: .*no leader/),
  );
});

test('a call whose connection was closed for another one reports the same reason', async () => {
  const { page, run, wait, world } = await simulatedLive(1);
  const { live } = page();
  await run(live.get('t', 'a'));
  world.node('n1').pause();
  vi.spyOn(RpcClient.prototype, 'call').mockRejectedValueOnce(new RpcError('timeout', 'the real reason'));
  void live.get('t', 'a', { timeoutMs: 1 }).catch(() => {});
  const other = live.get('t', 'a', { timeoutMs: 2 }).catch((error) => error);
  await wait(10);
  expect(await other).toEqual(failure('TIMED_OUT', /the real reason/));
  vi.restoreAllMocks();
});

test('a lookup fails with a clear error', async () => {
  const { page, backend, run, cluster, world } = await simulatedLive(1);
  const { live } = page();
  for (const call of [
    // @ts-expect-error A number requires a key serializer.
    () => live.get('t', 7),
    () => live.get('t', null as never, { key: json() }),
    () => live.get(undefined as never, 'a'),
    () => live.get('t', 'a', { last: 5 } as never),
    () => live.get('t', 'a', { timeoutMs: 0 }),
    () => live.getLast('t', 'a', 0),
    () => live.getLast('t', 'a', 10_001),
  ])
    await expect(call()).rejects.toEqual(failure('INVALID_CONFIG'));
  await expect(run(live.get('missing', 'a'))).rejects.toEqual(failure('UNKNOWN_TOPIC_OR_PARTITION'));
  await expect(run(live.get('t', 'a', { signal: AbortSignal.abort() }))).rejects.toEqual(failure('ABORTED'));
  cluster.kill(cluster.member(1), 'process');
  const startMs = world.nowMs;
  await expect(run(live.get('t', 'a', { timeoutMs: 2_000 }))).rejects.toEqual(
    failure('TIMED_OUT', /no connection/),
  );
  expect(world.nowMs - startMs).toBeLessThan(2_010);
  for (const client of [live, backend]) {
    const pending = client.get('t', 'a').catch((error) => error);
    await run(client.close());
    expect(await run(pending)).toEqual(failure('CLOSED'));
    await expect(run(client.getLast('t', 'a', 1))).rejects.toEqual(failure('CLOSED'));
  }
});

test('an older node rejects lookups and the last records, and still serves tables', async () => {
  const { page, write, run } = await simulatedLive(1, 1, { catalogueVersion: 13 });
  await write('a', 'v');
  const { live } = page();
  const table = live.table('t');
  await expect(run(live.get('t', 'a'))).rejects.toEqual(failure('UNSUPPORTED_VERSION', /feature level 14/));
  await run(table.ready);
  expect([...table]).toEqual([['a', 'v']]);
  await expect(run(live.subscribe('t', { from: { last: 1 } }).ready)).rejects.toEqual(
    failure('UNSUPPORTED_VERSION', /last.*14/),
  );
});

test('a record that was corrupted in transit is looked up again', async () => {
  const { page, write, run } = await simulatedLive(1);
  await write('a', 'payload');
  const { live, wire } = page();
  let responses = 0;
  wire.tamper = (message) => {
    if (message.includes('payload') && responses++ % 2 === 0) message.write('X', message.indexOf('payload'));
  };
  expect(await run(live.get('t', 'a'))).toMatchObject({ value: 'payload' });
  expect(await run(live.getLast('t', 'a', 2))).toMatchObject([{ value: 'payload' }]);
  expect(responses).toBe(4);
});
