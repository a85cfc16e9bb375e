/** The embedded formats and the error codes that both versions of Confluent's REST Proxy API share. */

import type { RecordHeader } from '../../core/protocol/records/record-batch-builder.ts';
import { excerpt } from '../../values/json.ts';
import { numberOfText } from '../../values/numbers.ts';
import { type Type, withoutNull } from '../../values/type.ts';
import { Branch, isFields, isList, type Value } from '../../values/value.ts';
import { at, type HttpError, invalidRecord } from '../errors.ts';
import type { Expansion } from '../expansion.ts';
import { base64Bytes, jsonBytes, textBytes } from '../fields.ts';
import { encode } from '../produce.ts';
import type { Encoder } from '../schemas.ts';

/** The registry's name for each format that has a schema. */
export const SCHEMA_TYPES: ReadonlyMap<string, Encoder['schemaType']> = new Map([
  ['AVRO', 'AVRO'],
  ['JSONSCHEMA', 'JSON'],
  ['PROTOBUF', 'PROTOBUF'],
]);

export const PLAIN_FORMATS = { BINARY: base64Bytes, JSON: jsonBytes, STRING: textBytes };
export type PlainFormat = keyof typeof PLAIN_FORMATS;

const DECIMAL_BYTES_MAX = 1024;

/** Null stays null in every format, so that a request with a schema can contain tombstones. */
export function serialize(
  data: Value,
  format: PlainFormat | Encoder,
  part: 'key' | 'value',
  headers: RecordHeader[],
  expansion: Expansion,
): Uint8Array | null {
  if (data === null) return null;
  return at(part, () => {
    if (typeof format === 'string') return PLAIN_FORMATS[format](data);
    return encode(
      format.schemaType === 'AVRO' ? fromAvroJson(data, format.type) : data,
      part,
      format,
      headers,
      expansion,
    );
  });
}

/**
 * Decodes the JSON encoding of the Avro specification, where it differs from ours: bytes and decimals are
 * strings with one character per byte. Values that do not fit the type are left for the encoder to reject.
 */
function fromAvroJson(value: Value, type: Type): Value {
  if (typeof value === 'string' && type.kind === 'bytes') return latin1Bytes(value);
  if (typeof value === 'string' && type.kind === 'decimal') {
    if (value === '' || value.length > DECIMAL_BYTES_MAX)
      throw invalidRecord(`${excerpt(value)} is not a decimal`);
    const unscaled = BigInt.asIntN(8 * value.length, BigInt(`0x${latin1Bytes(value).toString('hex')}`));
    return numberOfText(`${unscaled}e-${type.scale ?? 0}`);
  }
  if (isList(value) && type.kind === 'array') return value.map((item) => fromAvroJson(item, type.items));
  if (isFields(value) && (type.kind === 'map' || type.kind === 'record')) {
    const fields = new Map(value);
    const types =
      type.kind === 'record'
        ? type.fields
        : Array.from(value.keys(), (name) => ({ name, type: type.values }));
    for (const field of types)
      if (value.has(field.name))
        fields.set(field.name, fromAvroJson(value.get(field.name) ?? null, field.type));
    return fields;
  }
  if (type.kind !== 'union' || value === null) return value;
  const branch = isFields(value) && value.size === 1 && type.branches.find(({ name }) => value.has(name));
  if (branch) return new Branch(branch.name, fromAvroJson(value.get(branch.name) ?? null, branch.type));
  const only = withoutNull(type);
  if (only.kind !== 'union') return fromAvroJson(value, only);
  throw invalidRecord(`${excerpt(value)} must name its branch of the union, as in {"string":"text"}`);
}

function latin1Bytes(text: string): Buffer {
  if (/[\u0100-\uffff]/.test(text))
    throw invalidRecord(`${excerpt(text)} has a character above U+00FF, so it is not Avro bytes`);
  return Buffer.from(text, 'latin1');
}

const ERROR_CODES: Readonly<Record<string, number>> = {
  SASL_AUTHENTICATION_FAILED: 40101,
  TOPIC_AUTHORIZATION_FAILED: 40301,
  UNKNOWN_TOPIC_OR_PARTITION: 40401,
  UNKNOWN_PARTITION: 40402,
  KEY_SCHEMA_MISSING: 42201,
  VALUE_SCHEMA_MISSING: 42202,
  INVALID_RECORD: 400,
  INVALID_SCHEMA: 42205,
};

export const KAFKA_ERROR = 50002;
export const RETRIABLE_KAFKA_ERROR = 50003;

export const restProxyError = ({ status, code, message }: HttpError): object => ({
  error_code: ERROR_CODES[code] ?? (status === 503 ? RETRIABLE_KAFKA_ERROR : status),
  message,
});
