/**
 * The newest value of each key of a topic. Producers with different partitioners put one key into several partitions,
 * which arrive in any order, so the last record that arrives is not always the newest.
 */

import { newestOf, type RecordPlace } from '../../core/protocol/keys/newest-record.ts';

/** The deleted keys that a table remembers once it has caught up, in case an older record is still on its way. */
export const DELETED_KEYS_MAX = 10_000;

/** The last record of a key in one partition. The value of a tombstone is undefined. */
interface Version<V> extends RecordPlace {
  readonly value: V | undefined;
}

export class TableRows<V> {
  readonly values = new Map<string, V>();
  readonly #versions = new Map<string, readonly Version<V>[]>();
  /** The keys whose newest record is a tombstone, in the order of their deletion. */
  readonly #deleted = new Set<string>();
  /** For each partition, an offset below which there is no version. */
  readonly #starts: number[] = [];

  /** Adds the next record of its partition, and returns the key's value after it. */
  apply(key: string, version: Version<V>): V | undefined {
    const others = this.#versions.get(key)?.filter(({ partition }) => partition !== version.partition) ?? [];
    this.#starts[version.partition] ??= version.offset;
    return this.#set(key, [...others, version]);
  }

  /** Removes the records before the start of a partition's log, and reports each key that had one. */
  expire(
    partition: number,
    startOffset: number,
    onChange: (key: string, value: V | undefined, previous: V | undefined) => void,
  ): void {
    if (startOffset <= (this.#starts[partition] ?? startOffset)) return;
    this.#starts[partition] = startOffset;
    for (const [key, versions] of this.#versions) {
      const kept = versions.filter((each) => each.partition !== partition || each.offset >= startOffset);
      const previous = this.values.get(key);
      if (kept.length < versions.length) onChange(key, this.#set(key, kept), previous);
    }
  }

  /** Forgets the oldest deletions. Call it only while no partition is known to be behind. */
  trim(): void {
    for (const key of this.#deleted) {
      if (this.#deleted.size <= DELETED_KEYS_MAX) return;
      this.#deleted.delete(key);
      this.#versions.delete(key);
    }
  }

  #set(key: string, versions: readonly Version<V>[]): V | undefined {
    const value = (versions.length > 1 ? newestOf(versions) : versions[0])?.value;
    this.#versions.set(key, versions);
    this.#deleted.delete(key);
    if (value === undefined) {
      this.values.delete(key);
      this.#deleted.add(key);
    } else this.values.set(key, value);
    return value;
  }
}
