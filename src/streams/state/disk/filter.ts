/** A Bloom filter over the keys of lines, with double hashing (Kirsch and Mitzenmacher, 2006). */

/** About one absent key in 300 passes. */
const BITS_PER_KEY = 12;
const PROBES = 7;

/** FNV-1a of the key of a line, with the finalizer of MurmurHash3. */
export function hashOfKey(line: string): number {
  let hash = 0x811c9dc5 | 0;
  for (let i = 0, unit = line.charCodeAt(0); unit > 0; unit = line.charCodeAt(++i))
    hash = Math.imul(hash ^ unit, 0x01000193);
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35);
  return hash ^ (hash >>> 16);
}

const bitOf = (filter: Uint8Array, hash: number, probe: number): number =>
  ((hash + Math.imul(probe, (hash >>> 17) | (hash << 15))) >>> 1) % (filter.length << 3);

export function filterOf(hashes: readonly number[]): Uint8Array {
  const filter = new Uint8Array(Math.ceil((hashes.length * BITS_PER_KEY) / 8) | 1);
  for (const hash of hashes)
    for (let probe = 0; probe < PROBES; probe++) {
      const bit = bitOf(filter, hash, probe);
      filter[bit >> 3] |= 1 << (bit & 7);
    }
  return filter;
}

export function mayContain(filter: Uint8Array, hash: number): boolean {
  for (let probe = 0; probe < PROBES; probe++) {
    const bit = bitOf(filter, hash, probe);
    if ((filter[bit >> 3] & (1 << (bit & 7))) === 0) return false;
  }
  return true;
}
