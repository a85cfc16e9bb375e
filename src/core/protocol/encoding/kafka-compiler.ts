/**
 * Compiles a schema into closures that write and read Kafka's binary encoding. Field presence and nullability
 * are resolved once per API version instead of for every message.
 *
 * Older versions encode a length in two or four bytes, with -1 for null. Flexible versions (KIP-482) encode
 * the length plus one as a varint, with 0 for null, and end each struct with tagged fields.
 */

import { ProtocolError } from '../errors/protocol-error.ts';
import type { Marks, Schema, Shape } from '../schema.ts';
import type { KafkaReader } from './kafka-reader.ts';
import { KafkaWriter } from './kafka-writer.ts';
import { isNameField } from './message-limits.ts';
import { addRuns, arrayOf, defaultOf, isDefaultOf, scalarCheck, structOf } from './schema-value.ts';
import { objectReader, objectWriter } from './struct-code.ts';

export interface KafkaCode {
  readonly write: (writer: KafkaWriter, value: unknown) => void;
  readonly read: (reader: KafkaReader) => unknown;
  /** The minimum encoded size of a value, used to validate array lengths before allocating. */
  readonly bytesMin: number;
}

interface Dialect {
  readonly version: number;
  readonly flexible: boolean;
}

/**
 * Writes and reads the length in front of a value: two bytes for strings, four for arrays and bytes, or a
 * varint for all of them in the flexible versions. The length -1 is null.
 */
interface LengthCode {
  readonly write: (writer: KafkaWriter, length: number) => void;
  readonly read: (reader: KafkaReader) => number;
  readonly bytesMin: number;
}

const INT16_LENGTH: LengthCode = {
  write: (writer, length) => writer.int16(length),
  read: (reader) => reader.int16(),
  bytesMin: 2,
};
const INT32_LENGTH: LengthCode = {
  write: (writer, length) => writer.int32(length),
  read: (reader) => reader.int32(),
  bytesMin: 4,
};
const COMPACT_LENGTH: LengthCode = {
  write: (writer, length) => writer.unsignedVarint(length + 1),
  read: (reader) => reader.unsignedVarint() - 1,
  bytesMin: 1,
};

/** Compiles a schema for one API version. `path` names the value in error messages. */
export function compileKafka(schema: Schema<unknown>, path: string, dialect: Dialect): KafkaCode {
  return compileField(schema, path, dialect);
}

function compileField(field: Schema<unknown>, path: string, dialect: Dialect): KafkaCode {
  const code = compileShape(field, path, dialect);
  if (!field.marks.optional) return code;
  const missing = defaultOf(field)();
  return {
    ...code,
    write: (writer, value) => code.write(writer, value === undefined ? missing : value),
  };
}

function compileShape({ shape, marks }: Schema<unknown>, path: string, dialect: Dialect): KafkaCode {
  switch (shape.kind) {
    case 'string':
    case 'bytes':
    case 'records':
    case 'array':
      return sized(shape, marks, path, dialect);
    case 'struct': {
      const code = struct(shape.fields, path, dialect);
      return marks.nullable ? nullableStruct(code) : code;
    }
    default: {
      const { write, read, bytesMin } = STORED_INT64_FIELDS.has(path) ? UNCLAMPED_INT64 : FIXED[shape.kind];
      const check = scalarCheck(shape, path);
      return { write: (writer, value) => write(writer, check(value)), read, bytesMin };
    }
  }
}

type Fixed = 'bool' | 'int8' | 'int16' | 'uint16' | 'int32' | 'int64' | 'float64' | 'uuid';

/** The codecs of the fixed-size types. The caller validates values before writing them. */
const FIXED: Readonly<Record<Fixed, KafkaCode>> = {
  bool: { write: (w, value) => w.int8(value ? 1 : 0), read: (r) => r.int8() !== 0, bytesMin: 1 },
  int8: { write: (w, value) => w.int8(value as number), read: (r) => r.int8(), bytesMin: 1 },
  int16: { write: (w, value) => w.int16(value as number), read: (r) => r.int16(), bytesMin: 2 },
  uint16: {
    write: (w, value) => w.int16(value as number),
    read: (r) => r.int16() & 0xffff,
    bytesMin: 2,
  },
  int32: { write: (w, value) => w.int32(value as number), read: (r) => r.int32(), bytesMin: 4 },
  int64: { write: (w, value) => w.int64(value as number), read: (r) => r.int64(), bytesMin: 8 },
  // Adding zero turns -0 into 0, as the msgpack encoding does.
  float64: { write: (w, value) => w.float64(value as number), read: (r) => r.float64() + 0, bytesMin: 8 },
  uuid: { write: (w, value) => w.uuid(value as string), read: (r) => r.uuid(), bytesMin: 16 },
};

