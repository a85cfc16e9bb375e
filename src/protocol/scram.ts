/**
 * SCRAM (RFC 5802, RFC 7677): both sides prove that they know a password, and neither sends it. This is what the
 * messages look like and what is computed; `security/` has the two sides.
 */

import type { Digests, HashName } from '../platform/ports.ts';

/** Kafka's ScramMechanism. */
export const SCRAM_MECHANISMS = {
  'SCRAM-SHA-256': { number: 1, hash: 'sha256' },
  'SCRAM-SHA-512': { number: 2, hash: 'sha512' },
} as const satisfies Readonly<Record<string, { readonly number: number; readonly hash: HashName }>>;

export type ScramMechanism = keyof typeof SCRAM_MECHANISMS;

/** The range in which Kafka's tools may choose. More cost an attacker time, and every login as well. */
export const SCRAM_ITERATIONS = { min: 4096, max: 16_384 };

/** The part of a password that a server keeps. It can check a login with that, but not log in. */
export interface ScramCredential {
  readonly salt: Uint8Array;
  readonly iterations: number;
  readonly storedKey: Uint8Array;
  readonly serverKey: Uint8Array;
}

const utf8 = new TextEncoder();
const text = new TextDecoder();

/** Returns the part of a salted password that a server is to keep. */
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

/** The credential of a password, with a salt for it alone. */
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

/** Compares in a time that tells nothing of the bytes. */
export function isEqual(left: Uint8Array, right: Uint8Array): boolean {
  let difference = left.length ^ right.length;
  for (const [index, byte] of left.entries()) difference |= byte ^ (right[index] ?? 0);
  return difference === 0;
}

/** More than any message has, extensions included. */
const ATTRIBUTES_MAX = 64;

/** The attributes of a message, such as `r=nonce,s=salt,i=4096`. A value may have any `=`, but no comma. */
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

/** @throws Error if this is no base64 */
export const fromBase64 = (encoded: string): Uint8Array =>
  Uint8Array.from(atob(encoded), (letter) => letter.charCodeAt(0));
