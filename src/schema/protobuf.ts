import { fromBinary } from '@bufbuild/protobuf';
import type { Serde } from '../client/index.ts';
import { encodeMessage } from './protobuf/encoder.ts';
import { messageIndexes, SchemaFile } from './protobuf/file.ts';
import { ObjectReader } from './protobuf/objects.ts';
import type { SchemaReference } from './registry-client.ts';
import { type SchemaOptions, schemaSerde } from './serde.ts';

export interface ProtobufOptions extends SchemaOptions {
  /** The source of a .proto file; the latest of the subject unless set. */
  readonly schema?: string;
  /** The full name of the message that is written; the first of the file unless set. */
  readonly message?: string;
  /** The schemas of the registry that it imports, under their paths. */
  readonly references?: readonly SchemaReference[];
}

/**
 * Keys or values in Protobuf. They are objects with the names of the fields in camelCase, as `@bufbuild/protobuf` has them: 64
 * bits are a bigint, bytes a `Uint8Array`. Producers also accept the names of the .proto file and Protobuf's JSON mapping.
 */
export function protobuf<T extends object = Record<string, unknown>>({
  schema,
  message,
  references = [],
  ...options
}: ProtobufOptions): Serde<T> {
  return schemaSerde<T>(
    {
      own: schema === undefined ? undefined : { schema, schemaType: 'PROTOBUF', references },
      record: message ?? '',
      // No parser for .proto files has to come along: the registry has one.
      form: 'serialized',
      writer: (whole) => {
        const file = new SchemaFile(whole);
        const layout = file.message(message);
        const isStrict = options.strict ?? false;
        const objects = new ObjectReader(isStrict);
        const how = { ignoreUnknownFields: !isStrict };
        return (value, output, at) =>
          output.raw(at, encodeMessage(file.layouts, layout, objects.message(layout, value), how));
      },
      place: (whole) => messageIndexes(new SchemaFile(whole).message(message).desc),
      reader: (whole) => {
        const file = new SchemaFile(whole);
        return (value, place) => fromBinary(file.messageAt(place, value).desc, value.rest()) as unknown as T;
      },
    },
    options,
  );
}
