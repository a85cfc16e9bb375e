/**
 * Compiles a schema into closures that convert a message to and from positional arrays, validating the type,
 * range and length of every value. The closures work under any Content Security Policy. Outside browsers,
 * `struct-code.ts` unrolls those of structs.
 *
 * A struct is encoded as an array of its fields. Readers ignore extra elements and use defaults for missing
 * ones. Writers send only the fields in the peer's protocol version. A `records` field cannot be added to an
 * existing message, since an older reader would not expect its raw bytes.
 */

import { KafkaError } from '../errors/errors.ts';
import type { Schema, Shape } from '../schema.ts';
import { isNameField } from './message-limits.ts';
import type { PartsReader } from './message-parts.ts';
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
import { type Code, unrolled } from './struct-code.ts';

export interface Compiled<T> {
  /**
   * Encodes a value for the given protocol version, and appends record bytes to `raw`.
   * @throws KafkaError UNSUPPORTED_VERSION if the value sets a field that this version lacks
   */
  encode(value: T, raw: Uint8Array[], version: number): unknown;
  /** Decodes a value, consuming its record bytes from `raw`. */
  decode(wire: unknown, raw: PartsReader): T;
}

/** Compiles the codec of a schema. `name` identifies the value in error messages. */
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
      // Scalars need validation but no conversion.
      const check = scalarCheck(shape, path);
      return { encode: check, decode: check };
    }
  }
}

/** Compiles a single-field struct that is encoded as just that field, without an enclosing array. */
function onlyField(shape: Shape, path: string): Code {
  const [only, ...others] = shape.kind === 'struct' ? shape.fields : [];
  if (!only || others.length > 0)
    throw new Error(`${path} is marked bare, but is not a struct with exactly one field`);
  const [name, field] = only;
  const inner = compileField(field, `${path}.${name}`);
  return {
    encode: (value, raw, version) => inner.encode(structOf(value, path)[name], raw, version),
    decode: (wire, raw) => ({ [name]: inner.decode(wire, raw) }),
  };
}

/**
 * Compiles a `records` field. Only the lengths of its byte arrays are encoded in msgpack. The bytes
 * themselves follow the msgpack section of the message.
 */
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

/** Encodes an omitted field as nil, and decodes nil as the field's default. */
function optional(inner: Code, makeDefault: () => unknown): Code {
  return {
    encode: (value, raw, version) => (value === undefined ? null : inner.encode(value, raw, version)),
    decode: (wire, raw) => (wire === null ? makeDefault() : inner.decode(wire, raw)),
  };
}

type Declared = readonly (readonly [name: string, field: Schema<unknown>])[];

/**
 * Orders fields by the protocol version that added them, then by declaration order. Declarations can thus
 * follow Kafka's field order while released fields keep their wire positions.
 */
function struct(fields: Declared, path: string): Code {
  const declared = [...fields].sort(([, a], [, b]) => a.marks.sinceProtocol - b.marks.sinceProtocol);
  const names = declared.map(([name]) => name);
  const codes = declared.map(([name, field]) => compileField(field, `${path}.${name}`));
  const defaults = declared.map(([, field]) => defaultOf(field));
  const newest = declared.at(-1)?.[1].marks.sinceProtocol ?? 0;
  const loops: Code = {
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
      const value: Record<string, unknown> = {};
      for (let i = 0; i < codes.length; i++) {
        value[names[i] as string] =
          i < wire.length ? (codes[i] as Code).decode(wire[i], raw) : (defaults[i] as () => unknown)();
      }
      return value;
    },
  };
  return unrolled(loops, names, codes, defaults, newest);
}

/**
 * Returns the number of leading fields that exist in an older protocol version. Throws if a newer,
 * non-ignorable field is set, so that its value is not silently dropped.
 */
function fieldsOf(
  version: number,
  declared: Declared,
  source: Readonly<Record<string, unknown>>,
  path: string,
): number {
  const count = declared.findIndex(([, { marks }]) => marks.sinceProtocol > version);
  for (const [name, field] of declared.slice(count)) {
    const { sinceProtocol, ignorable } = field.marks;
    if (ignorable || isDefaultOf(field)(source[name])) continue;
    const message = `protocol version ${version} has no ${path}.${name}; it requires version ${sinceProtocol}`;
    throw new KafkaError('UNSUPPORTED_VERSION', message);
  }
  return count;
}
