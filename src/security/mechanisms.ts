/**
 * The server's side of a login (SASL, RFC 4422): a client proves that it knows a password. Nobody learns from an
 * answer whether a user exists.
 */

import type { Digests, HashName, Random } from '../platform/ports.ts';
import { KafkaError } from '../protocol/errors.ts';
import {
  attributesOf,
  bytesOf,
  fromBase64,
  isEqual,
  type ScramCredential,
  scramKeys,
  textOf,
  toBase64,
  unescapedName,
  xor,
} from '../protocol/scram.ts';

/**
 * Finds what is kept of a user's passwords, which have the salt and the iterations in common. If there is no such
 * user, it returns a fake credential that nothing fits.
 */
export type FindCredentials = (user: string) => readonly [ScramCredential, ...ScramCredential[]];
/** The same for credentials of several hash functions. */
type FindHashedCredentials = (user: string) => readonly (ScramCredential & { readonly hash: HashName })[];

export type Pbkdf2 = (...args: Parameters<Digests['pbkdf2']>) => Uint8Array | Promise<Uint8Array>;

export interface Crypto {
  readonly digests: Digests;
  readonly random: Random;
}

/**
 * One login: it is sent the client's messages and yields the answers. It returns the user with the last answer.
 * @throws KafkaError SASL_AUTHENTICATION_FAILED
 */
export type Exchange = Generator<Uint8Array, Proved, Uint8Array>;
/** The same where a check takes a while. */
export type AsyncExchange = AsyncGenerator<Uint8Array, Proved, Uint8Array>;

export interface Proved {
  readonly user: string;
  readonly answer: Uint8Array;
  /** The time on the wall clock at which the proof ends; unset, it does not. */
  readonly untilMs?: number;
}

const NONCE_BYTES = 18;

/** The login failed. `user` is for the log: it may be anything that somebody typed. */
export class LoginError extends KafkaError {
  readonly user: string;

  constructor(user: string, message = 'the name or the password is wrong') {
    super('SASL_AUTHENTICATION_FAILED', message);
    this.user = user;
  }
}

/** SCRAM (RFC 5802), without channel binding. */
export function* scramExchange(hash: HashName, find: FindCredentials, { digests, random }: Crypto): Exchange {
  const first = textOf(yield new Uint8Array(0));
  const [, authorized = '', clientFirst = ''] = /^[ny],(a=[^,]*)?,(.*)$/s.exec(first) ?? [];
  const { n, r: clientNonce = '' } = attributesOf(clientFirst);
  const user = unescapedName(n ?? '');
  if (n === undefined || clientNonce === '') throw new LoginError(user, 'this is no first message of SCRAM');
  checkActsForItself(user, unescapedName(authorized.slice(2)));
  const credentials = find(user);
  const [{ salt, iterations }] = credentials;
  const nonce = clientNonce + toBase64(random.bytes(NONCE_BYTES));
  const serverFirst = `r=${nonce},s=${toBase64(salt)},i=${iterations}`;

  const last = textOf(yield bytesOf(serverFirst));
  const { c = '', r, p = '' } = attributesOf(last);
  const header = first.slice(0, first.length - clientFirst.length);
  // librdkafka before 2.6.1 puts its own nonce in front once more, and Kafka lets it.
  if (!r?.endsWith(nonce) || c !== toBase64(bytesOf(header))) throw new LoginError(user);
  const signed = bytesOf(`${clientFirst},${serverFirst},${last.slice(0, last.lastIndexOf(',p='))}`);
  const proof = proofIn(p, user);
  const proved = credentials.find(({ storedKey }) => {
    const clientKey = xor(digests.hmac(hash, storedKey, signed), proof);
    return isEqual(digests.hash(hash, clientKey), storedKey);
  });
  if (!proved) throw new LoginError(user);
  return { user, answer: bytesOf(`v=${toBase64(digests.hmac(hash, proved.serverKey, signed))}`) };
}

function proofIn(encoded: string, user: string): Uint8Array {
  try {
    return fromBase64(encoded);
  } catch {
    throw new LoginError(user);
  }
}

/** PLAIN (RFC 4616): the client sends the password itself. It may fit any of the user's credentials. */
export async function* plainExchange(
  find: FindHashedCredentials,
  digests: Digests,
  pbkdf2: Pbkdf2,
): AsyncExchange {
  const [authorized = '', user = '', password = '', rest] = textOf(yield new Uint8Array(0)).split('\0', 4);
  if (rest !== undefined || password === '') throw new LoginError(user);
  checkActsForItself(user, authorized);
  for (const { hash, salt, iterations, storedKey } of find(user)) {
    const given = scramKeys(digests, hash, await pbkdf2(hash, bytesOf(password), salt, iterations));
    if (isEqual(given.storedKey, storedKey)) return { user, answer: new Uint8Array(0) };
  }
  throw new LoginError(user);
}

export function checkActsForItself(user: string, authorized: string): void {
  if (authorized !== '' && authorized !== user)
    throw new LoginError(user, 'nobody acts for another user here');
}
