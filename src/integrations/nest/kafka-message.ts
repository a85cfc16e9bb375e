/** Reads the `{ key, value, headers }` form of Nest's Kafka transport. It does no I/O. */

import { ClientError } from '../../core/client/errors.ts';
import { stringifyExact } from '../../core/client/exact-json.ts';
import type { ProducerRecord } from '../../core/client/producer/record.ts';
import { type Deserializer, string } from '../../core/client/serde.ts';

const FIELDS = ['key', 'value', 'headers', 'partition', 'timestamp'] as const;

type KafkaMessage = { readonly [Field in (typeof FIELDS)[number]]?: unknown };

/** A payload with the fields of its record. */
export interface Message
  extends Pick<ProducerRecord<string, unknown>, 'value' | 'headers' | 'partition' | 'timestamp'> {
  readonly key?: string;
}

const invalid = (problem: string) => new ClientError('INVALID_CONFIG', `nest: a Kafka message ${problem}`);

/** Applies the rule of Nest's `KafkaRequestSerializer`. Older versions also accept other fields, and silently drop them. */
export const isKafkaMessage = (data: unknown): data is KafkaMessage =>
  typeof data === 'object' &&
  data !== null &&
  ('key' in data || 'value' in data) &&
  Object.keys(data).every((field) => (FIELDS as readonly string[]).includes(field));

/** A lone `value` or `key` is more likely to be data. */
export const isMeantAsMessage = (data: object): boolean =>
  'value' in data && ('key' in data || 'headers' in data);

/** Returns the field that alone keeps an object from being a Kafka message, if the object looks meant as one. */
export function strayFieldOf(data: unknown): string | undefined {
  if (typeof data !== 'object' || data === null || !isMeantAsMessage(data)) return undefined;
  return Object.keys(data).find((field) => !(FIELDS as readonly string[]).includes(field));
}

/** Nest sends an instance of a class with its own `toString` as that text, and any other object as JSON. */
const hasOwnText = (value: unknown): boolean =>
  typeof value === 'object' &&
  value !== null &&
  !Array.isArray(value) &&
  ![null, Object.prototype].includes(Object.getPrototypeOf(value)) &&
  value.toString !== Object.prototype.toString;

/** @throws ClientError `INVALID_CONFIG` if a field cannot keep its meaning */
export function fromKafkaMessage(
  { key, value, headers, partition, timestamp }: KafkaMessage,
  json: Deserializer<unknown>,
  topic: string,
): Message {
  const isSet = (field: unknown) => field !== undefined && field !== null;
  return {
    value: payloadOf(value ?? null, json, topic),
    ...(isSet(key) && { key: keyOf(key) }),
    ...(isSet(headers) && { headers: headersOf(headers) }),
    ...(isSet(partition) && { partition: integerOf('partition', partition) }),
    ...(isSet(timestamp) && { timestamp: integerOf('timestamp', timestamp) }),
  };
}

/** Kafka's handlers receive `value: JSON.stringify(order)` as an object, and any other text as it is. */
function payloadOf(value: unknown, json: Deserializer<unknown>, topic: string): unknown {
  const text =
    value instanceof Uint8Array ? textOf('value', value) : hasOwnText(value) ? String(value) : value;
  if (typeof text !== 'string' || !/^[{[]/.test(text)) return text;
  try {
    JSON.parse(text);
  } catch {
    return text;
  }
  return json.deserialize(string.serialize(text, topic), topic);
}

function keyOf(key: unknown): string {
  if (key instanceof Uint8Array) return textOf('key', key);
  return typeof key === 'object' && !hasOwnText(key) ? stringifyExact(key) : String(key);
}

function textOf(field: string, bytes: Uint8Array): string {
  try {
    // A leading zero marks the format of a schema registry, which Nest does not read as text either.
    if (bytes[0] !== 0) return string.deserialize(bytes, '');
  } catch {
    // Rejected below.
  }
  throw invalid(`must not have a binary ${field}; send it with a producer of unwrap()`);
}

/** An array repeats a header. The producer checks the values. */
function headersOf(headers: unknown): [string, string][] {
  if (typeof headers !== 'object' || Symbol.iterator in Object(headers))
    throw invalid('must have an object as its headers');
  return Object.entries(headers as object).flatMap(([name, values]) =>
    [values].flat().flatMap((value): [string, string][] => (value === undefined ? [] : [[name, value]])),
  );
}

function integerOf(field: string, value: unknown): number {
  if (!/^\d{1,15}$/.test(String(value))) throw invalid(`must have an integer as its ${field}`);
  return Number(value);
}
