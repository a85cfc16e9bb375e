/** The options that decide how ambiguous cells of a file are read. */

import { BYTES_NOTATIONS, DATE_ORDERS, DECIMAL_MARKS } from '../values/cell-notations.ts';
import { oneText, parsed, text } from './options.ts';
import { UsageError } from './run.ts';

const oneOf = <Choice extends string>(choices: readonly Choice[], describe: string) =>
  ({
    choices,
    nargs: 1,
    coerce: (value: unknown, name: string) => oneText(name)(value) as Choice | undefined,
    describe,
  }) as const;

export const cellOptions = {
  'decimal-mark': oneOf(DECIMAL_MARKS, 'Read 2.000 in the file as 2 (point) or as 2000 (comma)'),
  'date-order': oneOf(DATE_ORDERS, 'Read 01/02/2024 as 1 February (dmy) or as January 2 (mdy)'),
  'time-zone': parsed(
    'The zone of timestamps that have none: UTC, or an offset as in --time-zone=-05:00',
    (text) => {
      if (/^(utc|z)$/i.test(text)) return 'Z';
      if (/^[+-]([01]\d|2[0-3]):[0-5]\d$/.test(text)) return text;
      throw new UsageError(`--time-zone must be UTC or an offset such as +01:00, not "${text}"`);
    },
  ),
  bytes: oneOf(BYTES_NOTATIONS, 'How the file writes the fields that the schema declares as bytes'),
  'empty-rows': oneOf(['keep', 'skip'], 'With --input csv: what to do with rows whose cells are all empty'),
  'null-marker': text("With --input csv: the unquoted cell that means null, such as NULL, '\\N' or ''"),
} as const;
