import type { DescMessage, Message } from '@bufbuild/protobuf';
import type { Serde } from '../../client/index.ts';
import { asError } from '../../core/platform/as-error.ts';
import { checkedWriters, editionSerde, type SerdeUser } from './edition.ts';
import type { SchemaOptions } from './options.ts';
import { messageReader } from './protobuf/conversion.ts';
import { encodeMessage } from './protobuf/encoder.ts';
import { messageIndexes, SchemaFile } from './protobuf/file.ts';
import { ObjectReader } from './protobuf/objects.ts';
import { hasOtherNamespace, otherType, type TypeWriter } from './record-types.ts';
import type { SchemaReference, SchemaText } from './registry-client.ts';
import type { Read, ReaderSource, ResolvedSchema } from './schema-loader.ts';
import { schemaSerde } from './serde.ts';

/** Options for the `protobuf` serde. */
export interface ProtobufOptions extends SchemaOptions {
  /**
   * The source of a .proto file. A producer writes with it, and a consumer decodes with it. If omitted, a producer uses
   * the latest schema of the subject, and a consumer each record's writer schema.
   */
  readonly schema?: string;
  /**
   * The full name of the message type to write and read. By default, every message of the file is read, and a value is
   * written as the message that its `$typeName` names, or else as the first in the file.
   */
  readonly message?: string;
  /**
   * Several message types in place of `message`. A value is written as the type of its `recordName`, or else as the only
   * type that it fits.
   */
  readonly messages?: readonly string[];
  /** The registered schemas that `schema` imports. Each `name` is an import path. */
  readonly references?: readonly SchemaReference[];
}

/**
 * Creates a serde for Protobuf keys or values. Messages are objects in the form that `@bufbuild/protobuf`
 * uses: field names are camelCase, 64-bit integers are bigints, and bytes are a `Uint8Array`. The serializer
 * also accepts the field names of the .proto file and Protobuf's JSON mapping.
 */
export function protobuf<T extends object = Record<string, unknown>>(options: ProtobufOptions): Serde<T> {
  // Protobuf has no logical types, so an edition does not change the values that are read.
  const kind = { name: 'protobuf', options: ['schema', 'message', 'messages', 'references'] };
  return editionSerde<T, ProtobufOptions>(kind, { ...options, logicalTypes: false }, protobufSerde<T>);
}

function protobufSerde<T extends object = Record<string, unknown>>(
  { schema, message, messages, references = [], ...options }: ProtobufOptions,
  user: SerdeUser,
): Serde<T> {
  if (messages !== undefined && (message !== undefined || !Array.isArray(messages) || messages.length === 0))
    throw new TypeError('messages must be a list of at least one name, and replaces the option message');
  const names: readonly string[] = messages ?? (message === undefined ? [] : [message]);
  const own: SchemaText | undefined =
    schema === undefined ? undefined : { schema, schemaType: 'PROTOBUF', references };
  const writerOf = (file: SchemaFile, desc: DescMessage): TypeWriter<T> => ({
    name: desc.typeName,
    indexes: messageIndexes(desc),
    ...checkedWriters<T>(options, user, (isStrict) => {
      const objects = new ObjectReader(isStrict);
      const conformOptions = { ignoreUnknownFields: !isStrict };
      const layout = file.layouts.of(desc);
      return (value, output, at) =>
        output.raw(at, encodeMessage(file.layouts, layout, objects.message(layout, value), conformOptions));
    }),
  });
  return schemaSerde<T>(
    {
      type: 'PROTOBUF',
      types: (names.length > 0 ? names : ['']).map((record) => ({ own, record })),
      // Request binary descriptors from the registry, so that only a consumer with its own schema needs a .proto parser.
      form: 'serialized',
      writers(whole, record) {
        const file = new SchemaFile(whole);
        const { desc } = file.message(record || undefined);
        const others = record ? [] : file.messages().filter((each) => each !== desc);
        return [desc, ...others].map((each) => writerOf(file, each));
      },
      async reader(written, source) {
        const ownFile = own && (await parsed(own, source));
        // A mistake in the options is thrown here, where it does not make a consumer skip the record.
        const wanted =
          ownFile &&
          (names.length > 0 ? names.map((name) => ownFile.message(name).desc) : ownFile.messages());
        const file = linked(written);
        const wantedNames = wanted?.map(({ typeName }) => typeName) ?? names;
        const hasMoved = file.messages().some(({ typeName }) => hasOtherNamespace(typeName, wantedNames));
        const allowsPackage = !hasMoved || (await source.isOfOwnSubject());
        return () => readerOf(file, wanted, names, allowsPackage) as Read<T>;
      },
    },
    options,
    user,
  );
}

/** No retry repairs a writer schema that cannot be linked, so a consumer may skip its records. */
function linked(written: ResolvedSchema): SchemaFile {
  try {
    return new SchemaFile(written);
  } catch (error) {
    throw Object.assign(asError(error), { retriable: false });
  }
}

async function parsed(own: SchemaText, { resolve }: ReaderSource): Promise<SchemaFile> {
  const [{ serialized }, source, { referenced }] = await Promise.all([
    import('./protobuf/own-schema.ts'),
    resolve(own, true),
    resolve(own),
  ]);
  return new SchemaFile({ text: serialized(source), referenced });
}

/**
 * @param wanted the messages of the consumer's own schema, if it has one
 * @param names the messages that the options name
 * @param allowsPackage true if a message of another package may be the same type
 */
function readerOf(
  file: SchemaFile,
  wanted: readonly DescMessage[] | undefined,
  names: readonly string[],
  allowsPackage: boolean,
): Read<Message> {
  const counterpart = (written: DescMessage): DescMessage | undefined => {
    const wantedNames = wanted?.map(({ typeName }) => typeName) ?? names;
    if (!allowsPackage && hasOtherNamespace(written.typeName, wantedNames)) return undefined;
    const isNamed =
      names.length === 0 || names.some((name) => `.${name}`.endsWith(`.${withoutPackage(written)}`));
    if (!wanted) return isNamed ? written : undefined;
    return (
      wanted.find(({ typeName }) => typeName === written.typeName) ??
      wanted.find((each) => withoutPackage(each) === withoutPackage(written))
    );
  };
  const readers = new Map<DescMessage, (bytes: Uint8Array) => Message>();
  return (value, indexes) => {
    const written = file.messageAt(indexes, value).desc;
    let read = readers.get(written);
    if (!read) {
      const own = counterpart(written);
      const remedy = 'to read several types, list them in messages';
      if (!own) throw otherType(written.typeName, wanted?.map(({ typeName }) => typeName) ?? names, remedy);
      read = messageReader(written, own);
      readers.set(written, read);
    }
    return read(value.rest());
  };
}

const withoutPackage = ({ parent, name }: DescMessage): string =>
  parent ? `${withoutPackage(parent)}.${name}` : name;
