/**
 * The server side of the password-based SASL mechanisms (RFC 4422). No response reveals whether a user
 * exists.
 */

import type { Digests, HashName, Random } from '../platform/ports.ts';
import { registerTwin } from '../platform/process/twin-classes.ts';
import {
  attributesOf,
  bytesOf,
  fromBase64,
  isEqual,
  SALTED_PASSWORD,
  type ScramCredential,
  scramKeys,
  textOf,
  toBase64,
  unescapedName,
  xor,
} from '../protocol/access/scram.ts';
import { KafkaError } from '../protocol/errors/errors.ts';
import type { Principal } from './principal.ts';

/**
 * Returns a user's stored credentials, which share one salt and iteration count. For an unknown user, it
 * returns a fake credential that no password matches.
 */
export type FindCredentials = (user: string) => readonly [ScramCredential, ...ScramCredential[]];
/** Like `FindCredentials`, but returns the credentials for several hash functions. */
type FindHashedCredentials = (user: string) => readonly (ScramCredential & { readonly hash: HashName })[];

export type Pbkdf2 = (...args: Parameters<Digests['pbkdf2']>) => Uint8Array | Promise<Uint8Array>;

export interface Crypto {
  readonly digests: Digests;
  readonly random: Random;
}

/**
 * One SASL exchange. The generator receives the client's messages, yields the server's challenges, and
 * returns the user with the final response.
 * @throws KafkaError SASL_AUTHENTICATION_FAILED
 */
export type Exchange = Generator<Uint8Array, Authenticated, Uint8Array>;
/** An `Exchange` with asynchronous steps. */
export type AsyncExchange = AsyncGenerator<Uint8Array, Authenticated, Uint8Array>;

export interface Authenticated {
  readonly user: string;
  readonly response: Uint8Array;
  /** The wall-clock time at which the credential expires, if it does. */
  readonly untilMs?: number;
  /** Set if the caller is not simply the user of that name. */
  readonly principal?: Principal;
  /** The stored key of the password that matched. */
  readonly storedKey?: Uint8Array;
}

const NONCE_BYTES = 18;

/** Authentication failed. `user` is unverified client input, for logging only. */
export class AuthenticationError extends KafkaError {
  readonly user: string;

  constructor(user: string, message = 'invalid username or password') {
    super('SASL_AUTHENTICATION_FAILED', message);
    this.user = user;
  }
}
registerTwin('AuthenticationError', AuthenticationError);

/** SCRAM (RFC 5802), without channel binding. */
export function* scramExchange(hash: HashName, find: FindCredentials, { digests, random }: Crypto): Exchange {
  const first = textOf(yield new Uint8Array(0));
  const [, authorized = '', clientFirst = ''] = /^[ny],(a=[^,]*)?,(.*)$/s.exec(first) ?? [];
  const { n, r: clientNonce = '' } = attributesOf(clientFirst);
  const user = unescapedName(n ?? '');
  if (n === undefined || clientNonce === '')
    throw new AuthenticationError(user, 'malformed SCRAM client-first message');
  checkAuthorizationId(user, unescapedName(authorized.slice(2)));
  const credentials = find(user);
  const [{ salt, iterations }] = credentials;
  const nonce = clientNonce + toBase64(random.bytes(NONCE_BYTES));
  const serverFirst = `r=${nonce},s=${toBase64(salt)},i=${iterations}`;

  const last = textOf(yield bytesOf(serverFirst));
  const { c = '', r, p = '' } = attributesOf(last);
  const header = first.slice(0, first.length - clientFirst.length);
  // librdkafka before 2.6.1 prepends its own nonce a second time, and Kafka accepts that.
  if (!r?.endsWith(nonce) || c !== toBase64(bytesOf(header))) throw new AuthenticationError(user);
  const signed = bytesOf(`${clientFirst},${serverFirst},${last.slice(0, last.lastIndexOf(',p='))}`);
  const proof = proofIn(p, user);
  const verified = credentials.find(({ storedKey }) => {
    const clientKey = xor(digests.hmac(hash, storedKey, signed), proof);
    return isEqual(digests.hash(hash, clientKey), storedKey);
  });
  if (!verified) throw new AuthenticationError(user);
  return {
    user,
    storedKey: verified.storedKey,
    response: bytesOf(`v=${toBase64(digests.hmac(hash, verified.serverKey, signed))}`),
  };
}

function proofIn(encoded: string, user: string): Uint8Array {
  try {
    return fromBase64(encoded);
  } catch {
    throw new AuthenticationError(user);
  }
}

/**
 * PLAIN (RFC 4616): the client sends the password itself, which may match any of the user's SCRAM
 * credentials.
 */
export async function* plainExchange(
  find: FindHashedCredentials,
  digests: Digests,
  pbkdf2: Pbkdf2,
): AsyncExchange {
  const [authorized = '', user = '', password = '', rest] = textOf(yield new Uint8Array(0)).split('\0', 4);
  if (rest !== undefined || password === '') throw new AuthenticationError(user);
  checkAuthorizationId(user, authorized);
  const salted = saltedPasswordIn(password);
  const credentials = find(user);
  // Two passwords in rotation share a salt. Hashing twice would reveal by its duration that the user exists.
  for (const { hash, salt, iterations } of new Map(credentials.map((each) => [each.hash, each])).values()) {
    const match = (given: Uint8Array) => {
      const { storedKey } = scramKeys(digests, hash, given);
      return credentials.find((each) => each.hash === hash && isEqual(each.storedKey, storedKey));
    };
    const found = (salted && match(salted)) ?? match(await pbkdf2(hash, bytesOf(password), salt, iterations));
    if (found) return { user, storedKey: found.storedKey, response: new Uint8Array(0) };
  }
  throw new AuthenticationError(user);
}

/** Returns the salted password of SCRAM-SHA-256 that a text may be. It may also be a password of that form. */
function saltedPasswordIn(text: string): Uint8Array | undefined {
  const encoded = text.slice(SALTED_PASSWORD.length);
  return text.startsWith(SALTED_PASSWORD) && /^[A-Za-z\d+/]{43}=$/.test(encoded)
    ? fromBase64(encoded)
    : undefined;
}

export function checkAuthorizationId(user: string, authorized: string): void {
  if (authorized !== '' && authorized !== user)
    throw new AuthenticationError(user, 'the authorization id must be empty or equal to the username');
}
