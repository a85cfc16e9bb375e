/** librdkafka's clients, against topics that validate schema ids. */

import { afterAll, beforeAll, expect, test } from 'vitest';
import { startCluster, type TestCluster } from '../../src/testing/index.ts';
import { pythonWith } from './client-packages.ts';
import { hasKcat, run } from './support.ts';

const python = pythonWith(
  'confluent-kafka[avro,json,protobuf]',
  '2.16.2',
  'confluent_kafka.schema_registry.avro',
);

let cluster: TestCluster;
beforeAll(async () => {
  cluster = await startCluster({ nodes: 3 });
});
afterAll(() => cluster?.stop());

test.skipIf(!python)(
  'an idempotent Python producer continues after each rejection',
  async () => {
    const { kafkaAddress, url } = cluster.node(1);
    const registry = `${url.replace('ws:', 'http:')}/registry`;
    const script = 'test/compat/schemas/confluent_kafka_validation.py';
    const { stdout, stderr } = await run(python ?? '', [script, kafkaAddress, registry]);
    expect(JSON.parse(stdout || JSON.stringify(stderr))).toEqual({
      avro: 0,
      plain: 'INVALID_RECORD',
      foreign: 'INVALID_RECORD',
      header: 1,
      tombstone: 2,
      'by topic': 'INVALID_RECORD',
      'by record': 0,
      'protobuf by record': 1,
    });
  },
  60_000,
);

test.skipIf(!hasKcat)('kcat cannot produce a key without a schema, but can omit the key', async () => {
  const configs = { 'confluent.key.schema.validation': 'true' };
  await cluster.client().admin().createTopic({ name: 'keyed', configs });
  const produce = (...args: string[]) =>
    run('kcat', ['-P', '-b', cluster.node(1).kafkaAddress, '-t', 'keyed', ...args], 'value\n');
  expect(await produce('-k', 'plain')).toMatchObject({
    status: 1,
    stderr: expect.stringContaining('failed to validate record'),
  });
  expect(await produce()).toMatchObject({ status: 0 });
});
