/**
 * Serves consumer fetches on a follower (KIP-392), up to the follower's high watermark. A consumer whose
 * position the follower cannot validate is sent back to the leader. Each instance lasts for one leader epoch.
 */

import type { ErrorName } from '../../protocol/errors/errors.ts';
import { findDivergence } from './divergence.ts';
import type { PartitionHost } from './host.ts';
import type { FollowerReaders } from './partition-follower.ts';
import type { FetchedPartition } from './partition-follower-core.ts';
import type { PartitionOwner } from './partition-leader.ts';
import { type FetchEntry, PartitionReader, type Reader } from './partition-reader.ts';
import type { ReplicaLog } from './types.ts';

/** A follower is considered to have consumers for this long after the last consumer fetch. */
const READERS_KEPT_MS = 10_000;

export class FollowerReader extends PartitionReader implements FollowerReaders {
  /**
   * Refers to this object. `PartitionLeader` has a `reader` field too, so the fetch path can use `.reader` on
   * either a leader or a follower.
   */
  readonly reader: PartitionReader = this;
  readonly #host: PartitionHost;
  readonly #owner: PartitionOwner;
  readonly #log: ReplicaLog;
  /**
   * True once this follower has received a fetch response from the leader since consumers began reading here.
   * Until then consumers get no records, because the high watermark may be stale and the log may still need
   * truncating after a leader change.
   */
  #isCurrent = false;
  /** The time after which the leader counts as lost, unless it responds again. */
  #lostAtMs: number;
  #readAtMs = Number.NEGATIVE_INFINITY;

  constructor(host: PartitionHost, owner: PartitionOwner, log: ReplicaLog) {
    const { leaderEpoch } = owner.assignment;
    super(host, owner, { leaderEpoch, isHighWatermarkCurrent: false, lowWatermark: -1 }, log);
    this.#host = host;
    this.#owner = owner;
    this.#log = log;
    this.#lostAtMs = host.clock.monotonicMs() + host.limits.replicaLagTimeMaxMs;
  }

  /** Returns an error response if the consumer must fetch from the leader, or undefined if it may read here. */
  admitFetch({ fetchOffset, lastFetchedEpoch }: FetchEntry): FetchedPartition | undefined {
    const nowMs = this.#host.clock.monotonicMs();
    if (!this.#isInUse(nowMs)) this.#isCurrent = false;
    this.#readAtMs = nowMs;
    if (!this.#isCurrent) this.#host.fetchFromLeader(this.#owner);
    const { logStartOffset, logEndOffset } = this.#log;
    this.#lostAtMs = Math.min(this.#lostAtMs, nowMs + this.#host.limits.replicaLagTimeMaxMs);
    const hasLostLeader = nowMs > this.#lostAtMs;
    const isHeld =
      fetchOffset >= logStartOffset &&
      fetchOffset <= logEndOffset &&
      !findDivergence(this.#log, fetchOffset, lastFetchedEpoch);
    return isHeld && !hasLostLeader ? undefined : this.reject('OFFSET_NOT_AVAILABLE');
  }

  override read(
    entry: FetchEntry,
    reader: Reader,
    bytesMax: number,
  ): FetchedPartition | Promise<FetchedPartition> {
    return super.read(entry, reader, this.#isCurrent ? bytesMax : 0);
  }

  /**
   * Builds an error response, replacing `OFFSET_OUT_OF_RANGE` with the retriable `OFFSET_NOT_AVAILABLE`. The
   * former makes a consumer reset its position, although the leader may have the offset that this follower
   * lacks.
   */
  override reject(code: ErrorName): FetchedPartition {
    return super.reject(code === 'OFFSET_OUT_OF_RANGE' ? 'OFFSET_NOT_AVAILABLE' : code);
  }

  onResponse(hasNewHighWatermark: boolean): boolean {
    const { clock, limits } = this.#host;
    const nowMs = clock.monotonicMs();
    // While no consumer reads here, the leader of an idle partition responds only rarely.
    const idleMs = this.#isInUse(nowMs) ? 0 : limits.idleFetchWaitMsMax;
    this.#lostAtMs = nowMs + limits.replicaLagTimeMaxMs + idleMs;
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
