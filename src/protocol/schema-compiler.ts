/**
 * Compiles a schema, once, into closures that turn a message into positional arrays and back. Both ways check
 * every value against the schema: type, range, length. No code is generated, so a page's content security
 * policy never stands in the way.
 *
 * Evolution: a struct is an array of its fields. A reader skips elements beyond the fields that it knows, and
 * gives missing ones at the end their defaults. A reader of an older version of the catalogue is sent the
 * fields of that version. `records` fields cannot be appended to an existing message, since an older reader
 * would not know that their bytes follow.
 */

import { KafkaError } from './errors.ts';
import { isNameField } from './message-limits.ts';
import type { PartsReader } from './message-parts.ts';
import type { Schema, Shape } from './schema.ts';
import {
  addRuns,
  arrayOf,
  defaultOf,
  isDefaultOf,
  scalarCheck,
  structOf,
  takeRuns,
  wrongValue,
} from './schema-value.ts';

export interface Compiled<T> {
  /**
   * Encodes a value for a reader of this version of the catalogue. Appends raw record bytes to `raw`.
   * @throws KafkaError UNSUPPORTED_VERSION if the value says something that this version has no field for
   */
  encode(value: T, raw: Uint8Array[], version: number): unknown;
  /** Takes raw record bytes from `raw`. */
  decode(wire: unknown, raw: PartsReader): T;
}

interface Code {
  readonly encode: (value: unknown, raw: Uint8Array[], version: number) => unknown;
  readonly decode: (wire: unknown, raw: PartsReader) => unknown;
}

/** Compiles the codec of a schema. Errors call the value `name`. */
export function compile<T>(schema: Schema<T>, name: string): Compiled<T> {
  return compileField(schema, name) as Compiled<T>;
}

function compileField(field: Schema<unknown>, path: string): Code {
  const shape = field.marks.bare ? onlyField(field.shape, path) : compileShape(field.shape, path);
  const code = field.marks.nullable ? nullable(shape) : shape;
  return field.marks.optional ? optional(code, defaultOf(field)) : code;
}

function compileShape(shape: Shape, path: string): Code {
  switch (shape.kind) {
    case 'records':
      return records(path);
    case 'array':
      return array(compileField(shape.element, `${path}[]`), shape.lengthMax, path);
    case 'struct':
      return struct(shape.fields, path);
    case 'string':
    case 'bytes': {
      const check = scalarCheck(shape, path);
      const isName = isNameField(path);
      return {
        encode: check,
        decode(wire, raw) {
          const value = check(wire) as string | Uint8Array;
          raw.budget?.chargeBytes(value.length, isName);
          return value;
        },
      };
    }
    default: {
      // A scalar is the same here and on the wire.
      const check = scalarCheck(shape, path);
      return { encode: check, decode: check };
    }
  }
}

/** A struct of one field, written as that field alone. */
function onlyField(shape: Shape, path: string): Code {
  const [only, ...others] = shape.kind === 'struct' ? shape.fields : [];
  if (!only || others.length > 0) throw new Error(`${path} is bare, but no struct of one field`);
  const [name, field] = only;
  const inner = compileField(field, `${path}.${name}`);
  return {
    encode: (value, raw, version) => inner.encode(structOf(value, path)[name], raw, version),
    decode: (wire, raw) => ({ [name]: inner.decode(wire, raw) }),
  };
}

/** The head has the length of each run; the runs themselves follow behind the head. */
function records(path: string): Code {
  return {
    encode: (value, raw) => addRuns(value, raw, path),
    decode: (wire, raw) => takeRuns(wire, raw, path),
  };
}

function array(element: Code, lengthMax: number, path: string): Code {
  return {
    encode: (value, raw, version) =>
      arrayOf(value, lengthMax, path).map((each) => element.encode(each, raw, version)),
    decode(wire, raw) {
      const elements = arrayOf(wire, lengthMax, path);
      raw.budget?.chargeEntries(elements.length);
      return elements.map((each) => element.decode(each, raw));
    },
  };
}

function nullable(inner: Code): Code {
  return {
    encode: (value, raw, version) => (value === null ? null : inner.encode(value, raw, version)),
    decode: (wire, raw) => (wire === null ? null : inner.decode(wire, raw)),
  };
}

/** A field that was left out is a nil, whatever its default is. */
function optional(inner: Code, makeDefault: () => unknown): Code {
  return {
    encode: (value, raw, version) => (value === undefined ? null : inner.encode(value, raw, version)),
    decode: (wire, raw) => (wire === null ? makeDefault() : inner.decode(wire, raw)),
  };
}

type Declared = readonly (readonly [name: string, field: Schema<unknown>])[];

/**
 * Fields stand in the order in which versions of the catalogue brought them, and those of one version as
 * declared. So a declaration can keep Kafka's order, and what is released keeps its place.
 */
function struct(fields: Declared, path: string): Code {
  const declared = [...fields].sort(([, a], [, b]) => a.marks.catalogue - b.marks.catalogue);
  const names = declared.map(([name]) => name);
  const codes = declared.map(([name, field]) => compileField(field, `${path}.${name}`));
  const defaults = declared.map(([, field]) => defaultOf(field));
  const newest = declared.at(-1)?.[1].marks.catalogue ?? 0;
  return {
    encode(value, raw, version) {
      const source = structOf(value, path);
      const count = version >= newest ? codes.length : fieldsOf(version, declared, source, path);
      const wire: unknown[] = new Array(count);
      for (let i = 0; i < count; i++) {
        wire[i] = (codes[i] as Code).encode(source[names[i] as string], raw, version);
      }
      return wire;
    },
    decode(wire, raw) {
      if (!Array.isArray(wire)) throw wrongValue(path, 'an array of fields', wire);
      // Filling a copy of a blank struct would be faster if few kinds of structs were decoded, but is slower
      // with all of them.
      const value: Record<string, unknown> = {};
      for (let i = 0; i < codes.length; i++) {
        value[names[i] as string] =
          i < wire.length ? (codes[i] as Code).decode(wire[i], raw) : (defaults[i] as () => unknown)();
      }
      return value;
    },
  };
}

/**
 * Counts the fields that an older version has; newer ones stand last. Throws if the value says something that
 * the older version cannot, so that it does not get lost unnoticed.
 */
function fieldsOf(
  version: number,
  declared: Declared,
  source: Readonly<Record<string, unknown>>,
  path: string,
): number {
  const count = declared.findIndex(([, { marks }]) => marks.catalogue > version);
  for (const [name, field] of declared.slice(count)) {
    const { catalogue, ignorable } = field.marks;
    if (ignorable || isDefaultOf(field)(source[name])) continue;
    const message = `catalogue version ${version} has no ${path}.${name}; it takes version ${catalogue}`;
    throw new KafkaError('UNSUPPORTED_VERSION', message);
  }
  return count;
}
