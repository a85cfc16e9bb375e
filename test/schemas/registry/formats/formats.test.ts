import { expect, test } from 'vitest';
import type { SchemaType } from '../../../../src/schemas/registry/formats/format.ts';
import { formatOf, loadFormat } from '../../../../src/schemas/registry/formats/index.ts';

test.each<SchemaType>(['AVRO', 'JSON', 'PROTOBUF'])(
  '%s is found by the name that clients send',
  async (type) => {
    await loadFormat(type);
    expect(formatOf(type).type).toBe(type);
  },
);
