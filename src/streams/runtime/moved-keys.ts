/**
 * Orders the records of a global table across partitions. Adding partitions to a topic moves keys, and compaction
 * keeps the old record of a moved key, so the order in which the partitions are read must not decide.
 */

import { murmur2 } from '../../core/protocol/keys/murmur2.ts';
import type { RawRecord } from '../topology/types.ts';

/** A loaded table is read almost in the order of writing, so only this many keys are remembered. */
const LOADED_KEYS_MAX = 20_000;

export class MovedKeys {
  /** For each key, the partition that has its row or tombstone, and the key's largest timestamp there. */
  readonly #owners = new Map<string, { readonly partition: number; readonly timestamp: number }>();

  /** False if another partition has a newer record. On a tie, the key's partition by the default partitioner wins. */
  accepts({ key, partition, timestamp }: RawRecord, partitions: number): boolean {
    if (key === null || partitions === 1) return true;
    const id = key.join();
    const owner = this.#owners.get(id);
    if (owner && timestamp < owner.timestamp) return owner.partition === partition;
    if (owner && timestamp === owner.timestamp && owner.partition !== partition) {
      const home = (murmur2(key) & 0x7fffffff) % partitions;
      if (owner.partition === home || (partition !== home && partition < owner.partition)) return false;
    }
    this.#owners.set(id, { partition, timestamp });
    return true;
  }

  /** Bounds the memory. Call it only while the table is not loading. */
  trim(): void {
    if (this.#owners.size > LOADED_KEYS_MAX) this.#owners.clear();
  }
}
