import { afterAll, beforeAll, expect, test } from 'vitest';
import { string } from '../../src/client/index.ts';
import { npmPackage } from './client-packages.ts';
import { type CompatCluster, run, startCluster } from './support.ts';

// Tests @platformatic/kafka, which uses only Kafka's flexible encodings, against three node processes.
const directory = npmPackage('@platformatic/kafka', '2.15.0');

let cluster: CompatCluster;
beforeAll(async () => {
  if (directory) cluster = await startCluster();
}, 60_000);
afterAll(() => cluster?.stop());

test.skipIf(!directory)(
  'the producer writes with every codec, and the admin manages groups (needs npm)',
  async () => {
    const admin = cluster.client.admin();
    await admin.createTopic({ name: 'there', partitions: 1, replicationFactor: 3 });
    await admin.alterOffsets('looked-after', [{ topic: 'there', partition: 0, offset: 5 }]);
    const script = 'test/compat/members/platformatic_admin.mjs';
    const { stdout, stderr } = await run(process.execPath, [script, directory ?? '', cluster.kafka]);
    expect(JSON.parse(stdout || JSON.stringify(stderr))).toEqual({
      group: 'Empty',
      committed: [[5], [2], []],
      isDeleted: true,
    });
    const consumer = cluster.client.consumer({ value: string });
    await consumer.assign([{ topic: 'made', partition: 0 }]);
    await consumer.seekToBeginning();
    const values: string[] = [];
    while (values.length < 5) for (const { value } of await consumer.poll(1000)) values.push(value ?? '');
    await consumer.close();
    expect(values).toEqual(['none', 'gzip', 'snappy', 'lz4', 'zstd']);
  },
  60_000,
);
