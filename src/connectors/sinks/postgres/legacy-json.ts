/**
 * Represents nested values in JSON columns as earlier releases did: Avro times and Protobuf enums are
 * numbers, and Avro decimals are bytes. Changing the representation within a column would break queries.
 */

import { NANOS_PER, TimeValue } from '../../../values/times.ts';
import { type Fields, isFields, isList, type Value } from '../../../values/value.ts';
import type { LegacyValues } from '../files/legacy-values.ts';
import type { SinkRecord } from '../store.ts';
import { VALUE_COLUMN } from './fields.ts';

/**
 * Returns a record's fields in the representation of `valueTypes: legacy`, keyed by column name. Returns
 * undefined for JSON records, which that setting does not affect.
 * @throws ValueError
 */
export function legacyFieldsOf(record: SinkRecord, legacy: LegacyValues): Fields | undefined {
  const given = legacy.of(record.typedValue, record);
  if (!given || given === record.typedValue) return undefined;
  const value = given.schemaType === 'PROTOBUF' ? withoutInternals(given.value) : given.value;
  return isFields(value) ? value : new Map([[VALUE_COLUMN, value]]);
}

/**
 * Removes the internal properties `$typeName` and `$unknown` from a decoded Protobuf message. A
 * `google.protobuf.Timestamp` becomes ISO 8601 text, except inside a list.
 */
function withoutInternals(value: Value, isInList = false): Value {
  if (isList(value)) return value.map((item) => withoutInternals(item, true));
  if (!isFields(value)) return value;
  if (!isInList && value.get('$typeName') === 'google.protobuf.Timestamp') {
    const part = (name: string): bigint => BigInt(String(value.get(name)));
    const text = String(
      new TimeValue('timestamp', part('seconds') * NANOS_PER.seconds + part('nanos'), 'nanos'),
    );
    return text.replace(/(?:\.(\d+))?Z$/, (_, digits = '') => `.${digits.padEnd(6, '0')}Z`);
  }
  const fields = [...value].filter(([name]) => name !== '$typeName' && name !== '$unknown');
  return new Map(fields.map(([name, each]) => [name, withoutInternals(each, isInList)]));
}
