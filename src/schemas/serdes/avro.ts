import type { Serde } from '../../client/index.ts';
import { EDITION, warnOfDefault } from '../../core/platform/editions.ts';
import { warnOnce } from '../../core/platform/logging/console-logger.ts';
import { qualified } from '../registry/formats/avro/names.ts';
import { parseAvro } from '../registry/formats/avro/parse.ts';
import type { AvroType } from '../registry/formats/avro/types.ts';
import { isMarkedRaw, rawMarker, withLength, withoutLength } from './avro/raw-bytes.ts';
import { topReaderOf } from './avro/reader.ts';
import { writerOf } from './avro/writer.ts';
import { checkedWriters, editionSerde, type SerdeUser } from './edition.ts';
import type { SchemaOptions } from './options.ts';
import { hasOtherNamespace, otherType } from './record-types.ts';
import type { SchemaReference } from './registry-client.ts';
import type { Read, ResolvedSchema } from './schema-loader.ts';
import { ownSchemas, parsedSchema, schemaSerde } from './serde.ts';
import { byTopicAndRecord } from './subjects.ts';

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
  /**
   * Several named schemas in place of `schema`, to write and read several record types with one serde. Each is registered
   * on its own. A value is written as the type of its `recordName`, or else as the only type that it fits.
   */
  readonly schemas?: readonly (string | object)[];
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
  const kind = { name: 'avro', options: ['schema', 'schemas', 'references', 'rawBytes'] };
  return editionSerde(kind, options, (filled, user) =>
    avroSerde<T>(filled, user, options.rawBytes !== undefined),
  );
}

function avroSerde<T>(
  { schema, schemas, references = [], rawBytes = false, ...options }: AvroOptions,
  user: SerdeUser,
  hasChosenRaw: boolean,
): Serde<T> {
  const owns = ownSchemas(schema, schemas).map((text) => ({ schema: text, references }));
  const types = owns.map((own) => ({ own, record: nameIn(parsedSchema(own.schema) as Named | null) }));
  const { place, isKey = place !== undefined } = options;
  const readerFor = (written: ResolvedSchema, wanted: readonly ResolvedSchema[]): Read<T> => {
    const type = typeOf(written);
    const read = topReaderOf(type, wanted.length > 0 ? wanted.map(typeOf) : [type], options);
    const hasLogicalTypes = (wanted.length > 0 ? wanted : [written]).some(({ text }) =>
      LOGICAL_TYPE.test(text),
    );
    if (user.warnings && options.logicalTypes === undefined && hasLogicalTypes)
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
    return (value, _, headers) => {
      const isRaw = isMarkedRaw(headers, isKey) || (place === 'keyOnly' && isMarkedRaw(headers, false));
      return read(isRaw ? withLength(value, true) : withLength(value, rawBytes, onAmbiguous)) as T;
    };
  };
  return schemaSerde<T>(
    {
      type: 'AVRO',
      types: types.length > 0 ? types : [{ own: undefined, record: '' }],
      writers(whole) {
        const type = typeOf(whole);
        const isBytes = type.type === 'bytes';
        const writers = checkedWriters<T>(options, user, (strict) => {
          const write = writerOf(type, { ...options, strict });
          return isBytes ? withoutLength(write) : write;
        });
        return [
          {
            name: 'name' in type ? type.name : '',
            marker: isBytes ? rawMarker(isKey) : undefined,
            ...writers,
          },
        ];
      },
      async reader(written, { resolve, isOfOwnSubject }) {
        const wanted = await Promise.all(owns.map((own) => resolve(own)));
        const name = nameIn(parsedSchema(written.text) as Named | null);
        const names = types.map(({ record }) => record);
        const isForeign =
          hasOtherNamespace(name, names) &&
          !owns.some((own) => own.schema.includes('"aliases"')) &&
          !(await isOfOwnSubject());
        return () => {
          if (isForeign) throw otherType(name, names, 'for a renamed type, add its old name to aliases');
          return readerFor(written, wanted);
        };
      },
    },
    schemas ? { ...options, subject: options.subject ?? byTopicAndRecord } : options,
    user,
  );
}

const typeOf = ({ text, referenced }: ResolvedSchema): AvroType => parseAvro(text, referenced, 'stored').type;

interface Named {
  readonly name?: string;
  readonly namespace?: string;
}

/** Returns the full name of a record, for the record name strategies. */
function nameIn(schema: Named | null): string {
  const { name = '', namespace = '' } = schema ?? {};
  return qualified(name, namespace);
}
