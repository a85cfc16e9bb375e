import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { nodeDigests } from '../../../src/core/platform/crypto/digests.ts';
import {
  END_USER_IDS_START,
  endUserProducerId,
  OWNED_IDS_START,
} from '../../../src/core/protocol/records/producer-id-ranges.ts';
import {
  ownedProducerId,
  ownsProducerId,
  storedProducerId,
} from '../../../src/core/security/producer-ids.ts';

test('an owned id is a safe integer in its range, for any serial number', async () => {
  await fc.assert(
    fc.property(fc.string(), fc.maxSafeNat(), (name, serial) => {
      const id = ownedProducerId(nodeDigests, name, serial);
      expect(Number.isSafeInteger(id) && id >= OWNED_IDS_START && id < END_USER_IDS_START).toBe(true);
      expect(ownsProducerId(nodeDigests, name, id)).toBe(true);
      expect(ownsProducerId(nodeDigests, name, id + 2 ** 51)).toBe(false);
    }),
    { examples: [['', 2 ** 32 - 1]] },
  );
});

test('the ids of end users end at the largest safe integer', () => {
  expect(
    [0, 255].map((byte) => new Uint8Array(8).fill(byte)).map((bytes) => endUserProducerId(bytes, bytes)),
  ).toEqual([END_USER_IDS_START, Number.MAX_SAFE_INTEGER]);
});

test('a stored id depends on the secret, the principal and the id', () => {
  const inputs = [
    ['s', 'a', 1],
    ['t', 'a', 1],
    ['s', 'b', 1],
    ['s', 'a', 2],
  ] as const;
  expect(
    new Set(inputs.map(([secret, name, id]) => storedProducerId(nodeDigests, secret, name, id))).size,
  ).toBe(4);
});
