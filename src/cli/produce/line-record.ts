import type { Value } from '../../values/value.ts';
import type { SchemaName } from '../record-json.ts';

export interface InputHeader {
  readonly key: string;
  readonly value: Uint8Array | null;
}

/** A record that is ready to be sent. */
export interface LineRecord {
  readonly key: Uint8Array | null;
  readonly value: Uint8Array | null;
  readonly headers?: readonly InputHeader[];
  /** The record's timestamp, in milliseconds since the Unix epoch. */
  readonly timestamp?: number;
  readonly partition?: number;
}

/** A key or value that the input format has already parsed. */
export interface Parsed {
  readonly value: Value;
  /** Set if `value` was read from CSV, so its numbers and booleans are still strings. */
  readonly separator?: string | undefined;
  /** For a record key, the name of the input field that it was taken from (`--key-field`). */
  readonly field?: string;
}

/** A record as read from the input, before schema encoding. */
export interface InputRecord extends Omit<LineRecord, 'key' | 'value'> {
  readonly key: Uint8Array | Parsed | null;
  readonly value: Uint8Array | Parsed | null;
  /** The schemas that `consume --schemas` decoded the record with. */
  readonly keySchema?: SchemaName;
  readonly valueSchema?: SchemaName;
}

/** The position of a record in the input. */
export interface Position {
  readonly unit: 'line' | 'row';
  /** The line or row number, starting at 1. */
  readonly number: number;
  /** The line on which a row of a CSV file begins. */
  readonly line?: number | undefined;
}

export interface Positioned<T> extends Position {
  readonly record: T;
}

/** A row of a file. Only a CSV file has a separator. */
export interface Row extends Positioned<Value>, Pick<Parsed, 'separator'> {}

/** Records are yielded in batches, because awaiting each record would cost more than processing it. */
export type Batches<T> = AsyncIterable<readonly Positioned<T>[]>;

export const describePosition = ({ unit, number, line }: Position): string =>
  `${unit} ${number}${line === undefined ? '' : ` (line ${line})`}`;

export type RecordParser = (line: Uint8Array, number: number) => InputRecord;

/** Parses an input line into a record, or returns undefined for a blank line that should be skipped. */
export type LineParser = (...line: Parameters<RecordParser>) => InputRecord | undefined;
