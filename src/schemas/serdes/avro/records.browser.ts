import type { Field } from '../../registry/formats/avro/types.ts';
import type { Reader, Writer } from '../bytes.ts';
import { within } from './type-error.ts';

/** Throws for a value that cannot be written as the record. */
export type RecordCheck = (value: unknown) => void;

/** Reads one field. If `name` is undefined, the field is read and discarded. */
export interface ReadStep {
  readonly name: string | undefined;
  readonly read: Reader;
}

/** Combines the writers of a record's fields into a writer of the record. */
export function recordWriter(
  fields: readonly Field[],
  writers: readonly Writer[],
  check: RecordCheck,
): Writer {
  const names = fields.map(({ name }) => name);
  return (given, output, at) => {
    check(given);
    const value = given as Readonly<Record<string, unknown>>;
    // Most objects have their keys in schema order. `Object.values` is then faster than a lookup per name.
    const keys = Object.keys(value);
    const isInOrder = names.every((name, index) => name === keys[index]);
    const values = isInOrder ? Object.values(value) : names.map((name) => value[name]);
    let field = 0;
    let end = at;
    try {
      for (; field < writers.length; field++) end = (writers[field] as Writer)(values[field], output, end);
    } catch (error) {
      throw within(`.${names[field]}`, error);
    }
    return end;
  };
}

/** Builds a record reader. `steps` is in wire order, and `names` gives the key order of the result. */
export function recordReader(names: readonly string[], steps: readonly ReadStep[]): Reader {
  const empty: Record<string, unknown> = Object.fromEntries(names.map((name) => [name, undefined]));
  return (input) => {
    const record = { ...empty };
    for (const { name, read } of steps) {
      const value = read(input);
      if (name !== undefined) record[name] = value;
    }
    return record;
  };
}
