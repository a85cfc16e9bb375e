import type { Serde } from '../../client/index.ts';
import { qualified } from '../registry/formats/avro/names.ts';
import { parseAvro } from '../registry/formats/avro/parse.ts';
import { isMarkedRaw, rawMarker, withLength, withoutLength } from './avro/raw-bytes.ts';
import { readerOf } from './avro/reader.ts';
import { writerOf } from './avro/writer.ts';
import type { SchemaReference } from './registry-client.ts';
import { parsedSchema, type ResolvedSchema, type SchemaOptions, schemaSerde } from './serde.ts';

/** Options for the `avro` serde. */
export interface AvroOptions extends SchemaOptions {
  /**
   * The Avro schema, as JSON text or an object. A producer writes with it, and a consumer uses it as the
   * reader schema. If omitted, a producer uses the latest schema of the subject, and a consumer uses each
   * record's writer schema.
   */
  readonly schema?: string | object;
  /** The registered schemas that `schema` references. */
  readonly references?: readonly SchemaReference[];
  /**
   * Applies when the top-level schema is `bytes`. If true, every value is read without a length prefix, as
   * Confluent's serializers write it. By default, a prefix that equals the length of the remaining bytes is
   * removed, because earlier releases wrote one.
   */
  readonly rawBytes?: boolean;
}

/**
 * Creates a serde for Avro keys or values: `client.producer({ value: avro<Order>({ registry, schema }) })`.
 *
 * An Avro record maps to an object, `bytes` and `fixed` to a `Uint8Array`, and a `long` beyond 2^53 to a
 * bigint. Logical types map to their underlying type, such as milliseconds, unless `logicalTypes` is set.
 */
export function avro<T = unknown>({
  schema,
  references = [],
  rawBytes = false,
  ...options
}: AvroOptions): Serde<T> {
  const own = schema === undefined || typeof schema === 'string' ? schema : JSON.stringify(schema);
  const { isKey = false } = options;
  const typeOf = ({ text, referenced }: ResolvedSchema) => parseAvro(text, referenced, 'stored').type;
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

/** Returns the full name of a record, for the record name strategies. */
function nameIn(schema: Named | null): string {
  const { name = '', namespace = '' } = schema ?? {};
  return qualified(name, namespace);
}
