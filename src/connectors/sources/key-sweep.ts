/** Finds the keys that have no record beyond given offsets, while the source goes on writing to their topic. */

import type { Odradek } from '../../client/node.ts';
import { asError } from '../../core/platform/as-error.ts';
import { liveKeys } from './topic-keys.ts';

const BATCH_KEYS = 10_000;
/** With more written keys to remember, the stream waits for the sweep. */
const WRITTEN_KEYS_MAX = 500_000;

export interface StaleKey {
  readonly partition: number;
  readonly key: Uint8Array;
}

export class KeySweep {
  readonly #keys: AsyncGenerator<StaleKey>;
  /** The keys that were written since the start, which the sweep may not have seen. */
  readonly #written = new Set<string>();
  #found: StaleKey[] = [];
  #searching: Promise<void> | undefined;
  #isSearched = false;
  #isCancelled = false;
  #failure: Error | undefined;

  /** The topic's records must be committed. */
  constructor(client: Odradek, topic: string, below: readonly number[], signal: AbortSignal) {
    this.#keys = liveKeys(client, topic, below, async () => {
      if (this.#isCancelled || signal.aborted) throw new Error('the sweep was cancelled');
    });
    this.#search();
  }

  get isDone(): boolean {
    return this.#isSearched && this.#found.length === 0;
  }

  get isOverdue(): boolean {
    return this.#written.size > WRITTEN_KEYS_MAX;
  }

  /** True if the sweep must be given up. Within one database transaction, the stream cannot wait for it. */
  get isFull(): boolean {
    return this.#written.size > 2 * WRITTEN_KEYS_MAX;
  }

  onWrite(key: string): void {
    this.#written.add(key);
  }

  /** Returns the keys that are ready for their tombstones. The caller must write them before any other record. */
  async take(): Promise<StaleKey[]> {
    if (this.isOverdue) await this.#searching;
    if (this.#failure) throw this.#failure;
    if (this.#searching) return [];
    const found = this.#found.filter(({ key }) => !this.#written.has(Buffer.from(key).toString()));
    this.#found = [];
    if (!this.#isSearched) this.#search();
    return found;
  }

  cancel(): void {
    this.#isCancelled = true;
  }

  #search(): void {
    const search = async (): Promise<void> => {
      while (this.#found.length < BATCH_KEYS && !this.#isSearched) {
        const next = await this.#keys.next();
        if (next.done) this.#isSearched = true;
        else this.#found.push(next.value);
      }
    };
    this.#searching = search()
      .catch((error: unknown) => {
        this.#failure = asError(error);
      })
      .finally(() => {
        this.#searching = undefined;
      });
  }
}
