/** Chooses the record type to write a value as, for a serde that has several. */

import { asError } from '../../core/platform/as-error.ts';
import { markOf, recordName } from '../../core/platform/record-names.ts';
import type { RecordHeader } from '../../core/protocol/records/record-batch-builder.ts';
import { Output, type Writer } from './bytes.ts';

/** Writes the values of one record type. */
export interface TypeWriter<T> {
  /** The Avro full name, JSON Schema title or Protobuf message name. Empty if the schema has none. */
  readonly name: string;
  /** The encoded Protobuf message indexes that follow the schema id. */
  readonly indexes?: Uint8Array;
  /** A header to add to every record. Avro marks a top-level `bytes` value as having no length prefix. */
  readonly marker?: RecordHeader | undefined;
  readonly write: Writer<T>;
  /** Like `write`, but always rejects a value whose fields it would drop. */
  readonly writeStrictly: Writer<T>;
}

/**
 * Returns a function that selects the writer of a value by its `recordName`. A value without one must fit exactly one
 * type, unless the first is the default.
 * @param onRenamed called if a value that is known to have another type is written as the default
 */
export function typeChooser<T, W extends TypeWriter<T>>(
  writers: readonly W[],
  hasDefault: boolean,
  onRenamed: (from: string, to: string) => void,
): (value: T) => W {
  const first = writers[0] as W;
  const byName = new Map(writers.map((writer) => [writer.name, writer]));
  return (value) => {
    const name = recordName(value);
    const named = name === undefined ? undefined : byName.get(name);
    if (named && (named === first || !hasDefault || markOf(value))) return named;
    // A copy such as `{ ...request, status }` has the `$typeName` of its origin, but may be meant as the default.
    if (named) return !accepts(named, value) && accepts(first, value) ? first : named;
    if (!hasDefault && name === undefined) return onlyFit(writers, value);
    if (!hasDefault || (first.name !== '' && markOf(value)?.isChosen))
      throw new TypeError(`the value is a ${name}, but this serde writes ${namesOf(writers)}`);
    if (name !== undefined && first.name !== '') onRenamed(name, first.name);
    return first;
  };
}

function accepts<T>({ writeStrictly }: TypeWriter<T>, value: T): boolean {
  try {
    writeStrictly(value, new Output(), 0);
    return true;
  } catch {
    return false;
  }
}

function onlyFit<T, W extends TypeWriter<T>>(writers: readonly W[], value: T): W {
  const output = new Output();
  const reasons = new Map<W, string>();
  const fitting = (method: 'write' | 'writeStrictly'): W[] =>
    writers.filter((writer) => {
      try {
        writer[method](value, output, 0);
        return true;
      } catch (error) {
        reasons.set(writer, `${writer.name}: ${asError(error).message}`);
        return false;
      }
    });
  const exact = fitting('writeStrictly');
  const found = exact.length > 0 ? exact : fitting('write');
  if (found.length === 1) return found[0] as W;
  if (found.length === 0)
    throw new TypeError(`the value fits none of the types (${[...reasons.values()].join('; ')})`);
  throw new TypeError(`the value ${ambiguity(found.map(({ name }) => name))}`);
}

const namesOf = (writers: readonly { readonly name: string }[]): string =>
  writers.map(({ name }) => name).join(' and ');

export const ambiguity = (names: readonly string[]): string =>
  `fits ${names.join(' and ')}; choose one, as in withRecordName('${names[0]}', value)`;

/** The error for a record of a type that the consumer does not read. */
export const otherType = (written: string, wanted: readonly string[], remedy: string): TypeError =>
  new TypeError(`the record is a ${written}, but this serde reads ${wanted.join(' and ')}; ${remedy}`);

/**
 * True if a type differs from a wanted one only in its namespace. It is the same type only within one subject, where a
 * version may change the namespace.
 */
export function hasOtherNamespace(written: string, wanted: readonly string[]): boolean {
  const suffix = written.slice(written.lastIndexOf('.'));
  return written.includes('.') && !wanted.includes(written) && wanted.some((name) => name.endsWith(suffix));
}