/**
 * The fields whose values are stored. They are not clamped, so that their handlers can reject exactly the values that
 * are not safe integers. A mark in the schema would add to the browser bundles, which never use this encoding.
 */
const STORED_INT64_FIELDS: ReadonlySet<string> = new Set([
  'OffsetCommit request.topics[].partitions[].committedOffset',
  'TxnOffsetCommit request.topics[].partitions[].committedOffset',
  'AlterShareGroupOffsets request.topics[].partitions[].startOffset',
  'WriteTxnMarkers request.markers[].producerId',
]);
const UNCLAMPED_INT64: KafkaCode = { ...FIXED.int64, read: (reader) => reader.unclampedInt64() };

type Sized = Extract<Shape, { readonly kind: 'string' | 'bytes' | 'records' | 'array' }>;

/**
 * Compiles a length-prefixed type. Null is written as length -1, or as the empty value in non-nullable
 * versions.
 */
function sized(shape: Sized, { nullable }: Marks, path: string, dialect: Dialect): KafkaCode {
  const legacy = shape.kind === 'string' ? INT16_LENGTH : INT32_LENGTH;
  const length = dialect.flexible ? COMPACT_LENGTH : legacy;
  const content = contentOf(shape, path, dialect, length);
  const isNullable = nullable !== undefined && dialect.version >= (nullable.since ?? 0);
  const emptyIsNull = nullable?.emptyBefore === true && !isNullable;
  return {
    bytesMin: length.bytesMin,
    write(writer, value) {
      if (value === null && isNullable) length.write(writer, -1);
      else if (value === null && nullable) length.write(writer, 0);
      else content.write(writer, value);
    },
    read(reader) {
      const count = length.read(reader);
      if (count === 0 && emptyIsNull) return null;
      if (count >= 0) return content.read(reader, count);
      // Kafka reads every negative length as null.
      if (isNullable) return null;
      // The Java client may send null instead of empty records.
      if (count === -1 && shape.kind === 'records') return [];
      throw new ProtocolError(`${path} has the length ${count}`);
    },
  };
}

interface Content {
  /** Writes the length prefix and the content. */
  readonly write: (writer: KafkaWriter, value: unknown) => void;
  readonly read: (reader: KafkaReader, length: number) => unknown;
}

function contentOf(shape: Sized, path: string, dialect: Dialect, length: LengthCode): Content {
  switch (shape.kind) {
    case 'string':
      return string(shape, path, length);
    case 'bytes': {
      const check = scalarCheck(shape, path);
      return {
        write(writer, value) {
          const bytes = check(value) as Uint8Array;
          length.write(writer, bytes.length);
          writer.bytes(bytes);
        },
        read(reader, count) {
          reader.budget?.chargeBytes(count);
          return check(reader.take(count));
        },
      };
    }
    case 'records':
      return records(path, length);
    case 'array':
      return array(compileField(shape.element, `${path}[]`, dialect), shape.lengthMax, path, length);
  }
}

function string(
  shape: Extract<Shape, { readonly bytesMax: number }>,
  path: string,
  length: LengthCode,
): Content {
  const check = scalarCheck(shape, path);
  const isName = isNameField(path);
  return {
    write: (writer, value) => writer.utf8(check(value) as string, (count) => length.write(writer, count)),
    read(reader, count) {
      if (count > shape.bytesMax)
        throw new ProtocolError(`${path} has ${count} bytes, above ${shape.bytesMax}`);
      reader.budget?.chargeBytes(count, isName);
      return reader.utf8(count);
    },
  };
}

/** Compiles a `records` field, which is encoded as one byte string of concatenated batches. */
function records(path: string, length: LengthCode): Content {
  return {
    write(writer, value) {
      const runs: Uint8Array[] = [];
      const lengths = addRuns(value, runs, path);
      length.write(
        writer,
        lengths.reduce((sum, each) => sum + each, 0),
      );
      for (const run of joinAdjacent(runs)) writer.part(run);
    },
    read: (reader, count) => (count === 0 ? [] : [reader.take(count)]),
  };
}

/**
 * Joins the views that follow each other in one buffer, as the batches of a read from the disk do. The socket then gets
 * one part per partition, and small batches need not be copied together.
 */
function joinAdjacent(runs: readonly Uint8Array[]): Uint8Array[] {
  const joined: Uint8Array[] = [];
  for (let index = 0; index < runs.length;) {
    const first = runs[index++] as Uint8Array;
    const { buffer, byteOffset } = first;
    let { length } = first;
    for (
      let run = runs[index];
      run?.byteOffset === byteOffset + length && run.buffer === buffer;
      run = runs[++index]
    )
      length += run.length;
    joined.push(length === first.length ? first : new Uint8Array(buffer, byteOffset, length));
  }
  return joined;
}

