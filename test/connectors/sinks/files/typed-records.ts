/** Builds decoded sink records with a schema, without using a registry. */

import type { SinkRecord } from '../../../../src/connectors/sinks/store.ts';
import { avroCodec } from '../../../../src/schemas/serdes/avro/codec.ts';
import { Input } from '../../../../src/schemas/serdes/bytes.ts';
import type { Codec } from '../../../../src/schemas/serdes/codec.ts';
import { jsonSchemaCodec } from '../../../../src/schemas/serdes/json-schema/codec.ts';
import { parseJson } from '../../../../src/values/json.ts';
import { sinkRecord } from '../records.ts';

export const avro = (schema: unknown): Codec => avroCodec({ text: JSON.stringify(schema), referenced: [] });
export const jsonSchema = (schema: unknown): Codec =>
  jsonSchemaCodec({ text: JSON.stringify(schema), referenced: [] });

export const avroRecord = (name: string, fields: Record<string, unknown>) => ({
  type: 'record',
  name,
  fields: Object.entries(fields).map(([field, type]) => ({ name: field, type })),
});

export const encoded = (codec: Codec, json: string): Uint8Array =>
  codec.encoder().encode(parseJson(json), {});

/** @param given the payload, or the JSON text to encode */
export function typedRecord(codec: Codec, given: Uint8Array | string, offset = 0): SinkRecord {
  const value = typeof given === 'string' ? encoded(codec, given) : given;
  const origin = { topic: 'orders', headers: [], isKey: false };
  const typedValue = codec.decode(new Input(value, 0), new Input(Uint8Array.of(0), 0), origin);
  return { ...sinkRecord({ offset, value }, { values: 'bytes' }), typedValue };
}
