/**
 * The earlier versions of a table's rows, which an as-of join needs while the table is ahead of its stream. They are
 * kept in the table's own store under a reserved prefix, so the join has no topic of its own.
 */

import { firstIndex } from '../../core/platform/binary-search.ts';
import { copy } from '../state/codec.ts';
import type { Row, Store } from '../state/store.ts';
import { type Rows, type Slot, Timeline } from '../state/timeline.ts';
import type { TaskContext } from '../topology/context.ts';

/**
 * The newest expired version of a row that has changed. It has no value while it is the table's current row, and a
 * row that has never changed has no base at all.
 */
type Base = Row<readonly [createdAt: number, value?: unknown]>;

/** A value with the time from which it applies. `isExact` is false if that is after the time that was asked for. */
interface Version {
  readonly value: unknown;
  readonly isExact: boolean;
  /** True if the row had another version at the time that was asked for, which has expired. */
  readonly hasExpired: boolean;
}

export class TableHistory {
  readonly #store: Store;
  readonly #basePrefix: string;
  readonly #versions: Timeline;
  readonly #current: (key: string) => Row | null;
  readonly #graceMs: number;

  /** @param graceMs How far the versions of a row may be out of order, which may be Infinity */
  constructor(
    context: TaskContext,
    storeName: string,
    join: string,
    current: (key: string) => Row | null,
    graceMs: number,
  ) {
    const store = context.store(storeName);
    const scope = `\uFDD1${context.uniqueName(join)}/`;
    const rows: Rows = {
      committedKeys: () =>
        context.host
          .backend(storeName)
          .range(`${scope}v`, `${scope}w`, Number.POSITIVE_INFINITY)
          .map(([id]) => id.slice(scope.length)),
      require: (id) => store.require(scope + id),
      set: (id, row) => store.set(scope + id, row),
    };
    this.#store = store;
    this.#basePrefix = `${scope}b`;
    this.#versions = new Timeline(rows, 'v', 'start');
    this.#current = current;
    this.#graceMs = graceMs;
    context.indexes.push({ store: storeName, index: this.#versions, chargedBytes: 0 });
  }

  get indexBytes(): number {
    return this.#versions.bytes;
  }

  /** Notes a change that the table has already applied. */
  record(key: string, value: unknown, timestamp: number, old: unknown, oldTimestamp: number): void {
    if (value === null && old === null && this.#graceMs === 0) return;
    const base = this.#base(key);
    if (this.#versions.of(key).length === 0 && base?.[1].length !== 2) {
      if (old !== null) this.#add(key, Math.max(oldTimestamp, base?.[0] ?? 0), [oldTimestamp, copy(old)]);
      else if (value !== null) return;
    }
    const newest = this.#versions.of(key).at(-1)?.start ?? base?.[0] ?? timestamp;
    // Beyond the grace period the order of the log decides, as it does for the table itself.
    const at = timestamp < newest - this.#graceMs ? newest : timestamp;
    // A version that precedes the base has expired, and would hide the base.
    if (at >= (base?.[0] ?? 0)) this.#add(key, at, [timestamp, copy(value)]);
  }

  /** Returns the row as of a time, or else its oldest known version. */
  at(key: string, timestamp: number): Version {
    const slots = this.#versions.of(key);
    const slot = slots[firstIndex(slots, ({ start }) => start > timestamp) - 1];
    if (slot) return { value: copy(this.#versions.get(slot)[1]), isExact: true, hasExpired: false };
    const base = this.#base(key);
    let oldest: Row | null;
    if (base?.[1].length === 2) oldest = [base[0], copy(base[1][1])];
    else if (slots.length > 0) oldest = [slots[0].start, copy(this.#versions.get(slots[0])[1])];
    else oldest = this.#current(key);
    const isExact = oldest === null || Math.max(oldest[0], base?.[0] ?? 0) <= timestamp;
    return {
      value: oldest?.[1] ?? null,
      isExact,
      hasExpired: !isExact && base !== null && base[1][0] <= timestamp,
    };
  }

  /** Returns the time at which the first known version of a row was written, or Infinity. */
  firstTimeOf(key: string): number {
    const first = this.#base(key)?.[1][0] ?? this.#versions.of(key)[0]?.start ?? this.#current(key)?.[0];
    return first ?? Number.POSITIVE_INFINITY;
  }

  /** Returns the time of the oldest version in the index, or Infinity. */
  oldest(): number {
    return this.#versions.oldest?.start ?? Number.POSITIVE_INFINITY;
  }

  /** Makes the oldest version the base of its row, which discards the version before it. */
  expireOldest(): void {
    const slot = this.#versions.oldest as Slot;
    const { key, start } = slot;
    const [timestamp, value] = this.#versions.get(slot);
    this.#versions.remove(slot);
    const base = this.#base(key);
    if (base !== null && start < base[0]) return;
    const createdAt = base?.[1][0] ?? start;
    let next: Base | null = [start, [createdAt, value]];
    if (this.#versions.of(key).length === 0) {
      const row = this.#current(key);
      const isCurrent = this.#graceMs === 0 || (value === null ? row === null : row?.[0] === timestamp);
      if (isCurrent) next = row && [start, [createdAt]];
    }
    this.#store.set(this.#basePrefix + key, next);
  }

  #base(key: string): Base | null {
    return this.#store.get(this.#basePrefix + key) as Base | null;
  }

  #add(key: string, at: number, row: Row): void {
    const sequence = (this.#versions.between(key, at, at).at(-1)?.end ?? -1) + 1;
    this.#versions.add(key, at, sequence, row);
  }
}
