import { afterEach, beforeEach, expect, test } from 'vitest';
import { endpointOptions, gcs } from '../../../../src/connectors/sinks/files/gcs.ts';
import { checkedSettings } from '../../../../src/connectors/sinks/settings.ts';
import { silentLogger } from '../../../../src/core/client/cluster/rpc.ts';
import { sinkRecord } from '../records.ts';
import { GcsServer } from './gcs-server.ts';
import { type Config, Group, recordsOf } from './support.ts';

let server: GcsServer;
let endpoint: string;
beforeEach(async () => {
  server = new GcsServer();
  endpoint = await server.start();
});
afterEach(() => server.stop());

const open = (bucket = server.bucket, more: Config = {}) => {
  const config = {
    topics: 'orders',
    group: 'archive',
    compression: 'none',
    timeFolders: 'none',
    bucket,
    endpoint,
    ...more,
  };
  return gcs.open(checkedSettings(gcs.keys, config), silentLogger);
};

test('Google Cloud Storage: a file is created only if it is absent', async () => {
  const ends = [];
  for (const records of [recordsOf(0, 2), recordsOf(0, 3)]) {
    const [store, partition] = [await open(), new Group().partition()];
    await store.position?.(partition);
    await store.write(partition, records);
    ends.push(await store.finish?.(partition));
    await store.close();
  }
  expect(ends).toEqual([{ stored: 2 }, { stored: 2, isOvertaken: true }]);
  expect(Array.from(server.objects.values(), ({ bytes }) => bytes.toString())).toEqual([
    '{"n":0}\n{"n":1}\n',
  ]);
});

test('Google Cloud Storage: permanent errors stop the sink, and others are retried', async () => {
  await expect(open('nowhere')).rejects.toMatchObject({
    code: 'STORE_REFUSES',
    message: expect.stringContaining('bucket nowhere'),
  });
  server.status = 403;
  await expect(open()).rejects.toMatchObject({ code: 'STORE_REFUSES' });
  server.status = 503;
  await expect(open()).rejects.toMatchObject({ code: 503 });
});

test('Google Cloud Storage: an emulator that ignores ifGenerationMatch is rejected at start', async () => {
  server.ignoresPreconditions = true;
  await expect(open()).rejects.toMatchObject({
    code: 'STORE_REFUSES',
    message: expect.stringContaining('ifGenerationMatch'),
  });
});

test('Google Cloud Storage: the first Parquet file is found on a later page, and its columns are read', async () => {
  const runs: [Config, string][] = [
    [{ format: 'json' }, '{}'],
    [{ format: 'parquet', valueTypes: 'legacy' }, '{"id":0.5}'],
    [{ format: 'parquet' }, '{"id":9007199254740993}'],
  ];
  for (const [offset, [config, value]] of runs.entries()) {
    const [store, partition] = [await open(server.bucket, config), new Group().partition()];
    await store.write(partition, [sinkRecord({ offset, value })]);
    await store.finish?.(partition);
    await store.close();
  }
  expect([...server.objects.values()].at(-1)?.bytes.includes('id_exact')).toBe(true);
});

test("only an emulator's endpoint turns off the search for credentials", () => {
  expect([undefined, 'https://storage.googleapis.com'].map(endpointOptions)).toEqual([{}, {}]);
  expect(endpointOptions('http://127.0.0.1:4443')).toHaveProperty('apiKey');
});
