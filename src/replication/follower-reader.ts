/**
 * What consumers read of a partition while this broker follows it (KIP-392): committed records, up to the high
 * watermark that the follower knows. Consumers whose position it cannot judge are sent back to the leader. One object
 * lives for one leader epoch.
 */

import type { ErrorName } from '../protocol/errors.ts';
import { findDivergence } from './divergence.ts';
import type { PartitionHost } from './host.ts';
import type { FollowerReaders } from './partition-follower.ts';
import type { FetchedPartition } from './partition-follower-core.ts';
import type { PartitionOwner } from './partition-leader.ts';
import { type FetchEntry, PartitionReader, type Reader } from './partition-reader.ts';
import type { ReplicaLog } from './types.ts';

/** Consumers come back within this time, unless they have stopped. */
const READERS_KEPT_MS = 10_000;

export class FollowerReader extends PartitionReader implements FollowerReaders {
  /** Stands where a leader has its reader. */
  readonly reader: PartitionReader = this;
  readonly #host: PartitionHost;
  readonly #owner: PartitionOwner;
  readonly #log: ReplicaLog;
  /**
   * True once the leader has answered since the first consumer came. Before, the high watermark may be old, and after a
   * change of leaders the end of the log may be cut off.
   */
  #isCurrent = false;
  /** The last answer of the leader, or the beginning of the epoch. */
  #heardAtMs: number;
  #readAtMs = Number.NEGATIVE_INFINITY;

  constructor(host: PartitionHost, owner: PartitionOwner, log: ReplicaLog) {
    const { leaderEpoch } = owner.assignment;
    super(host, owner, { leaderEpoch, isHighWatermarkCurrent: false }, log);
    this.#host = host;
    this.#owner = owner;
    this.#log = log;
    this.#heardAtMs = host.clock.monotonicMs();
  }

  /** Returns the answer to a consumer that has to ask the leader; undefined when it may read here. */
  admitFetch({ fetchOffset, lastFetchedEpoch }: FetchEntry): FetchedPartition | undefined {
    const nowMs = this.#host.clock.monotonicMs();
    if (!this.#isInUse(nowMs)) this.#isCurrent = false;
    this.#readAtMs = nowMs;
    if (!this.#isCurrent) this.#host.askLeader(this.#owner);
    const { logStartOffset, logEndOffset } = this.#log;
    const isCutOff = nowMs - this.#heardAtMs > this.#host.limits.replicaLagTimeMaxMs;
    const isHeld =
      fetchOffset >= logStartOffset &&
      fetchOffset <= logEndOffset &&
      !findDivergence(this.#log, fetchOffset, lastFetchedEpoch);
    return isHeld && !isCutOff ? undefined : this.refuse('OFFSET_NOT_AVAILABLE');
  }

  override read(
    entry: FetchEntry,
    reader: Reader,
    bytesMax: number,
  ): FetchedPartition | Promise<FetchedPartition> {
    return super.read(entry, reader, this.#isCurrent ? bytesMax : 0);
  }

  /** Only the leader can say that an offset is out of range: consumers then give up their position. */
  override refuse(code: ErrorName): FetchedPartition {
    return super.refuse(code === 'OFFSET_OUT_OF_RANGE' ? 'OFFSET_NOT_AVAILABLE' : code);
  }

  onResponse(hasNewHighWatermark: boolean): boolean {
    this.#heardAtMs = this.#host.clock.monotonicMs();
    if (this.#isCurrent && !hasNewHighWatermark) return false;
    this.#isCurrent = true;
    this.#owner.waiters.wakeConsumers();
    return true;
  }

  knownHighWatermark(nowMs: number): number | undefined {
    if (!this.#isInUse(nowMs)) return undefined;
    return this.#isCurrent ? this.#log.highWatermark : -1;
  }

  #isInUse(nowMs: number): boolean {
    return nowMs - this.#readAtMs < READERS_KEPT_MS;
  }
}
