import { assert } from '../../platform/assert.ts';
import type { Entry, VoterSet } from './types.ts';
import { VoterSets } from './voter-set.ts';

/** The start of a log: the last entry before it, and the voters as of that entry. */
export interface LogBase extends LogPosition {
  readonly voterSet: VoterSet;
}

/** The position of one entry. */
export interface LogPosition {
  readonly index: number;
  readonly epoch: number;
}

/**
 * The in-memory Raft log: all entries after `base`, which is the last entry replaced by a snapshot.
 *
 * `generation` is incremented by each truncation, and each write completion carries the generation in which
 * the write was issued. Completions from older generations are ignored, because their indexes may now hold
 * other entries (the append ABA problem of etcd-io/raft).
 */
export class LogView {
  #baseIndex: number;
  #baseEpoch: number;
  #entries: Entry[];
  #syncedIndex: number;
  #handedOut: number;
  #generation = 0;
  #voterSets: VoterSets;

  /** Creates the in-memory log from recovered entries, all of which are already on disk. */
  constructor(base: LogBase, entries: readonly Entry[]) {
    this.#baseIndex = base.index;
    this.#baseEpoch = base.epoch;
    this.#entries = [...entries];
    this.#voterSets = new VoterSets(base);
    for (const entry of entries) this.#voterSets.append(entry);
    this.#syncedIndex = this.lastIndex;
    this.#handedOut = this.lastIndex;
  }

  /** The index of the last entry that was removed from the log because a snapshot covers it. */
  get baseIndex(): number {
    return this.#baseIndex;
  }

  get lastIndex(): number {
    return this.#baseIndex + this.#entries.length;
  }

  get lastEpoch(): number {
    return this.#entries.at(-1)?.epoch ?? this.#baseEpoch;
  }

  /** The last index that is durable on this node. */
  get syncedIndex(): number {
    return this.#syncedIndex;
  }

  get generation(): number {
    return this.#generation;
  }

  /** The newest voter set in the log, committed or not. `voterSetIndex` is the index of its entry. */
  get voterSet(): VoterSet {
    return this.#voterSets.current;
  }
  get voterSetIndex(): number {
    return this.#voterSets.currentIndex;
  }

  /** Returns the voter set in effect at `index`. */
  voterSetAt(index: number): VoterSet {
    return this.#voterSets.at(index);
  }

  /** Returns the voter set in effect at `index` and all later ones. */
  voterSetsSince(index: number): VoterSet[] {
    return this.#voterSets.since(index);
  }

  /** The epoch of an entry; `undefined` when it is not in the log (any more). */
  epochAt(index: number): number | undefined {
    if (index === this.#baseIndex) return this.#baseEpoch;
    return this.#entries[index - this.#baseIndex - 1]?.epoch;
  }

  /** Entries from `first` to `last`, both inclusive; all of them must be in the log. */
  slice(first: number, last: number): Entry[] {
    const { baseIndex, lastIndex } = this;
    assert(first > baseIndex && last <= lastIndex, 'a slice is within the log', {
      first,
      last,
      baseIndex,
      lastIndex,
    });
    return this.#entries.slice(first - this.#baseIndex - 1, last - this.#baseIndex);
  }

  /** Entries from `first` on, as many as fit in `bytesMax`, but at least one if there is any. */
  batch(first: number, bytesMax: number): Entry[] {
    const start = first - this.#baseIndex - 1;
    assert(start >= 0, 'a batch starts after the snapshot', { first, baseIndex: this.#baseIndex });
    let end = start;
    let bytes = 0;
    while (end < this.#entries.length) {
      bytes += (this.#entries[end]?.payload.length ?? 0) + ENTRY_OVERHEAD_BYTES;
      if (bytes > bytesMax && end > start) break;
      end++;
    }
    return this.#entries.slice(start, end);
  }

  /** True when a log ending at (lastIndex, lastEpoch) is at least as up to date as this one (Raft 5.4.1). */
  isUpToDate(lastIndex: number, lastEpoch: number): boolean {
    return lastEpoch > this.lastEpoch || (lastEpoch === this.lastEpoch && lastIndex >= this.lastIndex);
  }

  /** Appends entries to the end of the log. */
  append(entries: readonly Entry[]): void {
    for (const entry of entries) {
      const { index, epoch } = entry;
      const { lastIndex, lastEpoch } = this;
      assert(index === lastIndex + 1 && epoch >= lastEpoch, 'an entry follows the end of the log', {
        index,
        epoch,
        lastIndex,
        lastEpoch,
      });
      this.#entries.push(entry);
      this.#voterSets.append(entry);
    }
  }

  /** Removes every entry above `index`. */
  truncateAfter(index: number): void {
    assert(index >= this.#baseIndex, 'a truncation keeps the snapshot', {
      index,
      baseIndex: this.#baseIndex,
    });
    if (index >= this.lastIndex) return;
    this.#entries.length = index - this.#baseIndex;
    this.#voterSets.truncateAfter(index);
    this.#syncedIndex = Math.min(this.#syncedIndex, index);
    this.#handedOut = Math.min(this.#handedOut, index);
    this.#generation++;
  }

  /** Replaces the whole log by a snapshot that was installed; the snapshot is not durable yet. */
  reset(base: LogBase): void {
    this.#baseIndex = base.index;
    this.#baseEpoch = base.epoch;
    this.#entries = [];
    this.#voterSets = new VoterSets(base);
    // The snapshot that replaces the log is not on disk yet, so treat no index as durable until its write
    // completes.
    this.#syncedIndex = 0;
    this.#handedOut = base.index;
    this.#generation++;
  }

  /** Discards the entries up to `index`, which a durable snapshot must cover. */
  compactTo(index: number): void {
    const epoch = this.epochAt(index);
    assert(epoch !== undefined, 'the log is compacted to one of its entries', { index });
    this.#entries.splice(0, index - this.#baseIndex);
    this.#voterSets.compactTo(index);
    this.#baseIndex = index;
    this.#baseEpoch = epoch;
  }

  /** Returns the entries that have not been passed to storage yet, and marks them as passed. */
  takeUnpersisted(): Entry[] {
    const first = this.#handedOut + 1;
    if (first > this.lastIndex) return [];
    this.#handedOut = this.lastIndex;
    return this.slice(first, this.lastIndex);
  }

  /**
   * Marks the entries up to `index` as durable. If `generation` is outdated, the log was truncated after the
   * write was issued, so those indexes may now hold other entries and the call is ignored.
   */
  markSynced(index: number, generation: number): void {
    if (generation !== this.#generation) return;
    assert(index <= this.lastIndex, 'a synced entry is in the log', { index, lastIndex: this.lastIndex });
    this.#syncedIndex = Math.max(this.#syncedIndex, index);
  }

  /**
   * Finds the last entry at or before `index` whose epoch is at most `epoch`. Later entries cannot match the
   * other log, so the search for a common prefix skips a whole epoch per round trip (Raft 5.3;
   * `findConflictByTerm` in etcd-io/raft).
   */
  lastAtOrBefore(index: number, epoch: number): LogPosition {
    let at = Math.min(index, this.lastIndex);
    while (at > this.#baseIndex && (this.epochAt(at) ?? 0) > epoch) at--;
    return { index: at, epoch: this.epochAt(at) ?? 0 };
  }
}

/** The approximate size of an entry without its payload, in memory and on the wire. */
const ENTRY_OVERHEAD_BYTES = 32;
