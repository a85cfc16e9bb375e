/**
 * The state of a delay topic, derived from its log without I/O. For each id, the committed record with the
 * highest offset counts. Compaction applies the same rule, so a compacted log yields the same index.
 *
 * The index follows the log to its end, not only to the last stable offset. An open transaction therefore
 * locks just the ids that it has written, and all other records are still delivered on time.
 */

import { assert } from '../../core/platform/assert.ts';
import { crc32c } from '../../core/protocol/bytes/crc32c.ts';
import { KeyHasher } from '../../core/storage/log/compaction/offset-map.ts';
import { type Digest, type DueRow, DueTable, digestOf, ROW_STATE } from './due-table.ts';

/** A reservation keeps the id of a delivered job in use until its deduplication window ends. */
export type EntryKind = 'schedule' | 'job' | 'reservation';

/** The place of a job in its queue. */
export interface JobPosition {
  readonly topicId: string;
  readonly partition: number;
  readonly offset: number;
}

export interface DelayEntry extends DueRow {
  readonly kind: EntryKind;
}

/** One record of the log. */
export interface DelayWrite {
  readonly id: Digest;
  readonly offset: number;
  /** Undefined for a tombstone. */
  readonly entry: DelayEntry | undefined;
  /** The producer id of the record's transaction, or -1 outside a transaction. */
  readonly transaction: number;
  /** True if the scheduler wrote the record. */
  readonly isMove: boolean;
  /** The latest job of a schedule that skips ticks. */
  readonly previous?: JobPosition | undefined;
}

const KINDS: readonly EntryKind[] = ['schedule', 'job', 'reservation'];
/** The limits of one move. They bound its memory and the time for which it occupies the event loop. */
export const MOVE_ENTRIES_MAX = { schedule: 100, job: 2_000, reservation: 2_000 } as const;
export const MOVE_BYTES_MAX = 4 * 2 ** 20;
/** Expired reservations have no effect, so they are collected for this long and removed together. */
const RESERVATION_SLACK_MS = 1_000;

/** Returns the tag of a job with an id header. It is positive in a long backoff, and otherwise negative. */
export const jobTagOf = (jobId: Uint8Array, isRetry: boolean): number =>
  (crc32c(jobId) >>> 1 || 1) * (isRetry ? 1 : -1);

export class DelayIndex {
  /** While this is true, no schedule is due. */
  pausesSchedules = false;
  /** Invariant: an id is in at most one table. */
  readonly tables: Readonly<Record<EntryKind, DueTable>> = {
    schedule: new DueTable(),
    job: new DueTable(),
    reservation: new DueTable(),
  };
  /** The latest job of each committed schedule that skips ticks. Declaring the schedule again must keep it. */
  readonly previousJobs: Map<Digest, JobPosition> = new Map();
  /** The latest timestamp of a schedule since the mover last checked for schedules from the future. */
  scheduleWrittenMs = 0;
  readonly #hasher: KeyHasher;
  /** The writes of open transactions that no committed write has superseded, in offset order. */
  readonly #open = new Map<Digest, readonly DelayWrite[]>();
  /** The ids that each open transaction has written, by producer id. Invariant: they cover all of `#open`. */
  readonly #transactions = new Map<number, Set<Digest>>();
  /** The producer ids of the scheduler's open transactions. Invariant: each is a key of `#transactions`. */
  readonly #moves = new Set<number>();
  /** Invariant: the number of writes in `#open` that are not moves. */
  #uncommitted = 0;

  /** `secret` must be 8 random bytes. It prevents deliberate hash collisions between ids. */
  constructor(secret: Uint8Array) {
    this.#hasher = new KeyHasher(secret);
  }

  /** The number of entries, including the uncommitted writes of producers. */
  get size(): number {
    const { schedule, job, reservation } = this.tables;
    return schedule.size + job.size + reservation.size + this.#uncommitted;
  }