function array(element: KafkaCode, lengthMax: number, path: string, length: LengthCode): Content {
  const elementBytesMin = Math.max(1, element.bytesMin);
  return {
    write(writer, value) {
      const elements = arrayOf(value, lengthMax, path);
      length.write(writer, elements.length);
      for (const each of elements) element.write(writer, each);
    },
    read(reader, count) {
      if (count > lengthMax || count * elementBytesMin > reader.remaining)
        throw new ProtocolError(`${path} has ${count} elements where ${reader.remaining} bytes remain`);
      reader.budget?.chargeEntries(count);
      const elements: unknown[] = [];
      for (let i = 0; i < count; i++) elements.push(element.read(reader));
      return elements;
    },
  };
}

interface Field {
  readonly name: string;
  readonly tag: number | undefined;
  readonly code: KafkaCode;
  readonly isDefault: (value: unknown) => boolean;
}

function struct(
  declared: readonly (readonly [string, Schema<unknown>])[],
  path: string,
  dialect: Dialect,
): KafkaCode {
  const present = declared.flatMap(([name, field]): Field[] => {
    const { since, until, tag } = field.marks;
    if (dialect.version < since || dialect.version > until) return [];
    const code = compileField(field, `${path}.${name}`, dialect);
    return [{ name, tag, code, isDefault: isDefaultOf(field) }];
  });
  const plain = present.filter(({ tag }) => tag === undefined);
  const tagged = dialect.flexible ? taggedFields(present) : NO_TAGGED_FIELDS;
  // Set every field in schema order, even those absent in this version, so that all decoded values share one
  // V8 hidden class.
  const readers = declared.map(([name, field]) => {
    const read = plain.find((each) => each.name === name)?.code.read ?? defaultOf(field);
    return [name, read] as const;
  });
  const readFields = objectReader<KafkaReader>(readers);
  const writeFields = objectWriter<KafkaWriter>(plain.map(({ name, code }) => [name, code.write]));
  return {
    bytesMin: plain.reduce((sum, { code }) => sum + code.bytesMin, dialect.flexible ? 1 : 0),
    write(writer, value) {
      const source = structOf(value, path);
      writeFields(writer, source);
      tagged.write(writer, source);
    },
    read(reader) {
      const value = readFields(reader);
      tagged.read(reader, value);
      return value;
    },
  };
}

/** A nullable struct is prefixed with one byte: 1 if it is present, -1 if it is null. */
function nullableStruct(code: KafkaCode): KafkaCode {
  return {
    bytesMin: 1,
    write(writer, value) {
      writer.int8(value === null ? -1 : 1);
      if (value !== null) code.write(writer, value);
    },
    read: (reader) => (reader.int8() < 0 ? null : code.read(reader)),
  };
}

interface TaggedFields {
  readonly write: (writer: KafkaWriter, source: Readonly<Record<string, unknown>>) => void;
  readonly read: (reader: KafkaReader, value: Record<string, unknown>) => void;
}

const NO_TAGGED_FIELDS: TaggedFields = { write: () => {}, read: () => {} };

/**
 * Writes the tagged fields that differ from their defaults, in the order of their tags. Reading skips every
 * tag that this version does not know.
 */
function taggedFields(present: readonly Field[]): TaggedFields {
  const byTag = new Map<number, Field>();
  for (const field of present) if (field.tag !== undefined) byTag.set(field.tag, field);
  const ascending = [...byTag].sort(([left], [right]) => left - right);
  return {
    write(writer, source) {
      if (ascending.length === 0) return writer.int8(0);
      const nonDefault = ascending.filter(([, { name, isDefault }]) => !isDefault(source[name]));
      writer.unsignedVarint(nonDefault.length);
      for (const [tag, { name, code }] of nonDefault) {
        const inner = new KafkaWriter();
        code.write(inner, source[name]);
        const parts = inner.parts();
        writer.unsignedVarint(tag);
        writer.unsignedVarint(parts.reduce((sum, part) => sum + part.length, 0));
        for (const part of parts) writer.bytes(part);
      }
    },
    read(reader, value) {
      for (let count = reader.unsignedVarint(); count > 0; count--) {
        reader.budget?.chargeEntries(1);
        const field = byTag.get(reader.unsignedVarint());
        const length = reader.unsignedVarint();
        if (field) value[field.name] = reader.within(length, field.code.read);
        else reader.take(length);
      }
    },
  };
}

/** Skips all tagged fields and writes none. Used for headers, which define no tags. */
export const NO_KNOWN_TAGS: TaggedFields = taggedFields([]);
