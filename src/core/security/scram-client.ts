import type { Digests, Random } from '../platform/ports.ts';
import {
  attributesOf,
  bytesOf,
  escapedName,
  fromBase64,
  isEqual,
  SCRAM_ITERATIONS,
  scramKeys,
  textOf,
  toBase64,
  xor,
} from '../protocol/access/scram.ts';
import { ProtocolError } from '../protocol/errors/protocol-error.ts';

export interface Login {
  readonly username: string;
  readonly password: string;
}

const NONCE_BYTES = 18;
/** The GS2 header of a client that does not support channel binding. */
const GS2_HEADER = 'n,,';
/** Caps the iteration count, so that a malicious server cannot keep the client busy hashing. */
const ITERATIONS_MAX = 10 * SCRAM_ITERATIONS.max;
/**
 * The maximum number of cached salted passwords. One entry is needed per peer, because each node salts the
 * cluster secret differently.
 */
const SALTS_KEPT = 64;

/** The client side of SCRAM. One instance can authenticate many connections. */
export class ScramClient {
  readonly #login: Login;
  readonly #digests: Digests;
  readonly #random: Random;
  readonly #hash: 'sha256' | 'sha512';
  /** Caches salted passwords, because computing one takes milliseconds. */
  readonly #salted = new Map<string, Uint8Array>();

  constructor(login: Login, digests: Digests, random: Random, hash: 'sha256' | 'sha512' = 'sha256') {
    this.#hash = hash;
    this.#login = login;
    this.#digests = digests;
    this.#random = random;
  }

  /**
   * Yields the client's messages for one exchange. Pass each server response to `next`. The generator
   * finishes once the server's signature has been verified.
   * @throws ProtocolError if the signature or a response is invalid
   */
  *messages(): Generator<Uint8Array, void, Uint8Array> {
    const nonce = toBase64(this.#random.bytes(NONCE_BYTES));
    const clientFirst = `n=${escapedName(this.#login.username)},r=${nonce}`;
    const serverFirst = textOf(yield bytesOf(GS2_HEADER + clientFirst));
    const { r = '', s = '', i = '' } = attributesOf(serverFirst);
    if (!r.startsWith(nonce) || r === nonce)
      throw new ProtocolError('the server responded with an invalid SCRAM nonce');
    const saltedPassword = this.#saltedFor(s, Number(i));
    const { storedKey, serverKey } = scramKeys(this.#digests, this.#hash, saltedPassword);
    const withoutProof = `c=${toBase64(bytesOf(GS2_HEADER))},r=${r}`;
    const signed = bytesOf(`${clientFirst},${serverFirst},${withoutProof}`);
    const { hmac } = this.#digests;
    const clientKey = hmac(this.#hash, saltedPassword, bytesOf('Client Key'));
    const proof = toBase64(xor(clientKey, hmac(this.#hash, storedKey, signed)));
    const { v = '' } = attributesOf(textOf(yield bytesOf(`${withoutProof},p=${proof}`)));
    if (!isEqual(fromBase64(v), hmac(this.#hash, serverKey, signed)))
      throw new ProtocolError(
        'invalid SCRAM server signature: the server does not know the password and may be an impostor',
      );
  }

  #saltedFor(salt: string, iterations: number): Uint8Array {
    if (!(iterations >= 1 && iterations <= ITERATIONS_MAX))
      throw new ProtocolError(`the server requested an unsupported count of ${iterations} iterations`);
    const by = `${salt} ${iterations}`;
    const known = this.#salted.get(by);
    if (known) return known;
    if (this.#salted.size >= SALTS_KEPT) this.#salted.clear();
    const salted = this.#digests.pbkdf2(
      this.#hash,
      bytesOf(this.#login.password),
      fromBase64(salt),
      iterations,
    );
    this.#salted.set(by, salted);
    return salted;
  }
}
