/**
 * Joins a local log with its remote tier (KIP-405). The remote tier holds a committed prefix of the partition
 * and usually overlaps the local segments. Its bounds are in the cluster metadata, so `LogState`, the
 * checkpoint and recovery describe only the local part. A remote failure never marks the log as corrupt.
 */

import { asError } from '../../../platform/as-error.ts';
import { KafkaError } from '../../../protocol/errors/errors.ts';
import type { LogConfig } from '../log-config.ts';
import type { FetchedRecords, LogState } from '../log-state.ts';
import { type AbortedTransaction, joinAborted } from '../producers/transactions.ts';
import type { LogReader } from '../reading/log-reader.ts';
import type { TimestampedOffset, TimestampSearch } from '../reading/timestamp-search.ts';
import type { Segment } from '../segments/segment.ts';
import type { RemoteTier } from './remote-tier.ts';

type Aborted = readonly AbortedTransaction[];

interface TierSizes {
  readonly localStartOffset: number;
  readonly remoteEndOffset: number;
  readonly remoteBytes: number;
  readonly uploadLagBytes: number;
}

export class LogTiers {
  readonly #state: LogState;
  readonly #reader: LogReader;
  readonly #search: TimestampSearch;
  readonly #remote: () => RemoteTier | undefined;
  /** The last result of `#positionOf`, which monitoring requests again and again for the remote end. */
  #located:
    | {
        readonly segment: Segment;
        readonly offset: number;
        readonly generation: number;
        readonly position: number;
      }
    | undefined;

  constructor(
    state: LogState,
    reader: LogReader,
    search: TimestampSearch,
    remote: () => RemoteTier | undefined,
  ) {
    this.#state = state;
    this.#reader = reader;
    this.#search = search;
    this.#remote = remote;
  }

  /** The remote tier, or `undefined` if the topic is not tiered. */
  get remote(): RemoteTier | undefined {
    return this.#state.config.tiering && this.#remote();
  }

