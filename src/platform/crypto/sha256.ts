/** SHA-256 (FIPS 180-4) in plain JavaScript, for browsers: their own is not there on pages without https. */

import type { Digests } from '../ports.ts';

const BLOCK_BYTES = 64;
const HASH_BYTES = 32;

/** The first 32 bits of the fractional part of a root of each of the first primes. */
function rootsOfPrimes(count: number, power: number): Uint32Array {
  const roots = new Uint32Array(count);
  for (let number = 2, found = 0; found < count; number++) {
    let isPrime = true;
    for (let divisor = 2; divisor * divisor <= number && isPrime; divisor++) isPrime = number % divisor !== 0;
    if (isPrime) roots[found++] = (number ** power % 1) * 2 ** 32;
  }
  return roots;
}

const START = rootsOfPrimes(8, 1 / 2);
const K = rootsOfPrimes(64, 1 / 3);

const turned = (word: number, bits: number): number => (word >>> bits) | (word << (32 - bits));

/** Takes the block in the first 16 words of `w` into the state; the others are scratch space. */
function compress(state: Uint32Array, w: Uint32Array): void {
  for (let i = 16; i < 64; i++) {
    const x = w[i - 15] ?? 0;
    const y = w[i - 2] ?? 0;
    const s0 = turned(x, 7) ^ turned(x, 18) ^ (x >>> 3);
    const s1 = turned(y, 17) ^ turned(y, 19) ^ (y >>> 10);
    w[i] = (w[i - 16] ?? 0) + s0 + (w[i - 7] ?? 0) + s1;
  }
  let a = at(state, 0);
  let b = at(state, 1);
  let c = at(state, 2);
  let d = at(state, 3);
  let e = at(state, 4);
  let f = at(state, 5);
  let g = at(state, 6);
  let h = at(state, 7);
  for (let i = 0; i < 64; i++) {
    const s1 = turned(e, 6) ^ turned(e, 11) ^ turned(e, 25);
    const t1 = (h + s1 + ((e & f) ^ (~e & g)) + at(K, i) + at(w, i)) | 0;
    const s0 = turned(a, 2) ^ turned(a, 13) ^ turned(a, 22);
    const t2 = (s0 + ((a & b) ^ (a & c) ^ (b & c))) | 0;
    h = g;
    g = f;
    f = e;
    e = (d + t1) | 0;
    d = c;
    c = b;
    b = a;
    a = (t1 + t2) | 0;
  }
  state[0] = at(state, 0) + a;
  state[1] = at(state, 1) + b;
  state[2] = at(state, 2) + c;
  state[3] = at(state, 3) + d;
  state[4] = at(state, 4) + e;
  state[5] = at(state, 5) + f;
  state[6] = at(state, 6) + g;
  state[7] = at(state, 7) + h;
}

const at = (words: Uint32Array, index: number): number => (words[index] ?? 0) | 0;

/** Hashes `data` behind `start`, the state after one block that was taken in before it, if any. */
function sha256(data: Uint8Array, start?: Uint32Array): Uint8Array {
  const before = start ? BLOCK_BYTES : 0;
  const padded = new Uint8Array(Math.ceil((data.length + 9) / BLOCK_BYTES) * BLOCK_BYTES);
  padded.set(data);
  padded[data.length] = 0x80;
  const view = new DataView(padded.buffer);
  const bytes = before + data.length;
  view.setUint32(padded.length - 8, Math.floor(bytes / 2 ** 29));
  view.setUint32(padded.length - 4, bytes * 8);
  const state = Uint32Array.from(start ?? START);
  const w = new Uint32Array(64);
  for (let block = 0; block < padded.length; block += BLOCK_BYTES) {
    for (let i = 0; i < 16; i++) w[i] = view.getUint32(block + i * 4);
    compress(state, w);
  }
  return bytesOf(state);
}

function bytesOf(state: Uint32Array): Uint8Array {
  const hash = new DataView(new ArrayBuffer(HASH_BYTES));
  for (let i = 0; i < 8; i++) hash.setUint32(i * 4, state[i] ?? 0);
  return new Uint8Array(hash.buffer);
}

/** The states of HMAC (RFC 2104) after the two blocks that its key makes. */
function keyStates(key: Uint8Array): readonly [inner: Uint32Array, outer: Uint32Array] {
  const block = new Uint8Array(BLOCK_BYTES);
  block.set(key.length > BLOCK_BYTES ? sha256(key) : key);
  const stateOf = (pad: number) => {
    const padded = new DataView(block.map((byte) => byte ^ pad).buffer);
    const w = new Uint32Array(64);
    for (let i = 0; i < 16; i++) w[i] = padded.getUint32(i * 4);
    const state = Uint32Array.from(START);
    compress(state, w);
    return state;
  };
  return [stateOf(0x36), stateOf(0x5c)];
}

function hmac(key: Uint8Array, data: Uint8Array): Uint8Array {
  const [inner, outer] = keyStates(key);
  return sha256(sha256(data, inner), outer);
}

/**
 * The first block of PBKDF2 (RFC 8018), which is as long as the hash. It is thousands of HMACs of a hash, each two
 * blocks long, so they are made in place.
 */
function pbkdf2(password: Uint8Array, salt: Uint8Array, iterations: number): Uint8Array {
  const [inner, outer] = keyStates(password);
  const first = new DataView(hmac(password, Uint8Array.of(...salt, 0, 0, 0, 1)).buffer);
  const last = new Uint32Array(8).map((_, i) => first.getUint32(i * 4));
  const result = Uint32Array.from(last);
  const state = new Uint32Array(8);
  const w = new Uint32Array(64);
  for (let round = 1; round < iterations; round++) {
    for (const start of [inner, outer]) {
      w.set(last);
      // The padding of 32 bytes behind a block of 64.
      w.fill(0, 8, 16);
      w[8] = 0x8000_0000;
      w[15] = (BLOCK_BYTES + HASH_BYTES) * 8;
      state.set(start);
      compress(state, w);
      last.set(state);
    }
    for (let i = 0; i < 8; i++) result[i] = (result[i] ?? 0) ^ (last[i] ?? 0);
  }
  return bytesOf(result);
}

export const javascriptDigests: Digests = {
  hash: (_, data) => sha256(data),
  hmac: (_, key, data) => hmac(key, data),
  pbkdf2: (_, password, salt, iterations) => pbkdf2(password, salt, iterations),
};
