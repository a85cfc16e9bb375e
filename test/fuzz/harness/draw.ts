/** Seeded random choices, and the strings and JSON values that several fuzzers send. */

export class Draw {
  #state: number;

  constructor(seed: number) {
    this.#state = Math.imul(seed, 0x9e37_79b1);
  }

  /** Returns a number from 0 up to 1, using the Mulberry32 generator. */
  float(): number {
    this.#state = (this.#state + 0x6d2b_79f5) | 0;
    let bits = Math.imul(this.#state ^ (this.#state >>> 15), this.#state | 1);
    bits ^= bits + Math.imul(bits ^ (bits >>> 7), bits | 61);
    return ((bits ^ (bits >>> 14)) >>> 0) / 2 ** 32;
  }

  below(bound: number): number {
    return Math.floor(this.float() * bound);
  }

  pick<const T>(choices: readonly T[]): T {
    return choices[this.below(choices.length)] as T;
  }

  /** Picks one member of an object, with its name. */
  entry<T>(choices: Readonly<Record<string, T>>): [name: string, value: T] {
    return this.pick(Object.entries(choices));
  }
}

export const times = <T>(n: number, make: (i: number) => T): T[] =>
  Array.from({ length: Math.ceil(n) }, (_, i) => make(i));

export const LONG_STRINGS: Readonly<Record<string, (length: number) => string>> = {
  letters: (length) => 'o'.repeat(length),
  controls: (length) => '\u0001'.repeat(length),
  commas: (length) => 'a,'.repeat(length / 2),
  repetitions: (length) => 'a{1000}'.repeat(length / 7),
};
