/** The parts that inherit the edition of a client, and the choices that it requires of connectors. */

import { EventPattern } from '@nestjs/microservices';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { outbox } from '../../src/connectors/outbox/index.ts';
import { preview, type SinkConfig } from '../../src/connectors/sinks/index.ts';
import { settingsOf } from '../../src/connectors/sources/settings.ts';
import { silentLogger } from '../../src/core/client/cluster/rpc.ts';
import { anySchema, avro, protobuf } from '../../src/schemas/serdes/index.ts';
import { startCluster, type TestCluster } from '../../src/testing/index.ts';
import { startService } from '../integrations/nest/service.ts';

let cluster: TestCluster;
let registry: string;
beforeAll(async () => {
  cluster = await startCluster({ topics: ['avro', 'protobuf', 'bytes'] });
  registry = `${cluster.bootstrap.replace('ws:', 'http:')}/registry`;
});
afterAll(() => cluster.stop());

function clients() {
  const warned: string[] = [];
  const logger = { ...silentLogger, warn: (_: object, message: string) => warned.push(message) };
  return { warned, earlier: cluster.client({ logger }), current: cluster.client({ edition: 2027, logger }) };
}

test('one Avro serde follows the edition of each client', async () => {
  const { earlier, current, warned } = clients();
  const fields = [{ name: 'at', type: { type: 'long', logicalType: 'timestamp-millis' } }];
  const value = avro({ registry, schema: { type: 'record', name: 'Event', fields } });
  const key = avro<string>({ registry, schema: '"string"', isKey: true });
  const record = { topic: 'avro', key: 'a', value: { at: 5, extra: 1 } };
  await expect(current.producer({ key, value }).send(record)).rejects.toThrow('no field "extra"');
  await earlier.producer({ key, value }).send(record);
  for (const serde of [value, anySchema({ registry })]) {
    expect((await current.get('avro', 'a', { key, value: serde }))?.value).toEqual({ at: new Date(5) });
    expect((await earlier.get('avro', 'a', { key, value: serde }))?.value).toEqual({ at: 5 });
  }
  expect(warned).toEqual([
    expect.stringMatching(/edition 2027.*strict/),
    expect.stringMatching(/edition 2027.*logicalTypes/),
  ]);
});

test('a Protobuf serde is strict unless it opts out', async () => {
  const send = (options: object) =>
    clients()
      .current.producer({
        value: protobuf<object>({
          registry,
          schema: 'syntax = "proto3"; message A { int32 n = 1; }',
          ...options,
        }),
      })
      .send({ topic: 'protobuf', value: { n: 1, extra: 1 } });
  await expect(send({})).rejects.toThrow('extra');
  expect(await send({ strict: false })).toMatchObject({ offset: 0 });
});

test('bytes that start with their length are kept, with a warning', async () => {
  const { earlier, current, warned } = clients();
  const value = avro<Uint8Array>({ registry, schema: '"bytes"' });
  await value.prepare?.('bytes');
  await current
    .producer()
    .send({ topic: 'bytes', key: 'a', value: value.serialize(Uint8Array.of(2, 7), 'bytes') });
  expect([...((await current.get('bytes', 'a', { value }))?.value ?? [])]).toEqual([2, 7]);
  expect(warned).toEqual([expect.stringContaining('rawBytes')]);
  expect([...((await earlier.get('bytes', 'a', { value }))?.value ?? [])]).toEqual([7]);
});

test('a Nest service that adopts the edition continues from its offsets, through an inbox', async () => {
  const seen: unknown[] = [];
  const start = (edition?: number) =>
    startService({ client: { edition, bootstrap: cluster.bootstrap }, group: 'billing' }, [
      [
        EventPattern('paid'),
        (data: unknown) => (data === 'bad' ? Promise.reject(new Error('no')) : seen.push(data)),
      ],
    ]);
  {
    await using earlier = await start();
    await earlier.emit('paid', { key: 'a', value: 1 });
    await expect.poll(() => seen).toHaveLength(1);
  }
  await using current = await start(2027);
  for (const data of [{ key: 'a', value: 2 }, { value: 3 }, 'bad']) await current.emit('paid', data);
  await expect.poll(() => seen).toHaveLength(3);
  expect(seen).toEqual(expect.arrayContaining([{ key: 'a', value: 1 }, 2, { value: 3 }]));
  const { deadLetters } = cluster.client().queue('billing.inbox');
  await expect.poll(async () => (await deadLetters.list()).letters).toHaveLength(1);
});

test.each([
  [{ kind: 'postgres' }, 'mode: copy'],
  [{ kind: 'opensearch' }, 'mode: upsert'],
  [{ kind: 'elasticsearch', mode: 'insert', values: 'schema' }, 'valueTypes'],
])('the sink %j requires %s', async (keys, choice) => {
  const { earlier, current } = clients();
  const config = { topics: 'avro', group: 'sink', url: registry, ...keys } as SinkConfig;
  await expect(preview(current, config).next()).rejects.toThrow(`requires ${choice}`);
  await expect(preview(earlier, { ...config, edition: 2027 }).next()).rejects.toThrow(`requires ${choice}`);
});

test('an outbox requires a destination, on both sides', () => {
  expect(() => outbox({ query: async () => ({}) }, { edition: 2027 })).toThrow('requires table');
  const config = { edition: 2027, kind: 'postgres', name: 'shop', url: 'postgres://127.0.0.1:1' };
  expect(() => settingsOf({ ...config, outbox: { queues: ['a'] } })).toThrow('requires table');
  expect(settingsOf({ ...config, outbox: { queues: ['a'], prefix: 'odradek' } }).guard).toBeUndefined();
});
