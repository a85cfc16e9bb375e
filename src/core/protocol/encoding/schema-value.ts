/**
 * Value validation (type, range, length) and field defaults. Both encodings use them, for encoding and
 * decoding.
 */

import { utf8Bytes } from '../bytes/utf8.ts';
import { isUuid, ZERO_UUID } from '../bytes/uuid.ts';
import { ProtocolError } from '../errors/protocol-error.ts';
import type { Schema, Shape } from '../schema.ts';
import type { PartsReader } from './message-parts.ts';

/** The maximum number of runs (byte arrays of whole batches) in one `records` field. */
const RECORD_RUNS_MAX = 100_000;

type Scalar = Exclude<Shape, { readonly kind: 'array' | 'struct' | 'records' }>;

/** Returns the value if it is valid, and throws otherwise. */
export type Check = (value: unknown) => unknown;

export function scalarCheck(shape: Scalar, path: string): Check {
  switch (shape.kind) {
    case 'bool':
      return (value) => {
        if (typeof value === 'boolean') return value;
        throw wrongValue(path, 'a boolean', value);
      };
    case 'int8':
      return integer(-0x80, 0x7f, path);
    case 'int16':
      return integer(-0x8000, 0x7fff, path);
    case 'uint16':
      return integer(0, 0xffff, path);
    case 'int32':
      return integer(-0x8000_0000, 0x7fff_ffff, path);
    case 'int64':
      return integer(Number.MIN_SAFE_INTEGER, Number.MAX_SAFE_INTEGER, path);
    case 'float64':
      return (value) => {
        if (typeof value === 'number') return value;
        throw wrongValue(path, 'a number', value);
      };
    case 'uuid':
      return (value) => {
        if (typeof value === 'string' && isUuid(value)) return value;
        throw wrongValue(path, 'a uuid', value);
      };
    case 'string':
      return string(shape.bytesMax, path);
    case 'bytes': {
      const { bytesMax } = shape;
      return (value) => {
        if (value instanceof Uint8Array && value.length <= bytesMax) return value;
        throw wrongValue(path, `at most ${bytesMax} bytes`, value);
      };
    }
  }
}

function integer(min: number, max: number, path: string): Check {
  return (value) => {
    if (Number.isInteger(value) && (value as number) >= min && (value as number) <= max) return value;
    throw wrongValue(path, `an integer from ${min} to ${max}`, value);
  };
}

function string(bytesMax: number, path: string): Check {
  return (value) => {
    if (typeof value === 'string') {
      // A UTF-16 code unit needs at most three UTF-8 bytes, so short strings need not be measured.
      const { length } = value;
      if (length * 3 <= bytesMax || (length <= bytesMax && utf8Bytes(value) <= bytesMax)) return value;
    }
    throw wrongValue(path, `a string of at most ${bytesMax} bytes`, value);
  };
}

export function arrayOf(value: unknown, lengthMax: number, path: string): readonly unknown[] {
  if (!Array.isArray(value)) throw wrongValue(path, 'an array', value);
  if (value.length > lengthMax)
    throw new ProtocolError(`${path} has ${value.length} elements, above ${lengthMax}`);
  return value;
}

/** Appends the non-empty byte arrays of a `records` field to `runs`, and returns their lengths. */
export function addRuns(value: unknown, runs: Uint8Array[], path: string): number[] {
  const lengths: number[] = [];
  for (const run of arrayOf(value, RECORD_RUNS_MAX, path)) {
    if (!(run instanceof Uint8Array)) throw wrongValue(path, 'runs of bytes', run);
    if (run.length === 0) continue;
    lengths.push(run.length);
    runs.push(run);
  }
  return lengths;
}

/** Reads one byte array from `source` for each of the given lengths. */
export function takeRuns(lengths: unknown, source: PartsReader, path: string): Uint8Array[] {
  const runs = arrayOf(lengths, RECORD_RUNS_MAX, path);
  // Count the byte arrays against `limits.requestEntriesMax`. The first is free, because the partition entry
  // that contains this field has already been counted.
  source.budget?.chargeEntries(Math.max(0, runs.length - 1));
  return runs.map((length) => {
    if (Number.isInteger(length) && (length as number) >= 1) return source.take(length as number);
    throw wrongValue(path, 'lengths of runs', length);
  });
}

export function structOf(value: unknown, path: string): Readonly<Record<string, unknown>> {
  if (typeof value !== 'object' || value === null) throw wrongValue(path, 'an object', value);
  return value as Record<string, unknown>;
}

const SHOWN_CHARS_MAX = 40;

export function wrongValue(path: string, expected: string, value: unknown): ProtocolError {
  return new ProtocolError(`${path} must be ${expected}, not ${describe(value)}`);
}

/** Describes a value for an error message. The result is always short, since it is logged. */
function describe(value: unknown): string {
  if (Array.isArray(value)) return `an array of ${value.length}`;
  if (value instanceof Uint8Array) return `${value.length} bytes`;
  if (typeof value === 'object' && value !== null) return 'an object';
  if (typeof value !== 'string') return String(value);
  const shown = JSON.stringify(value.slice(0, SHOWN_CHARS_MAX));
  return value.length > SHOWN_CHARS_MAX ? `${shown}... (${value.length} characters)` : shown;
}

/**
 * Returns a factory for a field's default. Arrays and structs are created on each call, since callers may
 * mutate them.
 */
export function defaultOf({ shape, marks }: Schema<unknown>): () => unknown {
  const { default: declared } = marks;
  if (declared !== undefined) return () => declared;
  if (marks.nullable) return () => null;
  switch (shape.kind) {
    case 'bool':
      return () => false;
    case 'uuid':
      return () => ZERO_UUID;
    case 'string':
      return () => '';
    case 'bytes':
      return () => new Uint8Array(0);
    case 'records':
    case 'array':
      return () => [];
    case 'struct': {
      const fields = shape.fields.map(([name, field]) => [name, defaultOf(field)] as const);
      return () => {
        const value: Record<string, unknown> = {};
        for (const [name, make] of fields) value[name] = make();
        return value;
      };
    }
    default:
      return () => 0;
  }
}

/** Returns a predicate that is true for the field's default and for undefined. */
export function isDefaultOf(schema: Schema<unknown>): (value: unknown) => boolean {
  const { shape, marks } = schema;
  if (marks.default === undefined && !marks.nullable) {
    switch (shape.kind) {
      case 'bytes':
      case 'records':
      case 'array':
        return (value) => value === undefined || (value as { readonly length: number }).length === 0;
      case 'struct': {
        const fields = shape.fields.map(([name, field]) => [name, isDefaultOf(field)] as const);
        return (value) =>
          value === undefined ||
          fields.every(([name, isDefault]) => isDefault((value as Record<string, unknown>)[name]));
      }
    }
  }
  const scalar = defaultOf(schema)();
  return (value) => value === undefined || value === scalar;
}
