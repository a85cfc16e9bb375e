/** Kafka's default mapping from keys to partitions, which clients and nodes share. */

const MURMUR2_SEED = 0x9747b28c;
const MURMUR2_FACTOR = 0x5bd1e995;

/** The partition of a key: Java's `toPositive(murmur2(key)) % partitions`. */
export function partitionOfKey(key: Uint8Array, partitionCount: number): number {
  return (murmur2(key) & 0x7fffffff) % partitionCount;
}

/**
 * MurmurHash2 (32 bit, seed 0x9747b28c) as a signed number, as the Java client hashes keys: equal keys share a
 * partition, whichever client writes them.
 */
export function murmur2(data: Uint8Array, start = 0, length = data.length): number {
  let h = MURMUR2_SEED ^ length;
  const rest = length & 3;
  const tail = start + length - rest;
  for (let i = start; i < tail; i += 4) {
    let k =
      (data[i] as number) |
      ((data[i + 1] as number) << 8) |
      ((data[i + 2] as number) << 16) |
      ((data[i + 3] as number) << 24);
    k = Math.imul(k, MURMUR2_FACTOR);
    k = Math.imul(k ^ (k >>> 24), MURMUR2_FACTOR);
    h = Math.imul(h, MURMUR2_FACTOR) ^ k;
  }
  if (rest === 3) h ^= (data[tail + 2] as number) << 16;
  if (rest >= 2) h ^= (data[tail + 1] as number) << 8;
  if (rest >= 1) h = Math.imul(h ^ (data[tail] as number), MURMUR2_FACTOR);
  h = Math.imul(h ^ (h >>> 13), MURMUR2_FACTOR);
  return h ^ (h >>> 15);
}
