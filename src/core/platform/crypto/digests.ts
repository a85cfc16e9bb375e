/** Hash functions from `node:crypto`. Browsers use `sha256.ts` instead. */
import { createHash, createHmac, hash as hashOnce, pbkdf2, pbkdf2Sync } from 'node:crypto';
import { promisify } from 'node:util';
import type { Digests, Platform } from '../ports.ts';

const HASH_BYTES = { sha256: 32, sha512: 64 };

export const nodeDigests: Digests = {
  hash: (hash, data) => createHash(hash).update(data).digest(),
  hmac: (hash, key, data) => createHmac(hash, key).update(data).digest(),
  pbkdf2: (hash, password, salt, iterations) =>
    pbkdf2Sync(password, salt, iterations, HASH_BYTES[hash], hash),
};

let lastHash: Promise<unknown> = Promise.resolve();

/**
 * Runs PBKDF2 on libuv's thread pool. Disk I/O uses the same small pool, so passwords are hashed one at a
 * time to leave the other threads free.
 */
export const backgroundPbkdf2: NonNullable<Platform['pbkdf2']> = (hash, password, salt, iterations) => {
  const hashed = lastHash.then(() => promisify(pbkdf2)(password, salt, iterations, HASH_BYTES[hash], hash));
  lastHash = hashed.catch(() => {});
  return hashed;
};

/** Returns the MD5 of the concatenated parts. Use it as a fingerprint only, never for security. */
export function md5Of(parts: readonly (string | Uint8Array)[]): Uint8Array {
  const hash = createHash('md5');
  for (const part of parts) hash.update(part);
  return hash.digest();
}

/** For a short input, one call is several times faster than a `Hash` object. */
export const sha256Base64 = (content: Uint8Array | string): string => hashOnce('sha256', content, 'base64');
