import type { Digests, Random } from '../platform/ports.ts';
import { ProtocolError } from '../protocol/protocol-error.ts';
import {
  attributesOf,
  bytesOf,
  escapedName,
  fromBase64,
  isEqual,
  SCRAM_ITERATIONS,
  scramCredential,
  textOf,
  toBase64,
  xor,
} from '../protocol/scram.ts';

export interface Login {
  readonly username: string;
  readonly password: string;
}

const HASH = 'sha256';
const NONCE_BYTES = 18;
/** Without channel binding. */
const GS2_HEADER = 'n,,';
/** More than any server asks for; a fake one could keep a client busy for long. */
const ITERATIONS_MAX = 10 * SCRAM_ITERATIONS.max;
/** Each node has its own salt for the cluster secret. */
const SALTS_KEPT = 64;

/** Logs in by SCRAM-SHA-256, as often as there are connections. */
export class ScramClient {
  readonly #login: Login;
  readonly #digests: Digests;
  readonly #random: Random;
  /** The last salted passwords, since making one takes milliseconds. */
  readonly #salted = new Map<string, ReturnType<typeof scramCredential>>();

  constructor(login: Login, digests: Digests, random: Random) {
    this.#login = login;
    this.#digests = digests;
    this.#random = random;
  }

  /**
   * The messages of one login. Each answer of the server is handed to `next`. It ends when the server has proved
   * that it knows the password, too. @throws ProtocolError if it does not, or says something else
   */
  *messages(): Generator<Uint8Array, void, Uint8Array> {
    const nonce = toBase64(this.#random.bytes(NONCE_BYTES));
    const clientFirst = `n=${escapedName(this.#login.username)},r=${nonce}`;
    const serverFirst = textOf(yield bytesOf(GS2_HEADER + clientFirst));
    const { r = '', s = '', i = '' } = attributesOf(serverFirst);
    if (!r.startsWith(nonce) || r === nonce)
      throw new ProtocolError('the login was answered with another nonce');
    const { saltedPassword, storedKey, serverKey } = this.#credentialFor(s, Number(i));
    const withoutProof = `c=${toBase64(bytesOf(GS2_HEADER))},r=${r}`;
    const signed = bytesOf(`${clientFirst},${serverFirst},${withoutProof}`);
    const { hmac } = this.#digests;
    const clientKey = hmac(HASH, saltedPassword, bytesOf('Client Key'));
    const proof = toBase64(xor(clientKey, hmac(HASH, storedKey, signed)));
    const { v = '' } = attributesOf(textOf(yield bytesOf(`${withoutProof},p=${proof}`)));
    if (!isEqual(fromBase64(v), hmac(HASH, serverKey, signed)))
      throw new ProtocolError('the server does not know the password, so it is another one');
  }

  #credentialFor(salt: string, iterations: number) {
    if (!(iterations >= 1 && iterations <= ITERATIONS_MAX))
      throw new ProtocolError(`the server asks for ${iterations} iterations`);
    const by = `${salt} ${iterations}`;
    const known = this.#salted.get(by);
    if (known) return known;
    if (this.#salted.size >= SALTS_KEPT) this.#salted.clear();
    const credential = scramCredential(
      this.#digests,
      HASH,
      this.#login.password,
      fromBase64(salt),
      iterations,
    );
    this.#salted.set(by, credential);
    return credential;
  }
}
