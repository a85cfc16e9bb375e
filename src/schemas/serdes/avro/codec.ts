/** Converts between Avro and the typed value model, for the CLI, the console and sinks. */

import { conform } from '../../../values/conform.ts';
import type { Typed } from '../../../values/type.ts';
import { parseAvro } from '../../registry/formats/avro/parse.ts';
import { type Input, Output } from '../bytes.ts';
import type { Codec } from '../codec.ts';
import type { ResolvedSchema } from '../schema-loader.ts';
import { decoderOf } from './decoder.ts';
import { encoderOf } from './encoder.ts';
import { modelOf } from './model.ts';
import { isMarkedRaw, rawMarker, withLength, withoutLength } from './raw-bytes.ts';

export function avroCodec({ text, referenced }: ResolvedSchema): Codec {
  const avro = parseAvro(text, referenced, 'stored').type;
  const type = modelOf(avro);
  const decode = decoderOf(avro);
  const isBytes = avro.type === 'bytes';
  return {
    decode(payload, _, { headers, isKey }) {
      const input = isBytes ? withLength(payload, isMarkedRaw(headers, isKey)) : payload;
      const value = decode(input, 0);
      // Some producers pad the value with zeros. Any other trailing bytes mean that it was written with
      // another schema.
      if (input.left > 0 && input.rest().some((byte) => byte !== 0))
        throw new RangeError(`${input.left} bytes follow the value, so it was written with another schema`);
      return { value, type };
    },
    encoder() {
      const encode = isBytes ? withoutLength(encoderOf(avro)) : encoderOf(avro);
      const output = new Output();
      return {
        type,
        indexes: new Uint8Array(0),
        headers: (isKey) => (isBytes ? [rawMarker(isKey)] : []),
        encode: (value, options) => output.upTo(encode(conform(value, type, options), output, 0)).slice(),
      };
    },
  };
}

/** Returns a decoder for consecutive values, as found in the blocks of an Avro container file. */
export function avroDecoder(schema: string): (input: Input) => Typed {
  const avro = parseAvro(schema, [], 'stored').type;
  const type = modelOf(avro);
  const decode = decoderOf(avro);
  return (input) => ({ value: decode(input, 0), type });
}