  /** The due time of the next job or tick that can be moved, or infinity. */
  get nextDueMs(): number {
    return Math.min(this.#workMs('job'), this.#workMs('schedule'));
  }

  /** The time from which `take` has work, or infinity. */
  get nextWorkMs(): number {
    return Math.min(this.nextDueMs, this.#workMs('reservation'));
  }

  get hasOpenMove(): boolean {
    return this.#moves.size > 0;
  }

  digest(key: Uint8Array): Digest {
    const hash = this.#hasher.hash(key, 0, key.length);
    return digestOf(hash[0] as number, hash[1] as number, hash[2] as number);
  }

  /** Returns the committed entry of an id. */
  get(id: Digest): DelayEntry | undefined {
    for (const kind of KINDS) {
      const row = this.tables[kind].get(id);
      if (row) return entryOf(row, kind);
    }
    return undefined;
  }

  /** Returns the latest uncommitted write of an id. */
  openWrite(id: Digest): DelayWrite | undefined {
    return this.#open.size === 0 ? undefined : this.#open.get(id)?.at(-1);
  }

  /** True if an open transaction is moving a job with one of these tags into the topic. */
  isArriving(tags: ReadonlySet<number>): boolean {
    for (const writes of this.#open.values())
      if (writes.some(({ entry }) => entry?.kind === 'job' && tags.has(entry.tag))) return true;
    return false;
  }

  /** Makes a job due. The log does not record that, so it lasts only as long as this index. */
  promote(id: Digest, nowMs: number): void {
    const jobs = this.tables.job;
    const row = jobs.get(id);
    if (!row || row.dueMs <= nowMs) return;
    jobs.delete(id);
    jobs.add({ ...row, dueMs: nowMs });
  }

  /** Applies the next record of the log. */
  apply(write: DelayWrite): void {
    const { id, transaction } = write;
    if (transaction < 0) {
      this.#commit(write);
      return;
    }
    this.#keepOpen(id, (other) => other.transaction !== transaction);
    this.#open.set(id, this.#open.get(id)?.concat(write) ?? [write]);
    if (write.isMove) this.#moves.add(transaction);
    else this.#uncommitted++;
    this.#transactions.set(transaction, (this.#transactions.get(transaction) ?? new Set<Digest>()).add(id));
  }

  /** Applies a transaction marker. */
  endTransaction(producerId: number, isCommit: boolean): void {
    for (const id of this.#transactions.get(producerId) ?? []) {
      const write = this.#open.get(id)?.find(({ transaction }) => transaction === producerId);
      if (write && isCommit) this.#commit(write);
      else if (write) {
        this.#keepOpen(id, (other) => other !== write);
        const entry = this.get(id);
        if (entry) this.release(entry);
      }
    }
    this.#transactions.delete(producerId);
    this.#moves.delete(producerId);
    if (this.#transactions.size === 0)
      assert(this.#open.size + this.#moves.size === 0, 'only an open transaction locks an id');
  }

  /** Holds and returns the due entries for one move, in order. Pass each to `release` afterwards. */
  take(nowMs: number): DelayEntry[] {
    const taken: DelayEntry[] = [];
    for (const kind of KINDS) {
      if (this.#workMs(kind) > nowMs) continue;
      const table = this.tables[kind];
      for (let count = 0, bytes = 0; count < MOVE_ENTRIES_MAX[kind] && bytes < MOVE_BYTES_MAX; count++) {
        const row = table.first();
        if (!row || row.dueMs > nowMs) break;
        table.setState(row.id, ROW_STATE.held);
        // A locked entry stays held until its transaction ends.
        if (this.openWrite(row.id)) continue;
        taken.push(entryOf(row, kind));
        bytes += row.sizeBytes;
      }
    }
    return taken;
  }

  /** True unless the id was written again, even by a transaction that is still open. */
  isCurrent({ id, kind, offset }: DelayEntry): boolean {
    return !this.openWrite(id) && this.tables[kind].get(id)?.offset === offset;
  }

  /** Makes a held entry ready again, unless it was moved, replaced, locked or blocked meanwhile. */
  release(entry: DelayEntry): void {
    const table = this.tables[entry.kind];
    if (this.isCurrent(entry) && table.stateOf(entry.id) === ROW_STATE.held)
      table.setState(entry.id, ROW_STATE.ready);
  }

  /** Sets an entry aside until `unblock` is called. */
  block({ id, kind, offset }: DelayEntry): void {
    if (this.tables[kind].get(id)?.offset === offset) this.tables[kind].setState(id, ROW_STATE.blocked);
  }

  unblock(): void {
    for (const kind of KINDS) this.tables[kind].unblock();
  }

  #workMs(kind: EntryKind): number {
    if (kind === 'schedule' && this.pausesSchedules) return Number.POSITIVE_INFINITY;
    const dueMs = this.tables[kind].first()?.dueMs ?? Number.POSITIVE_INFINITY;
    return kind === 'reservation' ? dueMs + RESERVATION_SLACK_MS : dueMs;
  }

  #commit({ id, offset, entry, previous }: DelayWrite): void {
    if (previous) this.previousJobs.set(id, previous);
    else if (this.previousJobs.size > 0) this.previousJobs.delete(id);
    if (this.#open.size > 0) this.#keepOpen(id, (other) => other.offset > offset);
    for (const kind of KINDS) this.tables[kind].delete(id);
    if (entry) this.tables[entry.kind].add(entry);
  }

  #keepOpen(id: Digest, keeps: (write: DelayWrite) => boolean): void {
    const writes = this.#open.get(id);
    if (!writes) return;
    for (const write of writes) if (!write.isMove && !keeps(write)) this.#uncommitted--;
    const kept = writes.filter(keeps);
    if (kept.length > 0) this.#open.set(id, kept);
    else this.#open.delete(id);
    assert(
      this.#open.size > 0 ? this.#uncommitted >= 0 : this.#uncommitted === 0,
      'uncommitted writes are counted once',
    );
  }
}

function entryOf({ id, dueMs, offset, sizeBytes, tag }: DueRow, kind: EntryKind): DelayEntry {
  return { kind, id, dueMs, offset, sizeBytes, tag };
}
