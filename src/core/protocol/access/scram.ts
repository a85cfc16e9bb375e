/**
 * Message parsing and key derivation for SCRAM (RFC 5802, RFC 7677), which authenticates both sides without
 * sending the password. The client and server exchanges are in `security/`.
 */

import type { Digests, HashName } from '../../platform/ports.ts';

/** Kafka's ScramMechanism. */
export const SCRAM_MECHANISMS = {
  'SCRAM-SHA-256': { number: 1, hash: 'sha256' },
  'SCRAM-SHA-512': { number: 2, hash: 'sha512' },
} as const satisfies Readonly<Record<string, { readonly number: number; readonly hash: HashName }>>;

export type ScramMechanism = keyof typeof SCRAM_MECHANISMS;

/**
 * The PBKDF2 iteration range that Kafka allows. More iterations slow down both password guessing and
 * authentication.
 */
export const SCRAM_ITERATIONS = { min: 4096, max: 16_384 };

/**
 * The credential that a server stores. It can verify a client but is not enough to authenticate as that
 * client.
 */
export interface ScramCredential {
  readonly salt: Uint8Array;
  readonly iterations: number;
  readonly storedKey: Uint8Array;
  readonly serverKey: Uint8Array;
}

const utf8 = new TextEncoder();
const text = /* @__PURE__ */ new TextDecoder();

/** Derives StoredKey and ServerKey from a salted password. */
export function scramKeys(
  { hash, hmac }: Digests,
  name: HashName,
  saltedPassword: Uint8Array,
): Pick<ScramCredential, 'storedKey' | 'serverKey'> {
  return {
    storedKey: hash(name, hmac(name, saltedPassword, utf8.encode('Client Key'))),
    serverKey: hmac(name, saltedPassword, utf8.encode('Server Key')),
  };
}

/**
 * Marks a PLAIN or HTTP Basic password as a salted password in base64, which the consoles of earlier releases send.
 * It grants nothing new, because it is all that a SCRAM client needs. Nodes do not store it.
 */
export const SALTED_PASSWORD = '$salted$';

/** Derives the credential for a password. The salt must be unique. */
export function scramCredential(
  digests: Digests,
  name: HashName,
  password: string,
  salt: Uint8Array,
  iterations: number = SCRAM_ITERATIONS.min,
): ScramCredential & { readonly saltedPassword: Uint8Array } {
  const saltedPassword = digests.pbkdf2(name, utf8.encode(password), salt, iterations);
  return { salt, iterations, saltedPassword, ...scramKeys(digests, name, saltedPassword) };
}

export function xor(left: Uint8Array, right: Uint8Array): Uint8Array {
  return left.map((byte, index) => byte ^ (right[index] ?? 0));
}

/** Compares in constant time, to prevent timing attacks. */
export function isEqual(left: Uint8Array, right: Uint8Array): boolean {
  let difference = left.length ^ right.length;
  for (const [index, byte] of left.entries()) difference |= byte ^ (right[index] ?? 0);
  return difference === 0;
}

/**
 * The maximum number of attributes parsed from a SCRAM message. Valid messages have fewer, even with
 * extensions.
 */
const ATTRIBUTES_MAX = 64;

/** Parses a message such as `r=nonce,s=salt,i=4096`. Values may contain `=` but not commas. */
export function attributesOf(message: string): Readonly<Record<string, string>> {
  return Object.fromEntries(
    message.split(',', ATTRIBUTES_MAX).map((each) => [each.slice(0, 1), each.slice(2)]),
  );
}

export const escapedName = (name: string): string => name.replaceAll('=', '=3D').replaceAll(',', '=2C');
export const unescapedName = (name: string): string => name.replaceAll('=2C', ',').replaceAll('=3D', '=');

export const bytesOf = (message: string): Uint8Array => utf8.encode(message);
export const textOf = (message: Uint8Array): string => text.decode(message);

export const toBase64 = (bytes: Uint8Array): string =>
  btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(''));

/** @throws Error if the input is not valid base64 */
export const fromBase64 = (encoded: string): Uint8Array =>
  Uint8Array.from(atob(encoded), (letter) => letter.charCodeAt(0));
