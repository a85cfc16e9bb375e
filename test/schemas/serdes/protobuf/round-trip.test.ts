import { fromBinary } from '@bufbuild/protobuf';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { encodeMessage } from '../../../../src/schemas/serdes/protobuf/encoder.ts';
import { SchemaFile } from '../../../../src/schemas/serdes/protobuf/file.ts';
import { ObjectReader } from '../../../../src/schemas/serdes/protobuf/objects.ts';
import { randomProtobuf } from './random-protobuf.ts';
import { converter, served } from './support.ts';

const hexOf = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex');

test('random messages keep their bytes through JSON text, and through the objects of the serializer', async () => {
  await fc.assert(
    fc.property(randomProtobuf, ({ source, payloads }) => {
      const schema = served(source);
      const { encode, print } = converter(schema);
      const file = new SchemaFile(schema);
      const layout = file.message(undefined);
      for (const payload of payloads) {
        const json = print(hexOf(payload));
        expect(encode(json), json).toBe(hexOf(payload));
        const value = new ObjectReader(true).message(layout, fromBinary(layout.desc, payload));
        expect(hexOf(encodeMessage(file.layouts, layout, value, {})), json).toBe(hexOf(payload));
      }
    }),
    { numRuns: 80 },
  );
});
