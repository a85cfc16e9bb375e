/** `unwrap: debezium`: replaces a change event with the row after the change, and a delete with a tombstone. */

import { base64Of } from '../../values/base64.ts';
import { PLACEHOLDER } from '../../values/column-headers.ts';
import { fieldsByName } from '../../values/conform.ts';
import { ValueError } from '../../values/errors.ts';
import { excerpt } from '../../values/json.ts';
import { ANY, nullable, type RecordType, type Type, withoutNull } from '../../values/type.ts';
import { bare, type Fields, isFields, isList, type Value } from '../../values/value.ts';
import { connectValueOf, variableScaleDecimalOf, withConnectSchema } from './connect-json.ts';
import type { SinkValue } from './store.ts';

export const UNAVAILABLE =
  'Debezium omitted this unchanged (TOASTed) value; give the source table REPLICA IDENTITY FULL';

/** The forms of Debezium's placeholder in binary and UUID array columns. */
const PLACEHOLDER_BYTES = new TextEncoder().encode(PLACEHOLDER);
const PLACEHOLDER_BASE64 = base64Of(PLACEHOLDER_BYTES);
const PLACEHOLDER_UUID = 'b68a35a7-17ad-35b3-af2a-ae46edb4545a';

/**
 * Returns the `after` row of a Debezium change event, or null for a delete.
 * @throws ValueError if the event is not a change to a single row
 */
export function rowAfter(event: SinkValue): SinkValue | null {
  const envelope = envelopeOf(event);
  const operation = envelope.fields.get('op');
  if (operation === 'd') return null;
  if (operation === 't')
    throw new ValueError('op', 'a TRUNCATE cannot be mirrored, because it is not ordered across partitions');
  const after = bare(envelope.fields.get('after') ?? null);
  if (!['c', 'r', 'u'].includes(String(operation)) || !isFields(after))
    throw new ValueError(
      '',
      `unwrap: debezium expects op and after, but the value is ${excerpt(event.value)}`,
    );
  const unavailable = [...after].filter(([, value]) => isPlaceholder(bare(value))).map(([name]) => name);
  const available = new Map([...after].filter(([name]) => !unavailable.includes(name)));
  const row = decoded(event, available, fieldType(envelope.type, 'after'), envelope.isEncoded);
  return unavailable.length > 0 ? { ...row, unavailable } : row;
}

/**
 * Returns the `before` row of a Debezium delete event, or null for other events. It identifies the deleted
 * row if the source table has no primary key.
 */
export function deletedRow(event: SinkValue): SinkValue | null {
  const { fields, type, isEncoded } = envelopeOf(event);
  const before = bare(fields.get('before') ?? null);
  return fields.get('op') === 'd' && isFields(before)
    ? decoded(event, before, fieldType(type, 'before'), isEncoded)
    : null;
}

export function unwrappedKey(key: SinkValue): SinkValue {
  const { fields, type, isEncoded } = envelopeOf(key);
  return fields.size === 0 ? key : decoded(key, fields, withoutNull(type), isEncoded);
}

interface Envelope {
  readonly fields: Fields;
  readonly type: Type;
  /** True if `fields` is still in Kafka Connect's JSON encoding, and must be decoded according to `type`. */
  readonly isEncoded: boolean;
}

function envelopeOf({ value, type }: SinkValue): Envelope {
  const connect = withConnectSchema(value);
  const fields = bare(connect ? connect.payload : value);
  return { fields: isFields(fields) ? fields : new Map(), type: connect?.type ?? type, isEncoded: !!connect };
}

function fieldType(envelope: Type, name: string): Type {
  const type = withoutNull(envelope);
  return withoutNull((type.kind === 'record' && fieldsByName(type).get(name)?.type) || ANY);
}

function decoded({ json: _, ...origin }: SinkValue, row: Fields, type: Type, isEncoded: boolean): SinkValue {
  if (isEncoded) return { value: connectValueOf(row, type, ''), type };
  const value = new Map(Array.from(row, ([name, each]) => [name, withDecimals(each)]));
  return { ...origin, value, type: type.kind === 'record' ? withDecimalTypes(type) : type };
}

const withDecimals = (value: Value): Value =>
  isList(value) ? value.map(withDecimals) : (variableScaleDecimalOf(value) ?? value);

const rowTypes = new WeakMap<RecordType, RecordType>();

function withDecimalTypes(type: RecordType): RecordType {
  const replaced = (given: Type): Type => {
    const inner = withoutNull(given);
    if (inner.kind === 'array') return nullable({ kind: 'array', items: replaced(inner.items) });
    const isDecimal = inner.kind === 'record' && inner.name.endsWith('VariableScaleDecimal');
    return isDecimal ? nullable({ kind: 'decimal' }) : given;
  };
  const row = rowTypes.get(type) ?? {
    ...type,
    fields: type.fields.map((field) => ({ ...field, type: replaced(field.type) })),
  };
  rowTypes.set(type, row);
  return row;
}

function isPlaceholder(value: Value): boolean {
  if (typeof value === 'string')
    return (
      value === PLACEHOLDER || value === PLACEHOLDER_BASE64 || value === `{"${PLACEHOLDER}":"${PLACEHOLDER}"}`
    );
  if (isFields(value)) return value.has(PLACEHOLDER);
  if (!isList(value) && !(value instanceof Uint8Array)) return false;
  const [first = null] = value;
  if (value.length === 1) return first === PLACEHOLDER_UUID || isPlaceholder(first);
  return (
    value.length === PLACEHOLDER.length && PLACEHOLDER_BYTES.every((byte, at) => Number(value[at]) === byte)
  );
}
