import { fromBinary } from '@bufbuild/protobuf';
import type { Serde } from '../../client/index.ts';
import { checkedWriter, editionSerde, type SerdeUser } from './edition.ts';
import { encodeMessage } from './protobuf/encoder.ts';
import { messageIndexes, SchemaFile } from './protobuf/file.ts';
import { ObjectReader } from './protobuf/objects.ts';
import type { SchemaReference } from './registry-client.ts';
import { type SchemaOptions, schemaSerde } from './serde.ts';

/** Options for the `protobuf` serde. */
export interface ProtobufOptions extends SchemaOptions {
  /** The source of a .proto file. Defaults to the latest schema of the subject. */
  readonly schema?: string;
  /** The full name of the message type to write. Defaults to the first message in the file. */
  readonly message?: string;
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
  return editionSerde<T, ProtobufOptions>({ ...options, logicalTypes: false }, protobufSerde<T>);
}

function protobufSerde<T extends object = Record<string, unknown>>(
  { schema, message, references = [], ...options }: ProtobufOptions,
  user: SerdeUser,
): Serde<T> {
  return schemaSerde<T>(
    {
      own: schema === undefined ? undefined : { schema, schemaType: 'PROTOBUF', references },
      record: message ?? '',
      // Request binary descriptors from the registry, so that the client needs no .proto parser.
      form: 'serialized',
      writer: (whole) => {
        const file = new SchemaFile(whole);
        const layout = file.message(message);
        return checkedWriter<T>(options, user, (isStrict) => {
          const objects = new ObjectReader(isStrict);
          const conformOptions = { ignoreUnknownFields: !isStrict };
          return (value, output, at) =>
            output.raw(
              at,
              encodeMessage(file.layouts, layout, objects.message(layout, value), conformOptions),
            );
        });
      },
      indexes: (whole) => messageIndexes(new SchemaFile(whole).message(message).desc),
      reader: (whole) => {
        const file = new SchemaFile(whole);
        return (value, indexes) =>
          fromBinary(file.messageAt(indexes, value).desc, value.rest()) as unknown as T;
      },
    },
    options,
  );
}
