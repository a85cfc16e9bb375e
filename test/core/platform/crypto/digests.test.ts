import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { nodeDigests } from '../../../../src/core/platform/crypto/digests.ts';
import { javascriptDigests } from '../../../../src/core/platform/crypto/sha256.ts';

const hex = (bytes: Uint8Array) => Buffer.from(bytes).toString('hex');
const bytes = (maxLength: number) => fc.uint8Array({ maxLength });

test('the JavaScript digests match node:crypto', async () => {
  await fc.assert(
    fc.property(
      bytes(300),
      bytes(100),
      bytes(70),
      fc.integer({ min: 1, max: 5 }),
      (data, key, salt, count) => {
        const of = ({ hash, hmac, pbkdf2 }: typeof nodeDigests) =>
          [hash('sha256', data), hmac('sha256', key, data), pbkdf2('sha256', key, salt, count)].map(hex);
        expect(of(javascriptDigests)).toEqual(of(nodeDigests));
      },
    ),
  );
});
