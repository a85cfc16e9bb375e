/** The input of a lookup in one partition: what to find, and how much work it may do. */

import { latin1Reader, pooledBytes } from '../../../platform/node-bytes.ts';
import { PrefixTree } from '../../../platform/text/prefix-tree.ts';
import { EXACT_KEY_BYTES_MAX, hashOf, indexKeyOf } from './block.ts';
import { partitionHashOf } from './residue.ts';

export interface KeyQuery {
  /** Undefined if every record matches. */
  readonly filter: KeySelection | undefined;
  readonly isBackward: boolean;
  /** See `LookupKeys`. */
  readonly newestOnly: boolean;
  readonly isReadCommitted: boolean;
  readonly skipsOpenTransactions: boolean;
  readonly maxRecords: number;
}

/**
 * Shared by the partitions of one request, which may spend it while a lookup waits. A lookup ends its page when
 * either amount is used up.
 */
export interface LookupBudget {
  responseBytes: number;
  /** The bytes that may still be read and decompressed. */
  workBytes: number;
  /** The most bytes of records that are indexed on the way instead of being scanned, and how many have been. */
  readonly catchUpBytesMax: number;
  catchUpBytes: number;
  /**
   * Charges bytes of a scan to the node's rate limit, and waits for it.
   * @throws KafkaError if the wait would be too long
   */
  paceScan(bytes: number): Promise<void> | undefined;
  /** Corrects an earlier charge, without waiting. */
  chargeScan(bytes: number): void;
}

/** A record that a lookup found. */
export interface Match {
  readonly offset: number;
  readonly timestamp: number;
  /** The record's encoded key, value and headers. */
  readonly fields: Uint8Array;
}

/** Returns a string with one character per byte, so that binary keys are compared exactly. */
export const textOf = (key: Uint8Array): string => latin1Reader(key)(0, key.length);

function bytesOf(text: string): Uint8Array {
  const bytes = pooledBytes(text.length);
  for (let i = 0; i < text.length; i++) bytes[i] = text.charCodeAt(i);
  return bytes;
}

export interface IndexKey {
  readonly text: string;
  readonly bytes: Uint8Array;
  readonly hash: number;
  readonly partitionHash: number;
}

/** Exact keys and key prefixes as `textOf` returns them, without those that a prefix already covers. */
export class KeySelection {
  readonly keys: ReadonlySet<string>;
  readonly prefixes: ReadonlySet<string>;
  readonly #byPrefix = new PrefixTree<true>();
  #indexKeys: readonly IndexKey[] | undefined;
  #indexPrefixes: readonly Uint8Array[] | undefined;

  constructor({
    keys,
    prefixes,
  }: { readonly keys: readonly string[]; readonly prefixes: readonly string[] }) {
    const shortest = new Set<string>();
    this.prefixes = shortest;
    for (const prefix of prefixes.toSorted((a, b) => a.length - b.length)) {
      if (this.#byPrefix.hasPrefixOf(prefix)) continue;
      shortest.add(prefix);
      this.#byPrefix.update(prefix, () => true);
    }
    this.keys = new Set(shortest.size === 0 ? keys : keys.filter((key) => !this.#byPrefix.hasPrefixOf(key)));
  }

  /** The exact keys in the order of the index, so that neighbors share the read of a leaf. */
  get indexKeys(): readonly IndexKey[] {
    this.#indexKeys ??= [...this.keys].sort().map((text) => {
      const bytes = indexKeyOf(bytesOf(text));
      return {
        text,
        bytes,
        hash: hashOf(bytes, 0, bytes.length),
        partitionHash: partitionHashOf(bytes, 0, bytes.length),
      };
    });
    return this.#indexKeys;
  }

  get indexPrefixes(): readonly Uint8Array[] {
    this.#indexPrefixes ??= [
      ...new Set(Array.from(this.prefixes, (text) => text.slice(0, EXACT_KEY_BYTES_MAX))),
    ]
      .sort()
      .map(bytesOf);
    return this.#indexPrefixes;
  }

  has(key: string): boolean {
    return this.keys.has(key) || this.#byPrefix.hasPrefixOf(key);
  }
}