  /** The first readable offset of either tier. */
  get startOffset(): number {
    const { remote } = this;
    const localStart = this.#state.logStartOffset;
    if (!remote) return localStart;
    // Retention deletes records without a remote copy only before tiering begins, and while uploads are disabled.
    // Any other gap may consist of uploads that a quorum recovery lost, which readers must not skip.
    const isUnused =
      remote.startOffset === remote.endOffset &&
      ((remote.endOffset === 0 && !remote.mayLackUploads) || this.#state.config.tiering?.isCopyDisabled);
    return isUnused ? localStart : Math.min(remote.startOffset, localStart);
  }

  /** The offset at which the closed segments end. */
  get closedOffset(): number {
    return this.#state.active.baseOffset;
  }

  /** True if the local log ends before the remote tier does, or has diverged from it. */
  get lacksRemoteEnd(): boolean {
    const { remote } = this;
    const { logStartOffset, logEndOffset, epochs } = this.#state;
    if (!remote || remote.endOffset < logStartOffset) return false;
    if (remote.endOffset > logEndOffset) return true;
    const epoch = epochs.epochAt(remote.endOffset - 1);
    return epoch >= 0 && remote.lastEpoch >= 0 && epoch !== remote.lastEpoch;
  }

  /** True if the local log continues the remote tier, without a gap and with the same history. */
  get continuesRemote(): boolean {
    return (this.remote?.endOffset ?? -1) >= this.#state.logStartOffset && !this.lacksRemoteEnd;
  }

  /** Fails if the records below `offset` reach into a gap between the tiers, which the leader has yet to close. */
  checkNoGapBelow(offset: number): void {
    const gapOffset = this.remote?.endOffset ?? offset;
    if (offset > gapOffset && this.#holding(gapOffset))
      throw new KafkaError(
        'REPLICA_NOT_AVAILABLE',
        `the records from offset ${gapOffset} on are being recovered from tiered storage`,
      );
  }

  /** Returns the size of the local batches from the one that contains `offset` on. */
  async bytesFrom(offset: number): Promise<number> {
    const state = this.#state;
    const segment = state.segmentAt(offset);
    if (segment === undefined) return state.sizeBytes;
    if (offset >= state.logEndOffset) return 0;
    const position = await this.#positionOf(segment, offset);
    if (position === undefined || segment.removed) return this.bytesFrom(offset);
    const segments = state.segments.slice(state.segments.indexOf(segment));
    return segments.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0) - position;
  }

  /** Describes the tiers without contacting the store. Returns `undefined` if the local log is unreadable. */
  async describe(): Promise<TierSizes | undefined> {
    const { endOffset: remoteEndOffset = 0, sizeBytes: remoteBytes = 0 } = this.remote ?? {};
    try {
      const uploadLagBytes = await this.bytesFrom(remoteEndOffset);
      return { localStartOffset: this.#state.logStartOffset, remoteEndOffset, remoteBytes, uploadLagBytes };
    } catch (error) {
      if (error instanceof KafkaError) return undefined;
      throw error;
    }
  }

  /** Reads from the tier that holds `offset`. See `PartitionLog.read`. */
  read(offset: number, bytesMax: number, endOffset: number): FetchedRecords | Promise<FetchedRecords> {
    const remote = this.#holding(offset);
    if (remote)
      return this.#remotely(offset, remote.read(offset, bytesMax, Math.min(endOffset, remote.endOffset)));
    const local =
      this.#state.readTail(offset, bytesMax, endOffset) ?? this.#reader.read(offset, bytesMax, endOffset);
    if (!(local instanceof Promise) || !this.#state.config.tiering) return local;
    return local.catch((error: unknown) => {
      // Local retention may have deleted the segment during the read.
      if (!this.#holding(offset)) throw error;
      return this.read(offset, bytesMax, endOffset);
    });
  }

  /** Reads from the remote tier although the local log covers `offset`. Returns `undefined` if it is not uploaded. */
  readUploaded(offset: number, bytesMax: number, endOffset: number): Promise<FetchedRecords> | undefined {
    const { remote } = this;
    if (!remote || offset < remote.startOffset || offset >= remote.endOffset) return undefined;
    return this.#remotely(offset, remote.read(offset, bytesMax, Math.min(endOffset, remote.endOffset)));
  }

  /** Returns the aborted transactions with records in a range of offsets, from the tiers that hold them. */
  abortedBetween(fromOffset: number, toOffset: number): Aborted | Promise<Aborted> {
    const remote = this.#holding(fromOffset);
    if (remote) return this.#abortedAcrossTiers(remote, fromOffset, toOffset);
    const local = this.#reader.abortedBetween(fromOffset, toOffset);
    if (!(local instanceof Promise) || !this.#state.config.tiering) return local;
    // If local retention deleted a segment during the lookup, the local result may lack its transactions.
    const unlessMoved = () => (this.#holding(fromOffset) ? this.abortedBetween(fromOffset, toOffset) : local);
    return local.then(unlessMoved, unlessMoved);
  }

  /** Finds the first record of either tier whose timestamp is at least `timestamp`. */
  async firstSince(timestamp: number): Promise<TimestampedOffset | undefined> {
    if (!this.remote) return this.#search.firstSince(timestamp);
    // Retention can move the start of either tier during the search, which then covers the difference.
    for (let searchedOffset = 0; ;) {
      const from = Math.max(searchedOffset, this.startOffset);
      const localStart = this.#state.logStartOffset;
      const remote = this.#holding(from);
      try {
        if (remote) {
          this.checkNoGapBelow(localStart);
          const found = await this.#remotely(from, remote.offsetForTimestamp(timestamp, from, localStart));
          if (found && found.offset >= this.startOffset) return found;
          if (!found) searchedOffset = localStart;
        } else {
          const found = await this.#search.firstSince(timestamp);
          if (localStart === this.#state.logStartOffset) return found;
        }
      } catch (error) {
        const hasMoved = from < (remote ? this.startOffset : this.#state.logStartOffset);
        if (!hasMoved) throw error;
      }
    }
  }

  /** Finds the first record of either tier with the largest timestamp below `endOffset`. */
  async largestBelow(endOffset: number): Promise<TimestampedOffset | undefined> {
    const local = await this.#search.largestBelow(endOffset);
    const remote = this.#holding(this.startOffset);
    if (!remote || remote.maxTimestamp < (local?.timestamp ?? 0)) return local;
    // The first attempt succeeds unless the record with the remote maximum was deleted. Then this bisects.
    let largest = local;
    let [low, high] = [local?.timestamp ?? 0, remote.maxTimestamp];
    for (let timestamp = high; low <= high; timestamp = low + Math.floor((high - low) / 2)) {
      const found = await this.firstSince(timestamp);
      if (found && found.offset < endOffset)
        [largest, low] = [found, Math.max(timestamp, found.timestamp) + 1];
      else high = timestamp - 1;
    }
    return largest;
  }

  /**
   * Returns the rules by which local segments expire, and the offset below which they may be deleted. The records
   * from `keptOffset` on expire only if they have a remote copy.
   */
  localRetention(keptOffset = Number.POSITIVE_INFINITY): {
    readonly config: LogConfig;
    readonly endOffset: number;
  } {
    const { config } = this.#state;
    const { tiering } = config;
    const { remote } = this;
    // Without uploads, the local segments expire as usual once the older remote ones are gone (KIP-950).
    if (!tiering || (tiering.isCopyDisabled && remote && remote.startOffset === remote.endOffset))
      return { config, endOffset: keptOffset };
    return {
      config: {
        ...config,
        retentionMs: tiering.localRetentionMs,
        retentionBytes: tiering.localRetentionBytes,
        // A segment with future timestamps ages from its last append, or it would fill the disk (KAFKA-20609).
        timestampAfterMaxMs: 0,
      },
      endOffset: remote && this.continuesRemote ? remote.endOffset : 0,
    };
  }

  /** Drops what the cluster has deleted from the remote tier from the local log and its epochs too. */
  followRemoteStart(): void {
    const { remote } = this;
    if (!remote || !this.continuesRemote) return;
    this.#state.advanceStart(Math.min(remote.startOffset, this.#state.highWatermark));
    // Recovery needs the epochs of every segment that is still on the disk.
    const [oldest = this.#state.active] = [...this.#state.dropped, ...this.#state.segments];
    this.#state.epochs.truncateFromStart(Math.min(remote.startOffset, oldest.baseOffset));
  }

  /**
   * Rolls an active segment that exceeds the local retention by itself, once its upload has begun. Otherwise a
   * slow topic would keep its records on the disk until `segment.bytes` or `segment.ms` is reached.
   */
  rollIfPastLocalRetention(nowWallMs: number): boolean {
    const { active, config } = this.#state;
    if (!config.tiering || active.sizeBytes === 0 || (this.remote?.endOffset ?? 0) <= active.baseOffset)
      return false;
    const { localRetentionMs, localRetentionBytes } = config.tiering;
    const isOld = localRetentionMs >= 0 && active.isOlderThan(localRetentionMs, nowWallMs);
    const isLarge = localRetentionBytes >= 0 && active.sizeBytes > localRetentionBytes;
    if (isOld || isLarge) this.#state.roll(nowWallMs);
    return isOld || isLarge;
  }

  /** Estimates the offset below which the given total retention would delete the records of a tiered log. */
  async expiringOffset(
    remote: RemoteTier,
    { retentionMs, retentionBytes }: LogConfig,
    nowWallMs: number,
  ): Promise<number> {
    const { startOffset } = this;
    const { highWatermark } = this.#state;
    const sizeBytes = remote.sizeBytes + (await this.bytesFrom(remote.endOffset));
    const excess = retentionBytes >= 0 && sizeBytes > retentionBytes ? 1 - retentionBytes / sizeBytes : 0;
    const bySize = startOffset + Math.floor(excess * (highWatermark - startOffset));
    if (retentionMs < 0) return bySize;
    const kept = await this.firstSince(Math.max(0, nowWallMs - retentionMs));
    return Math.max(bySize, Math.min(kept?.offset ?? highWatermark, highWatermark));
  }

  /** Returns the file position of a batch, or `undefined` if the log changed during the lookup. */
  async #positionOf(segment: Segment, offset: number): Promise<number | undefined> {
    const { generation, tail } = this.#state;
    const known = this.#located;
    if (offset === segment.baseOffset) return 0;
    if (known?.segment === segment && known.offset === offset && known.generation === generation)
      return known.position;
    const found =
      tail.find(offset) ??
      (await this.#reader.within(segment, async () => {
        await this.#reader.index(segment);
        return this.#reader.find(offset);
      }));
    if (found === undefined || generation !== this.#state.generation) return undefined;
    this.#located = { segment, offset, generation, position: found.position };
    return found.position;
  }

  /** Returns the remote tier if it alone holds `offset`. */
  #holding(offset: number): RemoteTier | undefined {
    return offset < this.#state.logStartOffset && offset >= this.startOffset ? this.remote : undefined;
  }

  async #abortedAcrossTiers(remote: RemoteTier, fromOffset: number, toOffset: number): Promise<Aborted> {
    this.checkNoGapBelow(toOffset);
    const boundary = Math.min(toOffset, remote.endOffset, this.#state.logStartOffset);
    const older = await this.#remotely(fromOffset, remote.abortedBetween(fromOffset, boundary));
    if (boundary === toOffset) return older;
    return joinAborted(older, await this.abortedBetween(boundary, toOffset), boundary);
  }

  /**
   * Waits for a remote operation on the records from `offset` on. It fails with `OFFSET_OUT_OF_RANGE`, which
   * makes consumers skip records, only if they were really deleted. An outage is `REPLICA_NOT_AVAILABLE`.
   */
  async #remotely<T>(offset: number, operation: Promise<T>): Promise<T> {
    try {
      const result = await operation;
      if (offset >= this.startOffset) return result;
    } catch (cause) {
      if (offset >= this.startOffset) {
        if (cause instanceof KafkaError && cause.code === 'CORRUPT_MESSAGE') throw cause;
        const message = `offset ${offset} cannot be read from tiered storage now: ${asError(cause).message}`;
        throw new KafkaError('REPLICA_NOT_AVAILABLE', message, { cause });
      }
    }
    throw new KafkaError('OFFSET_OUT_OF_RANGE', `offset ${offset} was removed from the log during the read`);
  }
}
