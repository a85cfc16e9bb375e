/**
 * Fixtures for compatibility with earlier releases. `released.json` holds the unmodified output of the sinks
 * at commit a6bc0265: the files with their metadata, the committed offset metadata, and the bulk requests of
 * `mode: upsert`.
 */

import { readFileSync } from 'node:fs';
import { Decoder } from '../../../../src/connectors/sinks/decoding.ts';
import type { Metadata } from '../../../../src/connectors/sinks/files/write-once-store.ts';
import type { CommonSettings } from '../../../../src/connectors/sinks/settings.ts';
import type { SinkRecord } from '../../../../src/connectors/sinks/store.ts';
import { SchemaRegistry, type SchemaText } from '../../../../src/schemas/serdes/registry-client.ts';
import { TypedSchemas } from '../../../../src/schemas/serdes/typed.ts';
import { parseJson } from '../../../../src/values/json.ts';
import { Group, MemoryObjectStore } from './support.ts';
import { avroRecord } from './typed-records.ts';

const logical = (type: string, logicalType: string) => ({ type, logicalType });

const AVRO = avroRecord('Order', {
  id: 'long',
  price: { type: 'bytes', logicalType: 'decimal', precision: 6, scale: 2 },
  due: logical('int', 'date'),
  at: logical('long', 'timestamp-millis'),
  seen: logical('long', 'timestamp-micros'),
  weight: 'float',
  note: ['null', 'string'],
  either: ['int', 'long', 'string'],
  to: avroRecord('Address', { zip: 'string', since: logical('int', 'date') }),
});

const PROTOBUF = `syntax = "proto3"; import "google/protobuf/timestamp.proto";
  message Order { int64 order_id = 1; State state = 2; google.protobuf.Timestamp at = 3; double rate = 4; bytes raw = 5;
    oneof payment { string card = 6; string iban = 7; } map<string, int32> counts = 8; }
  enum State { NEW = 0; PAID = 1; }`;

const JSON_SCHEMA = {
  type: 'object',
  properties: {
    id: { type: 'integer' },
    price: { type: 'number' },
    tags: { type: 'array' },
    note: { type: 'string' },
  },
};

interface Case {
  readonly schema?: SchemaText;
  /** The record values. Each is also used as its record's key. */
  readonly values: readonly string[];
}

export const CASES = {
  avro: {
    schema: { schema: JSON.stringify(AVRO) },
    values: [
      '{"id":9007199254740993,"price":19.99,"due":1,"at":2,"seen":3,"weight":0.1,"either":{"long":5},"to":{"zip":"01","since":4}}',
    ],
  },
  protobuf: {
    schema: { schema: PROTOBUF, schemaType: 'PROTOBUF' },
    values: [
      '{"orderId":"5","state":"PAID","at":"2026-12-24T08:00:00.5Z","rate":0.5,"raw":"/wA=","card":"4111","counts":{"a":1}}',
    ],
  },
  jsonSchema: {
    schema: { schema: JSON.stringify(JSON_SCHEMA), schemaType: 'JSON' },
    values: ['{"id":1,"price":2,"tags":["a"],"more":true}'],
  },
  json: { values: ['{"id":1,"price":2.0,"7":"seven","none":null,"to":{"zip":"01"}}'] },
  longIds: { values: ['{"id":9007199254740993}'] },
} satisfies Record<string, Case>;

export type CaseName = keyof typeof CASES;
export type Variant = `${'json' | 'parquet'} ${'value' | 'record'}`;

interface Output {
  readonly name: string;
  readonly metadata: Metadata;
  readonly base64: string;
  readonly committed: string;
}

type Outputs = Record<CaseName, Record<Variant, Output> & { readonly bulk: string }>;

export const released = (): Outputs =>
  JSON.parse(readFileSync('test/connectors/sinks/files/released.json', 'utf8'));

/** Returns the state after an earlier release uploaded a file and crashed before committing its end offset. */
export function crashed(name: CaseName, variant: Variant): { objectStore: MemoryObjectStore; group: Group } {
  const output = released()[name][variant];
  const [objectStore, group] = [new MemoryObjectStore(), new Group()];
  objectStore.files.set(output.name, {
    bytes: Buffer.from(output.base64, 'base64'),
    metadata: output.metadata,
  });
  group.metadata = output.committed;
  return { objectStore, group };
}

export function formsOf(name: CaseName): Pick<CommonSettings, 'keys' | 'values'> {
  return 'schema' in CASES[name] ? { keys: 'schema', values: 'schema' } : { keys: 'json', values: 'json' };
}

export async function sourcesOf(name: CaseName, url: string, from: number, given?: readonly string[]) {
  const { schema, values }: Case = CASES[name];
  const registry = new SchemaRegistry({ url });
  if (schema) await registry.register(name, schema);
  const encoder = schema && (await new TypedSchemas(registry).encoder(name));
  return (given ?? values).map((json, index): SinkRecord['source'] => {
    const value = encoder ? encoder.encode(parseJson(json)) : Buffer.from(json);
    const headers = [{ key: 'trace', value: Buffer.from('ä') }];
    return {
      topic: 'orders',
      partition: 0,
      offset: from + index,
      timestamp: 0,
      leaderEpoch: 0,
      key: value,
      value,
      headers,
    };
  });
}

export async function decoded(
  settings: CommonSettings,
  sources: SinkRecord['source'][],
): Promise<SinkRecord[]> {
  return (await (await Decoder.create(settings)).decode(sources)).map((record) => {
    if ('reason' in record) throw new Error(record.reason);
    return record;
  });
}
