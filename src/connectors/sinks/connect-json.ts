/** Reads what Kafka Connect's JsonConverter writes with `schemas.enable=true`: `{"schema":…,"payload":…}`. */

import { bytesOfBase64 } from '../../values/base64.ts';
import { conform } from '../../values/conform.ts';
import { ValueError } from '../../values/errors.ts';
import { excerpt, printJson } from '../../values/json.ts';
import { Decimal, integerOf, isNumeric } from '../../values/numbers.ts';
import { TimeValue } from '../../values/times.ts';
import { ANY, type Field, nullable, type Type, withoutNull } from '../../values/type.ts';
import { type Fields, isFields, isList, type Value } from '../../values/value.ts';

const PHYSICAL: ReadonlyMap<Value | undefined, Type> = new Map<string, Type>([
  ['boolean', { kind: 'boolean' }],
  ['int8', { kind: 'integer', bits: 8 }],
  ['int16', { kind: 'integer', bits: 16 }],
  ['int32', { kind: 'integer', bits: 32 }],
  ['int64', { kind: 'integer', bits: 64 }],
  ['float', { kind: 'float', bits: 32 }],
  ['double', { kind: 'float', bits: 64 }],
  ['string', { kind: 'string' }],
  ['bytes', { kind: 'bytes' }],
]);

const LOGICAL: ReadonlyMap<Value | undefined, Type> = new Map<string, Type>([
  ['org.apache.kafka.connect.data.Date', { kind: 'date' }],
  ['org.apache.kafka.connect.data.Time', { kind: 'time', unit: 'millis' }],
  ['org.apache.kafka.connect.data.Timestamp', { kind: 'local-timestamp', unit: 'millis' }],
  ['io.debezium.time.Date', { kind: 'date' }],
  ['io.debezium.time.Time', { kind: 'time', unit: 'millis' }],
  ['io.debezium.time.MicroTime', { kind: 'time', unit: 'micros' }],
  ['io.debezium.time.NanoTime', { kind: 'time', unit: 'nanos' }],
  ['io.debezium.time.Timestamp', { kind: 'local-timestamp', unit: 'millis' }],
  ['io.debezium.time.MicroTimestamp', { kind: 'local-timestamp', unit: 'micros' }],
  ['io.debezium.time.NanoTimestamp', { kind: 'local-timestamp', unit: 'nanos' }],
  ['io.debezium.time.ZonedTimestamp', { kind: 'timestamp', unit: 'micros' }],
  ['io.debezium.data.VariableScaleDecimal', { kind: 'decimal' }],
  ['io.debezium.data.Uuid', { kind: 'uuid' }],
  ['io.debezium.data.Json', { kind: 'string', format: 'json' }],
]);

const SCHEMAS_MAX = 1_000;
/**
 * Caches types by the text of their Connect schema, which every record repeats. Equal schemas must yield the
 * same object, because sinks key their own caches by type object.
 */
const types = new Map<string, Type>();

/**
 * Splits a Kafka Connect `{ schema, payload }` envelope into the undecoded JSON payload and its type. Returns
 * undefined if the value is not such an envelope.
 */
export function withConnectSchema(
  value: Value,
): { readonly payload: Value; readonly type: Type } | undefined {
  if (!isFields(value) || value.size !== 2) return undefined;
  const [schema, payload] = [value.get('schema'), value.get('payload')];
  if (!isFields(schema) || !schema.has('type') || payload === undefined) return undefined;
  const text = printJson(schema);
  if (types.size >= SCHEMAS_MAX) types.clear();
  const type = types.get(text) ?? typeOf(schema);
  types.set(text, type);
  return { payload, type };
}

function typeOf(schema: Value | undefined): Type {
  if (!isFields(schema)) return ANY;
  const type = LOGICAL.get(schema.get('name')) ?? PHYSICAL.get(schema.get('type')) ?? complexTypeOf(schema);
  const declared =
    schema.get('name') === 'org.apache.kafka.connect.data.Decimal' ? decimalTypeOf(schema) : type;
  return schema.get('optional') === true ? nullable(declared) : declared;
}

function decimalTypeOf(schema: Fields): Type {
  const parameters = schema.get('parameters');
  const [scale, precision] = ['scale', 'connect.decimal.precision'].map((name) =>
    Number(isFields(parameters) ? parameters.get(name) : undefined),
  );
  if (scale === undefined || !Number.isInteger(scale))
    throw new ValueError('', 'a decimal declares no scale');
  return precision ? { kind: 'decimal', precision, scale } : { kind: 'decimal', scale };
}

function complexTypeOf(schema: Fields): Type {
  const fields = schema.get('fields');
  if (schema.get('type') === 'array') return { kind: 'array', items: typeOf(schema.get('items')) };
  if (!isList(fields)) return ANY;
  const fieldOf = (field: Fields): Field => ({
    name: String(field.get('field')),
    aliases: [],
    type: typeOf(field),
  });
  return {
    kind: 'record',
    name: String(schema.get('name') ?? ''),
    fields: fields.filter(isFields).map(fieldOf),
  };
}

/** Decodes the JSON encoding of a Connect value. @throws ValueError */
export function connectValueOf(value: Value, declared: Type, path: string): Value {
  const type = withoutNull(declared);
  if (value === null) return null;
  if (type.kind === 'array' && isList(value))
    return value.map((item, index) => connectValueOf(item, type.items, `${path}[${index}]`));
  if (type.kind === 'record' && isFields(value)) {
    const typeOfField = (name: string): Type => type.fields.find((field) => field.name === name)?.type ?? ANY;
    const at = (name: string): string => (path ? `${path}.${name}` : name);
    return new Map(
      Array.from(value, ([name, each]) => [name, connectValueOf(each, typeOfField(name), at(name))]),
    );
  }
  if (type.kind === 'decimal' && !isNumeric(value)) {
    const decimal = variableScaleDecimalOf(value) ?? decimalOf(value, type.scale);
    if (!decimal) throw new ValueError(path, `${excerpt(value)} is not a decimal in base64`);
    return decimal;
  }
  // PostgreSQL allows the time 24:00:00 and infinite timestamps. Handle them here, because `conform` below
  // would reject them.
  const count = isNumeric(value) ? integerOf(value) : undefined;
  if (type.kind === 'time' && count !== undefined) return new TimeValue('time', BigInt(count), type.unit);
  if (type.kind === 'timestamp' && (value === 'infinity' || value === '-infinity')) return value;
  try {
    return conform(value, type);
  } catch (error) {
    throw error instanceof ValueError ? new ValueError(path, error.reason) : error;
  }
}

/**
 * Parses Debezium's encoding of a decimal without a declared scale, such as `{"scale":2,"value":"B88="}`.
 * Returns undefined for any other value.
 */
export function variableScaleDecimalOf(value: Value): Decimal | undefined {
  const scale = isFields(value) && value.size === 2 && value.get('scale');
  return isFields(value) && typeof scale === 'number' ? decimalOf(value.get('value'), scale) : undefined;
}

function decimalOf(unscaled: Value | undefined, scale: number | undefined): Decimal | undefined {
  const bytes = typeof unscaled === 'string' ? bytesOfBase64(unscaled) : unscaled;
  if (!(bytes instanceof Uint8Array) || scale === undefined) return undefined;
  // Apply the scale as an exponent, because the scale of a Java BigDecimal may be negative.
  return Decimal.parse(`${Decimal.fromBytes(bytes, 0)}e${-scale}`);
}
