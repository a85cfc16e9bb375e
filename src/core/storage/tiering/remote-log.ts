/** The remote tier of one partition: a view of the committed metadata, with reads and the leader's changes. */

import {
  type RemoteContent,
  type RemoteEntry,
  type RemoteLogImage,
  remoteLogIn,
} from '../../cluster/metadata/sections/remote-logs.ts';
import { asError } from '../../platform/as-error.ts';
import { assert } from '../../platform/assert.ts';
import { CorruptRecords, type Gap } from '../../protocol/errors/corrupt-records.ts';
import { ERROR_CODE, KafkaError } from '../../protocol/errors/errors.ts';
import type { AlterRemoteLogRequest } from '../../protocol/messages/alter-remote-log.ts';
import { GENERATION_ENTRIES } from '../../protocol/messages/metadata.ts';
import type { FetchedRecords } from '../log/log-state.ts';
import { type AbortedTransaction, joinAborted } from '../log/producers/transactions.ts';
import type { TimestampedOffset } from '../log/reading/timestamp-search.ts';
import type { SegmentRef } from '../log/segment-object/reader.ts';
import type { RemoteTier } from '../log/tiers/remote-tier.ts';
import { isStoreError } from '../object-store/object-store.ts';
import type { TieringContext } from './context.ts';
import { type ChildrenOf, segmentsWhere, summaryOf, trimmed } from './entry-tree.ts';
import { prefixOf, segmentRefOf } from './object-names.ts';

/** Computes the next content from the current state, or returns undefined if there is nothing to change. */
type Change = (state: RemoteLogImage) => RemoteContent | undefined;

/** Long enough for a controller failover, so that a finished upload need not be repeated. */
const COMMIT_TIMEOUT_MS = 10_000;
const COMMIT_RETRY_MS = 200;

export class RemoteLog implements RemoteTier {
  readonly topicId: string;
  readonly partition: number;
  readonly #context: TieringContext;
  /** Commits run one at a time, so that frequent DeleteRecords requests cannot starve an upload. */
  #lastCommit: Promise<unknown> = Promise.resolve();
  #uploadsBegun = 0;
  /** The leader epoch and `#uploadsBegun` when `trim` last moved the fence. */
  #fencedAttempts = '';

  constructor(context: TieringContext, topicId: string, partition: number) {
    this.#context = context;
    this.topicId = topicId;
    this.partition = partition;
  }

  /**
   * The committed state. Invariant: `startOffset <= endOffset`, neither decreases while the topic is tiered, and
   * the entries cover the offsets between them without gaps. The controller rejects any other change.
   */
  get state(): RemoteLogImage {
    return remoteLogIn(this.#context.host.image(), this.topicId, this.partition);
  }

  get startOffset(): number {
    return this.state.startOffset;
  }

  get storedOffset(): number {
    return this.state.entries[0]?.baseOffset ?? Number.POSITIVE_INFINITY;
  }

  get endOffset(): number {
    return this.state.endOffset;
  }

  get lastEpoch(): number {
    return this.state.lastEpoch;
  }

  get mayLackUploads(): boolean {
    return this.#context.host.image().index >= GENERATION_ENTRIES;
  }

  get sizeBytes(): number {
    return summaryOf(this.state.entries).sizeBytes;
  }

  get maxTimestamp(): number {
    return summaryOf(this.state.entries).maxTimestamp;
  }

  /** The prefix of the partition's objects. */
  get prefix(): string {
    return prefixOf(this.#context.host.clusterId(), this.topicId, this.partition);
  }

  /** Loads one of the partition's manifests. */
  readonly childrenOf: ChildrenOf = (manifest) => this.#context.remote.manifests.under(this.prefix)(manifest);

  read(offset: number, bytesMax: number, endOffset: number): Promise<FetchedRecords> {
    return this.#reading(async () => {
      const segments = this.#segments(offset, endOffset);
      const { value: segment } = await segments.next();
      if (!segment || segment.baseOffset > offset)
        throw new KafkaError('OFFSET_OUT_OF_RANGE', `offset ${offset} is not in tiered storage`);
      // The next segment is only read ahead, so a problem with its manifest must not fail this read.
      const next = await segments.next().catch(() => undefined);
      return this.#context.remote.reader.read(segment, offset, bytesMax, endOffset, next?.value);
    }).catch(async (cause: unknown) => {
      if (!(cause instanceof KafkaError && cause.code === 'CORRUPT_MESSAGE')) throw cause;
      throw new CorruptRecords(await this.#corruptRangeAt(offset), cause.message, { cause });
    });
  }

  /** Returns the offsets of the innermost unit that holds `offset`: a manifest, a segment or a block. */
  async #corruptRangeAt(offset: number): Promise<Gap> {
    const holds = ({ baseOffset, endOffset }: Gap) => baseOffset <= offset && offset < endOffset;
    let entry = this.state.entries.find(holds);
    let range: Gap | undefined = entry;
    try {
      while (entry && entry.level > 0) {
        entry = (await this.childrenOf(entry)).find(holds);
        range = entry;
      }
      if (entry) {
        const { blocks } = await this.#context.remote.reader.footer(segmentRefOf(this.prefix, entry));
        const { baseOffset, endOffset } = blocks.find(holds) ?? entry;
        range = { baseOffset, endOffset: Math.min(endOffset, entry.endOffset) };
      }
    } catch (error) {
      if (!isStoreError(error, 'corrupt') && !isStoreError(error, 'not-found')) throw error;
    }
    if (!range) throw new KafkaError('OFFSET_OUT_OF_RANGE', `offset ${offset} is not in tiered storage`);
    return range;
  }

