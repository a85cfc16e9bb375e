/**
 * The producer states of key-scoped writers. Such writers are many and can create states at will, so their states
 * are kept apart from those of services, and are bounded per user, per log and per node.
 */

import { endUserGroupOf } from '../../protocol/producer-id-ranges.ts';

/** A user who starts more producers than this evicts only the states of its own group. */
const PRODUCERS_PER_GROUP_MAX = 32;

/** The states of one log by producer id, least recently set first. */
export class EndUserProducers<Entry> {
  readonly #entries = new Map<number, Entry>();
  /** The producer ids of each group, in the same order. */
  readonly #groups = new Map<number, number[]>();

  get size(): number {
    return this.#entries.size;
  }

  get(producerId: number): Entry | undefined {
    return this.#entries.get(producerId);
  }

  values(): IterableIterator<Entry> {
    return this.#entries.values();
  }

  set(producerId: number, entry: Entry): void {
    this.delete(producerId);
    this.#entries.set(producerId, entry);
    const ids = this.#groups.get(endUserGroupOf(producerId)) ?? [];
    this.#groups.set(endUserGroupOf(producerId), ids);
    if (ids.push(producerId) > PRODUCERS_PER_GROUP_MAX) this.delete(ids[0] as number);
  }

  delete(producerId: number): void {
    if (!this.#entries.delete(producerId)) return;
    const ids = this.#groups.get(endUserGroupOf(producerId)) ?? [];
    ids.splice(ids.indexOf(producerId), 1);
    if (ids.length === 0) this.#groups.delete(endUserGroupOf(producerId));
  }

  /** Evicts the least recently active states until at most `size` remain. */
  trim(size: number): void {
    for (const producerId of this.#entries.keys()) {
      if (this.size <= size) return;
      this.delete(producerId);
    }
  }
}

/** Trims the largest logs to a common size, so that all together have at most `totalMax`. Returns the evictions. */
export function trimTogether(
  logs: readonly Pick<EndUserProducers<unknown>, 'size' | 'trim'>[],
  totalMax: number,
): number {
  const ascending = logs.filter(({ size }) => size > 0).sort((left, right) => left.size - right.size);
  let [left, evicted] = [totalMax, 0];
  for (const [at, log] of ascending.entries()) {
    const kept = Math.min(log.size, Math.floor(left / (ascending.length - at)));
    evicted += log.size - kept;
    log.trim(kept);
    left -= kept;
  }
  return evicted;
}
