import { expect, test } from 'vitest';
import { nodeDigests } from '../../../src/core/platform/crypto/digests.ts';
import { bytesOf, textOf, toBase64 } from '../../../src/core/protocol/access/scram.ts';
import { FakeCredentials } from '../../../src/core/security/fake-credentials.ts';
import { EMPTY_IMAGE } from '../../../src/node/metadata.ts';

const NAMES = Array.from({ length: 400 }, (_, index) => `nobody-${index}`);
const BY_JAVA = { salt: bytesOf('1k3v9x0q7m2c8b5n4z6w1a0s9d'), iterations: 8192 };
const BY_LIBRDKAFKA = { salt: new Uint8Array(64).fill(200), iterations: 4096 };

/** The fakes of `NAMES` in a cluster whose users have these credentials for SCRAM-SHA-256. */
function fakesBeside(
  real: readonly (typeof BY_JAVA)[],
  mechanism: 'SCRAM-SHA-256' | 'SCRAM-SHA-512' = 'SCRAM-SHA-256',
) {
  const key = new Uint8Array(32);
  const records = real.map(
    (shape, index) =>
      ({
        type: 'ScramCredential',
        user: `user-${index}`,
        mechanism: 1,
        storedKey: key,
        serverKey: key,
        ...shape,
      }) as const,
  );
  const image = EMPTY_IMAGE.apply(records, 1);
  const fakes = new FakeCredentials(nodeDigests, key);
  return NAMES.map((name) => fakes.of(image, name, mechanism));
}

const times = (count: number, shape: typeof BY_JAVA) => Array.from({ length: count }, () => shape);

test("fake salts imitate both usual lengths of the base-36 salts from Kafka's tools", () => {
  const fakes = fakesBeside([BY_JAVA]);
  for (const { salt, iterations } of fakes)
    expect([textOf(salt), iterations]).toEqual([expect.stringMatching(/^[0-9a-z]{22,26}$/), 8192]);
  expect(fakes.map(({ salt }) => salt.length)).toEqual(expect.arrayContaining([25, 26]));
  expect(new Set(fakes.map(({ salt }) => textOf(salt))).size).toBe(NAMES.length);
});

test('each kind of credential is as common among fakes as among users, and a new user changes few fakes', () => {
  const users = [...times(30, BY_JAVA), ...times(10, BY_LIBRDKAFKA)];
  const before = fakesBeside(users);
  expect(before.filter(({ salt }) => salt.length === 64).length / NAMES.length).toBeCloseTo(0.25, 1);
  const after = new Set(fakesBeside([...users, BY_LIBRDKAFKA]).map(({ salt }) => toBase64(salt)));
  expect(before.filter(({ salt }) => !after.has(toBase64(salt))).length).toBeLessThan(20);
});

test('a mechanism without users has fakes like those of our own client', () => {
  const [fake] = fakesBeside([BY_JAVA], 'SCRAM-SHA-512');
  expect([fake?.salt.length, fake?.iterations]).toEqual([16, 4096]);
});
