/** Verifies tokens with keys from the node's config, for applications that have no JWKS endpoint. */

import { createPublicKey, type KeyObject, webcrypto } from 'node:crypto';
import type { JWTVerifyGetKey } from 'jose';

/** Returns the public keys in PEM text, or undefined if there are none or one is invalid or private. */
export function publicKeysIn(pem: string): KeyObject[] | undefined {
  if (pem.includes('PRIVATE KEY')) return undefined;
  // In an environment variable, line breaks are often written as \n.
  const blocks = pem.replaceAll('\\n', '\n').match(/-----BEGIN [^-]+-----[^-]+-----END [^-]+-----/g);
  try {
    return blocks?.map((block) => createPublicKey(block));
  } catch {
    return undefined;
  }
}

/**
 * Returns a resolver for the configured keys, if there are any. jose rejects an algorithm that does not fit the
 * key's type, so a public key is never used as an HMAC secret (RFC 8725 section 2.1).
 */
export function configuredKeys(
  publicKey: string | undefined,
  secret: string | undefined,
  acceptedSecrets: readonly string[] = [],
): JWTVerifyGetKey | undefined {
  const [first, ...others]: JWTVerifyGetKey[] =
    secret === undefined
      ? (publicKeysIn(publicKey ?? '') ?? []).map((key) => () => key)
      : [secret, ...acceptedSecrets].map((each) => secretKeys(new TextEncoder().encode(each)));
  if (!first || others.length === 0) return first;
  return async (header, token) => {
    const { flattenedVerify } = await import('../../security/jose.ts');
    // These keys have no ids, so the signature itself selects the key.
    for (const other of others) {
      const key = await other(header, token);
      if (await flattenedVerify(token, key).catch(() => false)) return key;
    }
    return first(header, token);
  };
}

/** jose would import the bytes of a secret again for each token, which costs as much as verifying it. */
function secretKeys(secret: Uint8Array<ArrayBuffer>): JWTVerifyGetKey {
  const keys = new Map<string, Promise<webcrypto.CryptoKey>>();
  return ({ alg }) => {
    if (!/^HS(256|384|512)$/.test(alg)) return secret;
    const algorithm = { name: 'HMAC', hash: `SHA-${alg.slice(2)}` };
    const key = keys.get(alg) ?? webcrypto.subtle.importKey('raw', secret, algorithm, false, ['verify']);
    keys.set(alg, key);
    return key;
  };
}
