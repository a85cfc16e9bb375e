import { parquetReadObjects } from 'hyparquet';
import { expect, onTestFinished, test } from 'vitest';
import { text } from '../../../../src/client/node.ts';
import { sink } from '../../../../src/connectors/sinks/index.ts';
import { startCluster } from '../../../../src/testing/index.ts';
import { GcsServer } from './gcs-server.ts';

test('a Parquet sink stores each good record once, and sends the others to the dead-letter topic', async () => {
  await using cluster = await startCluster();
  const client = cluster.client();
  const server = new GcsServer();
  const endpoint = await server.start();
  onTestFinished(() => server.stop());
  for (const name of ['orders', 'dead']) await client.admin().createTopic({ name, partitions: 1 });
  const bad = ['{"id":"\\ud800"}', 'no JSON', '{"a":1,"b":2}'];
  const values = [bad[0], '{"id":9007199254740993}', bad[1], bad[2], '{"id":2}', bad[0], '{"id":3}'];
  await client.producer().sendMany(values.map((value = '') => ({ topic: 'orders', value })));

  const running = await sink(client, {
    kind: 'gcs',
    topics: 'orders',
    group: 'archive',
    deadLetterTopic: 'dead',
    bucket: server.bucket,
    endpoint,
    format: 'parquet',
    compression: 'none',
    inferredColumnsMax: 1,
  });
  const consumer = client.consumer({ from: 'earliest', isolationLevel: 'read_committed' });
  await consumer.assign([{ topic: 'dead', partition: 0 }]);
  const letters: (string | null)[] = [];
  while (letters.length < 4) for (const { value } of await consumer.poll(1_000)) letters.push(text(value));
  await running.stop();

  expect(letters).toEqual([...bad, bad[0]]);
  const files = [...server.objects].filter(([name]) => name.endsWith('.parquet'));
  const rows = await Promise.all(
    files.map(([, { bytes }]) => parquetReadObjects({ file: new Uint8Array(bytes).buffer })),
  );
  expect(rows.flat()).toEqual([{ id: 9007199254740993n }, { id: 2n }, { id: 3n }]);
  expect(await client.admin().fetchOffsets('archive')).toMatchObject([{ offset: values.length }]);
});
