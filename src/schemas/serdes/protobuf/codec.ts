/**
 * Converts between Protobuf messages and typed values that follow Protobuf's JSON mapping. Fields without
 * presence tracking appear with their zero values instead of being omitted.
 */

import type { Codec } from '../codec.ts';
import type { ResolvedSchema } from '../schema-loader.ts';
import { Decoder } from './decoder.ts';
import { encodeMessage } from './encoder.ts';
import { messageIndexes, SchemaFile } from './file.ts';

export function protobufCodec(schema: ResolvedSchema): Codec {
  const file = new SchemaFile(schema);
  const { layouts } = file;
  return {
    decode(payload, indexes) {
      const layout = file.messageAt(indexes, payload);
      const decoder = new Decoder(layouts, payload.valuesMax);
      return { value: decoder.message(layout, payload.rest()), type: layout.type };
    },
    encoder(name) {
      const layout = file.message(name);
      return {
        type: layout.type,
        indexes: messageIndexes(layout.desc),
        encode: (value, options) => encodeMessage(layouts, layout, value, options),
      };
    },
  };
}
