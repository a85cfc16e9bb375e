/** Tests unmodified Confluent Schema Registry clients against three node processes. */

import { afterAll, beforeAll, expect, test } from 'vitest';
import { avro, protobuf } from '../../src/schemas/serdes/index.ts';
import { npmPackage, pythonWith } from './client-packages.ts';
import { type CompatCluster, run, startCluster } from './support.ts';

const python = pythonWith(
  'confluent-kafka[avro,json,protobuf]',
  '2.16.2',
  'confluent_kafka.schema_registry.avro',
);
const kafkajs = npmPackage('@kafkajs/confluent-schema-registry', '4.1.0');
const confluent = npmPackage('@confluentinc/schemaregistry', '1.10.1');

let cluster: CompatCluster;
let registry: string;
beforeAll(async () => {
  cluster = await startCluster();
  [registry = ''] = cluster.local.registries.split(',');
}, 60_000);
afterAll(() => cluster?.stop());

const script = (name: string) => `test/compat/schemas/${name}`;

async function output(command: string, ...args: string[]): Promise<unknown> {
  const { stdout, stderr } = await run(command, args);
  return JSON.parse(stdout || JSON.stringify(stderr));
}

test.skipIf(!kafkajs)(
  '@kafkajs/confluent-schema-registry works with kafkajs',
  async () => {
    const args = [script('kafkajs-schemas.mjs'), kafkajs ?? '', cluster.kafka, registry, 'from-node'];
    expect(await output(process.execPath, ...args)).toEqual({ id: expect.any(Number), city: 'Turin' });
  },
  60_000,
);

test.skipIf(!confluent)(
  '@confluentinc/schemaregistry',
  async () => {
    const args = [script('confluent-schemas.mjs'), confluent ?? '', registry, 'oslo'];
    expect(await output(process.execPath, ...args)).toEqual([{ city: 'Oslo' }, { city: 'Oslo' }]);
  },
  60_000,
);

test.skipIf(!python || !kafkajs)(
  'confluent-kafka for Python interoperates with kafkajs and the Odradek client',
  async () => {
    const { client } = cluster;
    const fields = [{ name: 'city', type: 'string' }];
    const schema = { type: 'record', name: 'Place', fields };
    for (const [topic, idIn] of [
      ['from-odradek', 'value'],
      ['header-from-odradek', 'header'],
    ] as const) {
      await client.admin().createTopic({ name: topic, ifNotExists: true });
      const value = avro({ registry, schema, idIn });
      await client.producer({ value }).send({ topic, value: { city: 'Prague' } });
    }
    const args = [script('confluent_kafka_schemas.py'), cluster.kafka, registry];
    expect(await output(python ?? '', ...args)).toMatchObject({
      'python-avro': { name: 'Ada', age: 36 },
      'python-json': { name: 'Ada', age: 36 },
      'python-protobuf': 7,
      'from-node': { city: 'Turin' },
      'from-odradek': { city: 'Prague' },
      'header-from-odradek': { city: 'Prague' },
      refused: 409,
    });
    const consumer = client.consumer({ value: avro({ registry }), from: 'earliest' });
    for (const topic of ['python-avro', 'python-header']) {
      await consumer.assign([{ topic, partition: 0 }]);
      expect((await consumer.poll(10_000))[0]?.value, topic).toEqual({ name: 'Ada', age: 36 });
    }
    const ofProtobuf = client.consumer({ value: protobuf({ registry }), from: 'earliest' });
    await ofProtobuf.assign([{ topic: 'python-protobuf', partition: 0 }]);
    expect((await ofProtobuf.poll(10_000))[0]?.value).toMatchObject({ seconds: 7n });
  },
  90_000,
);
