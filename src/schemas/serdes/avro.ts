import type { Serde } from '../../client/index.ts';
import { EDITION, warnOfDefault } from '../../platform/editions.ts';
import { warnOnce } from '../../platform/logging/console-logger.ts';
import { qualified } from '../registry/formats/avro/names.ts';
import { parseAvro } from '../registry/formats/avro/parse.ts';
import { isMarkedRaw, rawMarker, withLength, withoutLength } from './avro/raw-bytes.ts';
import { readerOf } from './avro/reader.ts';
import { writerOf } from './avro/writer.ts';
import { checkedWriter, editionSerde, type SerdeUser } from './edition.ts';
import type { SchemaReference } from './registry-client.ts';
import { parsedSchema, type ResolvedSchema, type SchemaOptions, schemaSerde } from './serde.ts';

const LOGICAL_TYPE = /"logicalType"\s*:\s*"(?!uuid)/;
const AMBIGUOUS_BYTES = `An Avro bytes value starts with its own length, which edition ${EDITION} keeps and the earlier default removes. Set rawBytes to false if an early release of Odradek wrote the topic, and otherwise to true`;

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
   * Confluent's serializers write it. If false, a prefix that equals the length of the remaining bytes is
   * removed, because builds of 0.1.0 below feature level 13 wrote one. Default false, or true with an edition.
   */
  readonly rawBytes?: boolean;
}

/**
 * Creates a serde for Avro keys or values: `client.producer({ value: avro<Order>({ registry, schema }) })`.
 *
 * An Avro record maps to an object, `bytes` and `fixed` to a `Uint8Array`, and a `long` beyond 2^53 to a
 * bigint. Logical types follow `logicalTypes`.
 */
export function avro<T = unknown>(options: AvroOptions): Serde<T> {
  return editionSerde(options, (filled, user) => avroSerde<T>(filled, user, options.rawBytes !== undefined));
}

function avroSerde<T>(
  { schema, references = [], rawBytes = false, ...options }: AvroOptions,
  user: SerdeUser,
  hasChosenRaw: boolean,
): Serde<T> {
  const own = schema === undefined || typeof schema === 'string' ? schema : JSON.stringify(schema);
  const { isKey = false } = options;
  const typeOf = ({ text, referenced }: ResolvedSchema) => parseAvro(text, referenced, 'stored').type;
  return schemaSerde<T>(
    {
      own: own === undefined ? undefined : { schema: own, references },
      record: own === undefined ? '' : nameIn(parsedSchema(own) as Named | null),
      writer: (whole) => {
        const type = typeOf(whole);
        const write = checkedWriter(options, user, (strict) => writerOf(type, { ...options, strict }));
        return type.type === 'bytes' ? withoutLength(write) : write;
      },
      marker: (whole) => (typeOf(whole).type === 'bytes' ? rawMarker(isKey) : undefined),
      reader: (written, wanted) => {
        const type = typeOf(written);
        const read = readerOf(type, wanted ? typeOf(wanted) : type, options);
        if (
          user.warnings &&
          options.logicalTypes === undefined &&
          LOGICAL_TYPE.test((wanted ?? written).text)
        )
          warnOfDefault(
            user.warnings,
            {},
            'Avro decimals and times are read as raw bytes and numbers',
            'logicalTypes',
          );
        const onAmbiguous = (): void => {
          if (user.warnings && !hasChosenRaw) warnOnce(user.warnings, { rawBytes }, AMBIGUOUS_BYTES);
        };
        if (type.type !== 'bytes') return (value) => read(value) as T;
        return (value, _, headers) =>
          read(
            isMarkedRaw(headers, isKey) ? withLength(value, true) : withLength(value, rawBytes, onAmbiguous),
          ) as T;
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
