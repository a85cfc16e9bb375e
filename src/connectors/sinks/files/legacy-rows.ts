/**
 * Converts records to Parquet rows for `valueTypes: legacy`, with the same columns as files of earlier
 * releases.
 */

import type { Logger } from '../../../core/platform/ports.ts';
import { ValueError } from '../../../values/errors.ts';
import { integerOf, isNumeric, NumberLiteral } from '../../../values/numbers.ts';
import { type Fields, isFields, type Value } from '../../../values/value.ts';
import type { SinkRecord } from '../store.ts';
import { type Cell, doubleOf, encodable } from './cells.ts';
import { envelopeOf } from './envelope.ts';
import { type Hint, inferredCellOf } from './inferred-column.ts';
import { type Hints, LegacyColumns } from './legacy-columns.ts';
import { checkedRow, type RowSettings, type Rows } from './rows.ts';
import type { Row } from './table.ts';

const ENVELOPE: Hints = new Map<string, Hint>([
  ['partition', 'integer'],
  ['offset', 'integer'],
  ['timestamp', 'timestamp'],
  ['key', 'string'],
  ['headers', 'string'],
  ['value', 'string'],
]);

/** @param doubles the DOUBLE columns of the directory's first file. Readers fail if later files give them another type. */
export function legacyRows(
  settings: RowSettings & { readonly registry?: string | undefined },
  doubles: readonly string[],
  logger: Logger,
): Rows {
  const warned = new Set<string>();
  const rowOf = (record: SinkRecord, fields: Fields, hints: Hints): Row => {
    const cells = new Map<string, Cell>();
    for (const [name, value] of fields) {
      if (value === null) continue;
      cells.set(name, inferredCellOf(withoutZeroFraction(value), encodable(name, '')));
      if (hints.get(name) !== 'double' || !isNumeric(value) || doubleOf(value) !== undefined) continue;
      const column = `${name}_exact`;
      if (fields.has(column))
        throw new ValueError(
          name,
          `${value} does not fit the DOUBLE column, and the name ${column} is taken`,
        );
      cells.set(column, String(value));
      if (warned.has(name)) continue;
      warned.add(name);
      logger.warn(
        { topic: record.topic, field: name, column },
        'The directory has this field as a DOUBLE, which rounds some values: their digits go to a second column',
      );
    }
    return checkedRow(record, hints, cells, settings.inferredColumnsMax);
  };

  if (settings.content === 'record')
    return {
      rowOf: (record) =>
        rowOf(
          record,
          envelopeOf(record, settings.keys).set('value', record.typedValue?.value ?? null),
          ENVELOPE,
        ),
    };
  const columns = new LegacyColumns(settings.registry ?? '', doubles);
  return {
    prepare: (records) => columns.prepare(records),
    rowOf(record) {
      const value = record.typedValue?.value ?? null;
      if (value === null) return undefined;
      return rowOf(record, isFields(value) ? value : new Map([['value', value]]), columns.of(record));
    },
  };
}

/**
 * Converts a number with a zero fraction, such as `2.0`, to an integer, because `valueTypes: legacy` treats
 * it as one.
 */
function withoutZeroFraction(value: Value): Value {
  const integer = value instanceof NumberLiteral ? integerOf(value) : undefined;
  return typeof integer === 'number' ? integer : value;
}
