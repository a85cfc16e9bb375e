/**
 * Nested values as earlier releases wrote them to JSON columns: Avro's times are counts and its decimals are bytes, and Protobuf's
 * enums are numbers. Queries on such a column would break if its later rows had another form.
 */

import { NANOS_PER, TimeValue } from '../../values/times.ts';
import { type Fields, isFields, isList, type Value } from '../../values/value.ts';
import type { LegacyValues } from '../files/legacy-values.ts';
import type { SinkRecord } from '../store.ts';
import { VALUE_COLUMN } from './fields.ts';

/** By the names of their columns. Undefined for JSON, which has only one form. @throws ValueError */
export function legacyFieldsOf(record: SinkRecord, legacy: LegacyValues): Fields | undefined {
  const given = legacy.of(record.typedValue, record);
  if (!given || given === record.typedValue) return undefined;
  const value = given.schemaType === 'PROTOBUF' ? withoutInternals(given.value) : given.value;
  return isFields(value) ? value : new Map([[VALUE_COLUMN, value]]);
}

/** A Timestamp is text, except within a list. */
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
