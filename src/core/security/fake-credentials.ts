/**
 * SCRAM reveals a user's salt and iteration count before the client has authenticated. To prevent user
 * enumeration, an unknown user gets a stable fake credential that looks like the real ones.
 */

import type { MetadataImage } from '../cluster/metadata/image.ts';
import type { Digests } from '../platform/ports.ts';
import {
  bytesOf,
  SCRAM_ITERATIONS,
  SCRAM_MECHANISMS,
  type ScramCredential,
  type ScramMechanism,
  textOf,
} from '../protocol/access/scram.ts';

/** The properties of a credential that a caller can observe, apart from the random value of its salt. */
interface Shape {
  /**
   * The salt's format: its length in random bytes, or `base36` for the text that Kafka's Java tools generate
   * (a 130-bit number in base 36).
   */
  readonly salt: number | 'base36';
  readonly iterations: number;
}

interface CountedShape extends Shape {
  readonly users: number;
}

/** The salt length and iteration count of the credentials that `odradek users set` creates. */
const DEFAULT_SHAPE: Shape = { salt: 16, iterations: SCRAM_ITERATIONS.min };
/**
 * Fake credentials imitate at most this many of the most common shapes (salt format and iteration count),
 * because each shape costs one hash per authentication.
 */
const SHAPES_MAX = 16;
const BLOCK_BYTES = 64;

export class FakeCredentials {
  readonly #digests: Digests;
  readonly #ownKey: Uint8Array;
  #credentials: MetadataImage['scramCredentials'] | undefined;
  readonly #shapes = new Map<ScramMechanism, readonly CountedShape[]>();

  /** `ownKey` is a random key from which fake credentials are derived until the first broker has registered. */
  constructor(digests: Digests, ownKey: Uint8Array) {
    this.#digests = digests;
    this.#ownKey = ownKey;
  }

  /** Returns a credential that no password matches. */
  of(image: MetadataImage, user: string, mechanism: ScramMechanism): ScramCredential {
    const { hmac } = this.#digests;
    const seed = hmac('sha256', this.#keyIn(image), bytesOf(`${mechanism} ${user}`));
    const derive = (purpose: string) => hmac('sha512', seed, bytesOf(purpose));
    const shape = chosen(this.#shapesIn(image, mechanism), derive);
    // An empty key never equals a hash, so every client proof fails.
    const noKey = new Uint8Array(0);
    return { salt: saltOf(shape, derive), iterations: shape.iterations, storedKey: noKey, serverKey: noKey };
  }

  /**
   * Returns the key from which fakes are derived: the first broker's directory id. It is random, identical on
   * every node and stable across restarts, and reading it requires the same permission as listing users. A
   * key derived from a password or the cluster secret would allow offline guessing.
   */
  #keyIn({ brokers }: MetadataImage): Uint8Array {
    const first = brokers.get(Math.min(...Array.from(brokers.values(), ({ id }) => id)));
    return first ? bytesOf(first.directoryId) : this.#ownKey;
  }

  #shapesIn({ scramCredentials }: MetadataImage, mechanism: ScramMechanism): readonly CountedShape[] {
    if (scramCredentials !== this.#credentials) this.#shapes.clear();
    this.#credentials = scramCredentials;
    const known = this.#shapes.get(mechanism);
    if (known) return known;
    const counted = new Map<string, CountedShape>();
    for (const { mechanism: number, salt, iterations } of scramCredentials.values()) {
      if (number !== SCRAM_MECHANISMS[mechanism].number) continue;
      const shape: Shape = {
        salt: /^[0-9a-z]{20,26}$/.test(textOf(salt)) ? 'base36' : salt.length,
        iterations,
      };
      const users = (counted.get(nameOf(shape))?.users ?? 0) + 1;
      counted.set(nameOf(shape), { ...shape, users });
    }
    const shapes = [...counted.values()]
      .sort((left, right) => right.users - left.users || (nameOf(left) < nameOf(right) ? -1 : 1))
      .slice(0, SHAPES_MAX);
    this.#shapes.set(mechanism, shapes);
    return shapes;
  }
}

/** Derives pseudorandom bytes that are deterministic for a given purpose and user. */
type Derive = (purpose: string) => Uint8Array;

const numberOf = (bytes: Uint8Array, bits: number): bigint =>
  BigInt.asUintN(
    bits,
    bytes.reduce((value, byte) => (value << 8n) | BigInt(byte), 0n),
  );

const nameOf = ({ salt, iterations }: Shape): string => `${salt} ${iterations}`;

/**
 * Chooses the salt format and iteration count of a fake credential, with the same distribution as among real
 * users. It uses weighted rendezvous hashing, so adding or removing a user changes the choice for few
 * usernames.
 */
function chosen(shapes: readonly CountedShape[], derive: Derive): Shape {
  let best = { shape: DEFAULT_SHAPE, score: Number.POSITIVE_INFINITY };
  for (const shape of shapes) {
    const uniform = (Number(numberOf(derive(nameOf(shape)), 32)) + 1) / 2 ** 32;
    const score = -Math.log(uniform) / shape.users;
    if (score < best.score) best = { shape, score };
  }
  return best.shape;
}

function saltOf({ salt }: Shape, derive: Derive): Uint8Array {
  if (salt === 'base36') return bytesOf(numberOf(derive('salt'), 130).toString(36));
  const blocks = Array.from({ length: Math.ceil(salt / BLOCK_BYTES) }, (_, index) => derive(`salt ${index}`));
  return Uint8Array.from(blocks.flatMap((block) => [...block]).slice(0, salt));
}
