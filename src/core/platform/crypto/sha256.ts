import { hmac } from '@noble/hashes/hmac.js';
import { pbkdf2 } from '@noble/hashes/pbkdf2.js';
import { sha256 } from '@noble/hashes/sha2.js';
import type { Digests } from '../ports.ts';

/**
 * Digests for browsers, where Web Crypto is unavailable on pages served over plain HTTP. Only SHA-256 is
 * supported, so the hash name is ignored.
 */
export const javascriptDigests: Digests = {
  hash: (_, data) => sha256(data),
  hmac: (_, key, data) => hmac(sha256, key, data),
  pbkdf2: (_, password, salt, iterations) =>
    pbkdf2(sha256, password, salt, { c: iterations, dkLen: sha256.outputLen }),
};
