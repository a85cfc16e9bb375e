/** Short scripts of faults that the property has found, because a change of its generator changes the cases of a seed. */

import { afterAll, beforeAll, expect, test } from 'vitest';
import type { Serde } from '../../../src/client/index.ts';
import { avro, jsonSchema } from '../../../src/schemas/serdes/index.ts';
import { startCluster, type TestCluster } from '../../../src/testing/index.ts';

let cluster: TestCluster;
let registry: string;
beforeAll(async () => {
  cluster = await startCluster({ nodes: 1, topics: ['headers'] });
  registry = `${cluster.bootstrap.replace('ws:', 'http:')}/registry`;
});
afterAll(() => cluster.stop());

/** Returns a function that reads the value as `writer` has written it. */
async function reading(topic: string, value: unknown, writer: Serde<unknown>, reader: Serde<unknown>) {
  await writer.prepare?.(topic);
  const bytes = writer.serialize(value, topic);
  await reader.prepareFor?.(bytes, topic);
  return () => reader.deserialize(bytes, topic);
}

test('an Avro union branch that the reader cannot resolve fails every record, not only the first', async () => {
  const withCents = (type: string) =>
    avro({
      registry,
      schema: { type: 'record', name: 'Bill', fields: [{ name: 'cents', type: ['null', type] }] },
    });
  const read = await reading('unions', { cents: 5 }, withCents('long'), withCents('int'));
  expect(read).toThrow(/long/);
  expect(read).toThrow(/long/);
});

test('a JSON value is converted by the branch of oneOf whose required properties it has', async () => {
  const payments = (more: object) => {
    const branch = (name: string) => ({
      type: 'object',
      properties: { [name]: { type: 'string' }, ...more },
      required: [name],
      additionalProperties: false,
    });
    return jsonSchema({ registry, schema: { oneOf: [branch('card'), branch('iban')] } });
  };
  const [writer, reader] = [payments({ note: { type: 'string' } }), payments({ fee: { default: 0 } })];
  const read = await reading('branches', { iban: 'DE02', note: 'rent' }, writer, reader);
  expect(read()).toStrictEqual({ iban: 'DE02', fee: 0 });
});

test('a header with getters is taken at the call, while the schema loads', async () => {
  class Attempt {
    readonly key = 'attempt';
    #count = 1;
    get value() {
      return String(this.#count);
    }
    next() {
      this.#count++;
    }
  }
  await using client = cluster.client();
  const [attempt, trace] = [new Attempt(), Uint8Array.of(1)];
  const producer = client.producer({ value: avro({ registry, schema: '"int"' }) });
  const sent = producer.send({ topic: 'headers', value: 1, headers: [attempt, ['trace', trace]] });
  attempt.next();
  await sent;
  const consumer = client.consumer({ from: 'earliest' });
  await consumer.assign('headers');
  const [record] = await consumer.poll(30_000);
  expect(record?.headers.map(({ value }) => [...(value ?? [])])).toStrictEqual([[49], [1]]);
});