  abortedBetween(fromOffset: number, toOffset: number): Promise<readonly AbortedTransaction[]> {
    return this.#reading(async () => {
      // A transaction that spans several segments is listed in each of them.
      let aborted: AbortedTransaction[] | undefined;
      for await (const segment of this.#segments(fromOffset, toOffset)) {
        const listed = await this.#context.remote.reader.abortedBetween(segment, fromOffset, toOffset);
        aborted = aborted ? joinAborted(aborted, listed, segment.baseOffset) : listed;
      }
      return aborted?.sort((a, b) => a.firstOffset - b.firstOffset) ?? [];
    });
  }

  offsetForTimestamp(
    timestamp: number,
    fromOffset: number,
    endOffset: number,
  ): Promise<TimestampedOffset | undefined> {
    return this.#reading(async () => {
      for await (const segment of this.#segments(fromOffset, endOffset, timestamp)) {
        const found = await this.#context.remote.reader.firstSince(segment, timestamp, fromOffset);
        if (found) return found;
      }
      return undefined;
    });
  }

  async trim(offset: number, epochBefore: number, isDrained: boolean): Promise<void> {
    const { host } = this.#context;
    const leaderEpoch = host.image().partition(this.topicId, this.partition)?.leaderEpoch ?? -1;
    const attempts = `${leaderEpoch}/${this.#uploadsBegun}`;
    // No upload may follow, so this change moves the fence, as an empty upload. Otherwise the deleted records could
    // stay in the object of a failed upload permanently. A new fence costs a listing, so it is not moved needlessly.
    const fences = isDrained && attempts !== this.#fencedAttempts;
    await this.commit(
      leaderEpoch,
      (state) => (offset > state.startOffset ? trimmed(state, offset, epochBefore) : undefined),
      () => (fences ? { storeId: host.image().remoteStoreId, beginIndex: host.image().index } : null),
    );
    if (fences) this.#fencedAttempts = attempts;
  }

  /** Must be called before an upload writes any object. */
  onUploadBegun(): void {
    this.#uploadsBegun += 1;
  }

  /** True if the metadata shows that the partition is tiered and that this node leads it in `leaderEpoch`. */
  isLedIn(leaderEpoch: number): boolean {
    const { host, signal } = this.#context;
    const topic = host.image().topics.get(this.topicId);
    const current = topic?.config.tiering && topic.partitions[this.partition];
    return !signal.aborted && current?.leader === host.nodeId && current.leaderEpoch === leaderEpoch;
  }

  /**
   * Commits a change, and resolves once it is in this node's image. `change` runs again after every attempt,
   * and must return undefined once it has taken effect. That also settles attempts whose response was lost.
   * @throws KafkaError
   */
  commit(
    leaderEpoch: number,
    change: Change,
    uploadOf: () => AlterRemoteLogRequest['upload'] = () => null,
  ): Promise<void> {
    const { clock } = this.#context.host;
    const { topicId, partition } = this;
    const deadlineMs = clock.monotonicMs() + COMMIT_TIMEOUT_MS;
    const done = this.#lastCommit.then(async () => {
      for (let problem = 'earlier changes are still waiting'; ;) {
        if (!this.isLedIn(leaderEpoch))
          throw new KafkaError('NOT_LEADER_OR_FOLLOWER', 'this node no longer leads the tiered partition');
        const { state } = this;
        const next = change(state);
        if (!next) return;
        // The end offset and the entries derive from stored data, so only the controller checks them.
        assert(
          state.startOffset <= next.startOffset && next.startOffset <= next.endOffset,
          'the remote start offset never decreases, and never exceeds the end offset',
          { topicId, partition, before: state.startOffset, start: next.startOffset, end: next.endOffset },
        );
        if (clock.monotonicMs() >= deadlineMs)
          throw new KafkaError(
            'REQUEST_TIMED_OUT',
            `a change to tiered storage was not committed: ${problem}`,
          );
        const { version } = state;
        const entries = [...next.entries];
        const upload = uploadOf();
        problem = await this.#send({ ...next, entries, topicId, partition, leaderEpoch, version, upload });
        if (this.state.version === version) await this.#context.wait(COMMIT_RETRY_MS);
      }
    });
    this.#lastCommit = done.catch(() => {});
    return done;
  }

  /** Makes one attempt. Returns the explanation to give if the change is not in the image afterwards. */
  async #send(request: AlterRemoteLogRequest): Promise<string> {
    try {
      const { errorCode, index } = await this.#context.host.alterRemoteLog(request);
      await this.#context.wait(COMMIT_RETRY_MS, index);
      return errorCode === 0 || errorCode === ERROR_CODE.INVALID_UPDATE_VERSION
        ? "this node's metadata is behind"
        : `the controller responded with error code ${errorCode}`;
    } catch (error) {
      return asError(error).message;
    }
  }

  /** Yields the segments that overlap a range of offsets and have a record at or after `timestamp`. */
  async *#segments(
    fromOffset: number,
    toOffset: number,
    timestamp = Number.NEGATIVE_INFINITY,
  ): AsyncGenerator<SegmentRef, undefined> {
    const matches = (entry: RemoteEntry) =>
      entry.endOffset > fromOffset && entry.baseOffset < toOffset && entry.maxTimestamp >= timestamp;
    const { prefix, topicId, partition } = this;
    try {
      const childrenOf = this.#context.remote.manifests.under(prefix);
      for await (const segment of segmentsWhere(this.state.entries, childrenOf, matches))
        yield segmentRefOf(prefix, segment);
    } catch (error) {
      this.#context.failed('lookup', { topicId, partition }, error);
      throw error;
    }
  }

  /** Reports corrupt and missing objects as `RemoteTier` requires. */
  async #reading<T>(read: () => Promise<T>): Promise<T> {
    const { storedOffset } = this;
    try {
      return await read();
    } catch (cause) {
      this.#context.crashOnBug(cause);
      if (!isStoreError(cause) || cause.kind === 'unavailable' || cause.kind === 'denied') throw cause;
      // An erasure may have replaced the object during the read.
      if (cause.kind === 'not-found' && this.storedOffset > storedOffset) throw cause;
      // In the wrong bucket or an unmounted directory every object is missing, but nothing is lost.
      if (cause.kind === 'not-found') await this.#context.readMarker();
      throw new KafkaError('CORRUPT_MESSAGE', cause.message, { cause });
    }
  }
}
