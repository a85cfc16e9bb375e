import type { Serde } from '../client/index.ts';
import { qualified } from '../registry/formats/avro/names.ts';
import { parseAvro } from '../registry/formats/avro/parse.ts';
import { isMarkedRaw, rawMarker, withLength, withoutLength } from './avro/raw-bytes.ts';
import { readerOf } from './avro/reader.ts';
import { writerOf } from './avro/writer.ts';
import type { SchemaReference } from './registry-client.ts';
import { parsedSchema, type SchemaOptions, schemaSerde, type WholeSchema } from './serde.ts';

export interface AvroOptions extends SchemaOptions {
  /**
   * The schema as text or as an object. A producer writes with it, or with the latest of the subject if there is none. A
   * consumer gets values as this schema has them, whatever version they were written with, or else as they were written.
   */
  readonly schema?: string | object;
  /** The schemas of the registry that it uses. */
  readonly references?: readonly SchemaReference[];
  /**
   * Under the top-level schema `bytes`, reads every value as Confluent's serializers write it, without a length. By default
   * a value that begins with the length of its remainder is read without it, as earlier releases wrote it.
   */
  readonly rawBytes?: boolean;
}

/**
 * Keys or values in Avro, with their schema in a registry: `client.producer({ value: avro<Order>({ registry, schema }) })`.
 * A record is an object, `bytes` and `fixed` are a `Uint8Array`, a `long` beyond 2^53 is a bigint. Logical types are handed
 * out as what they are stored as, such as milliseconds, unless `logicalTypes` is set.
 */
export function avro<T = unknown>({
  schema,
  references = [],
  rawBytes = false,
  ...options
}: AvroOptions): Serde<T> {
  const own = schema === undefined || typeof schema === 'string' ? schema : JSON.stringify(schema);
  const { isKey = false } = options;
  const typeOf = ({ text, referenced }: WholeSchema) => parseAvro(text, referenced, 'stored').type;
  return schemaSerde<T>(
    {
      own: own === undefined ? undefined : { schema: own, references },
      record: own === undefined ? '' : nameIn(parsedSchema(own) as Named | null),
      writer: (whole) => {
        const type = typeOf(whole);
        return type.type === 'bytes' ? withoutLength(writerOf(type, options)) : writerOf(type, options);
      },
      marker: (whole) => (typeOf(whole).type === 'bytes' ? rawMarker(isKey) : undefined),
      reader: (written, wanted) => {
        const type = typeOf(written);
        const read = readerOf(type, wanted ? typeOf(wanted) : type, options);
        if (type.type !== 'bytes') return (value) => read(value) as T;
        return (value, _, headers) => read(withLength(value, rawBytes || isMarkedRaw(headers, isKey))) as T;
      },
    },
    options,
  );
}

interface Named {
  readonly name?: string;
  readonly namespace?: string;
}

/** The full name of a record, by which subjects may be called. */
function nameIn(schema: Named | null): string {
  const { name = '', namespace = '' } = schema ?? {};
  return qualified(name, namespace);
}
