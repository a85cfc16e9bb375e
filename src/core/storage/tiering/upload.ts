/** Adds segments to a partition's remote tier: first the objects, then the metadata entry that makes them count. */

import {
  acceptsStore,
  type RemoteEntry,
  type RemoteLogImage,
} from '../../cluster/metadata/sections/remote-logs.ts';
import { assert } from '../../platform/assert.ts';
import { pooledBytes } from '../../platform/node-bytes.ts';
import type { Slabs } from '../../platform/slabs.ts';
import { isTimeAgreed } from '../../platform/time/agreed-time.ts';
import { KafkaError } from '../../protocol/errors/errors.ts';
import { splitBatches } from '../../protocol/records/record-batch.ts';
import { decodeProducers } from '../log/checkpoints/checkpoint-format.ts';
import { batchFrom } from '../log/compaction/rest-of-batch.ts';
import type { PartitionLog } from '../log/partition-log.ts';
import { isPlausible } from '../log/retention/retention.ts';
import type { SegmentFooter, SegmentState } from '../log/segment-object/footer.ts';
import { readFooter } from '../log/segment-object/reader.ts';
import { writeSegmentObject } from '../log/segment-object/writer.ts';
import type { TieringContext } from './context.ts';
import { trimmed, withSegment } from './entry-tree.ts';
import { TIERING_METRICS } from './metrics.ts';
import { nameOf, newObjectId, parseName, segmentRefOf } from './object-names.ts';
import type { RemoteLog } from './remote-log.ts';

/** Limits the work that a failure or a leader change wastes. */
const OBJECT_BYTES_MAX = 256 * 1024 * 1024;
const READ_BYTES = 1024 * 1024;

/** A tiered partition during one term of this node's leadership. */
export interface LedPartition {
  readonly log: PartitionLog;
  readonly remote: RemoteLog;
  readonly leaderEpoch: number;
}

/** The resources that the uploads of a node share. */
export interface UploadResources {
  readonly slabs: Pick<Slabs, 'releaseAll'>;
  /** Waits until the node's upload quota allows these bytes. */
  throttle(bytes: number): Promise<void>;
}

/** Returns the size at which a segment object ends. Retention deletes whole objects. */
export const objectBytesOf = (log: PartitionLog): number =>
  Math.min(log.config.segmentBytes, OBJECT_BYTES_MAX);

/** One attempt to extend the remote tier from where it ends now. */
export class Upload {
  readonly #context: TieringContext;
  readonly #led: LedPartition;
  /** The metadata index at which the upload began. It cannot be committed once the fence is above this index. */
  readonly #beginIndex: number;
  /** The remote tier at `#beginIndex`. Invariant: a copy starts at its end offset, and holds only stable records. */
  readonly #before: RemoteLogImage;

  constructor(context: TieringContext, led: LedPartition) {
    this.#context = context;
    this.#led = led;
    this.#beginIndex = context.host.image().index;
    this.#before = led.remote.state;
  }

  /**
   * Uploads one segment of the records below `endOffset`, which must not exceed the last stable offset. Replicas
   * roll their segments at different offsets, so the upload may begin in the middle of a local one.
   */
  async copy(endOffset: number, resources: UploadResources): Promise<void> {
    const { host, signal } = this.#context;
    const { log, remote, leaderEpoch } = this.#led;
    const baseOffset = this.#before.endOffset;
    const stableOffset = log.lastStableOffset;
    assert(baseOffset < endOffset, 'an upload extends the remote tier', { baseOffset, endOffset });
    // A deposed leader may have truncated its log since it chose `endOffset`. It cannot commit the upload.
    if (remote.isLedIn(leaderEpoch))
      assert(endOffset <= stableOffset, 'only stable records are uploaded', { endOffset, stableOffset });
    this.#context.checkOwner();
    const storeId = await this.#context.verifyStore();
    remote.onUploadBegun();
    const id = newObjectId(this.#beginIndex, host.random);
    const written = await writeSegmentObject(
      this.#context.remote.store,
      nameOf(remote.prefix, { level: 0, id, baseOffset }),
      this.#runs(endOffset, resources),
      (range) => this.#stateOf(baseOffset, range.endOffset),
      { signal },
    );
    host.meter?.counter(TIERING_METRICS.uploadedBytes).add(written.sizeBytes);
    host.meter?.counter(TIERING_METRICS.uploadedSegments).add();
    await this.#commit([this.#entryOf(id, baseOffset, written.sizeBytes, written)], storeId);
  }

  /**
   * Joins the tiers when the local log starts after the remote end. After `odradek quorum recover`, the metadata
   * may have lost the latest uploads, whose objects are then committed again. If there are no such objects,
   * retention deleted the records in between, for example before tiered storage was enabled.
   */
  async closeGap(): Promise<void> {
    const { log, remote } = this.#led;
    const { localLogStartOffset, topicId, partition } = log;
    this.#context.checkOwner();
    const storeId = await this.#context.verifyStore();
    const segments = await this.#uncommittedUpTo(localLogStartOffset);
    const startOffset = segments[0]?.baseOffset ?? localLogStartOffset;
    const { logger } = this.#context.host;
    const fields = { topicId, partition, remoteEndOffset: this.#before.endOffset, startOffset };
    if (startOffset > this.#before.endOffset) {
      await remote.trim(startOffset, log.epochAt(startOffset - 1), false);
      if (this.#before.entries.length > 0)
        logger.warn(fields, 'Dropped remote segments, because the records that followed them were deleted');
    }
    if (segments.length === 0) return;
    await this.#commit(segments, storeId);
    logger.warn(
      { ...fields, segments: segments.length },
      'Recovered remote segments that the metadata had lost',
    );
  }

  /** Replaces the oldest entry with one that has no deleted records. The sweeper then deletes its objects. */
  async eraseDeleted(resources: UploadResources): Promise<void> {
    const { remote, leaderEpoch } = this.#led;
    const [oldest] = this.#before.entries;
    if (!oldest) return;
    this.#context.checkOwner();
    const storeId = await this.#context.verifyStore();
    remote.onUploadBegun();
    const rest = await this.#restOf(oldest, resources);
    await remote.commit(
      leaderEpoch,
      (state) =>
        state.fenceIndex <= this.#beginIndex && state.entries[0]?.id === oldest.id
          ? { ...state, entries: state.entries.with(0, rest) }
          : undefined,
      () => ({ storeId, beginIndex: this.#beginIndex }),
    );
  }

  /** Writes the part of an entry from the start offset on: at most one segment, and one manifest of each level. */
  async #restOf(entry: RemoteEntry, resources: UploadResources): Promise<RemoteEntry> {
    const { startOffset } = this.#before;
    if (entry.baseOffset >= startOffset) return entry;
    const { host, signal } = this.#context;
    const { store, reader, manifests } = this.#context.remote;
    const { prefix, childrenOf } = this.#led.remote;
    const id = newObjectId(this.#beginIndex, host.random);
    if (entry.level > 0) {
      const [first, ...others] = (await childrenOf(entry)).filter(({ endOffset }) => endOffset > startOffset);
      assert(first, 'a manifest in use reaches the start offset');
      return manifests.write(prefix, id, [await this.#restOf(first, resources), ...others]);
    }
    const source = segmentRefOf(prefix, entry);
    async function* runs(): AsyncGenerator<Uint8Array> {
      for (let offset = startOffset; offset < entry.endOffset;) {
        const { records, nextOffset } = await reader.read(source, offset, READ_BYTES, entry.endOffset);
        const run = copyOf(await startingAt(offset, records));
        await resources.throttle(run.length);
        yield run;
        offset = nextOffset;
      }
    }
    const footer = await reader.footer(source);
    const state = {
      ...footer,
      aborted: footer.aborted.filter(({ lastOffset }) => lastOffset >= startOffset),
    };
    const name = nameOf(prefix, { level: 0, id, baseOffset: startOffset });
    const written = await writeSegmentObject(store, name, runs(), () => state, { signal });
    host.meter?.counter(TIERING_METRICS.uploadedBytes).add(written.sizeBytes);
    const { endOffset, writtenMs } = entry;
    return { ...this.#entryOf(id, startOffset, written.sizeBytes, written), endOffset, writtenMs };
  }

  async *#runs(endOffset: number, { slabs, throttle }: UploadResources): AsyncGenerator<Uint8Array> {
    const { log, remote, leaderEpoch } = this.#led;
    const targetBytes = objectBytesOf(log);
    let bytes = 0;
    for (let offset = this.#before.endOffset; offset < endOffset && bytes < targetBytes;) {
      if (!remote.isLedIn(leaderEpoch)) throw new KafkaError('NOT_LEADER_OR_FOLLOWER', 'the leader changed');
      const { records, nextOffset } = await log.read(
        offset,
        Math.min(READ_BYTES, targetBytes - bytes),
        endOffset,
      );
      if (records.length === 0)
        throw new KafkaError('OFFSET_OUT_OF_RANGE', `the log has no batch at offset ${offset}`);
      // The store keeps the bytes until it has sent them, so they must not be in memory that the log reuses.
      const run = copyOf(bytes === 0 ? await startingAt(offset, records) : records);
      slabs.releaseAll(records);
      if (bytes > 0 && bytes + run.length > log.config.segmentBytes) return;
      offset = nextOffset;
      bytes += run.length;
      await throttle(run.length);
      yield run;
    }
  }

  async #stateOf(baseOffset: number, endOffset: number): Promise<SegmentState> {
    const { log } = this.#led;
    const firstEpoch = log.epochAt(baseOffset);
    return {
      epochs: log.epochs.filter(({ epoch, startOffset }) => epoch >= firstEpoch && startOffset < endOffset),
      producers: decodeProducers(log.producerSnapshot(endOffset))?.producers,
      aborted: await log.abortedBetween(Math.max(baseOffset, log.logStartOffset), endOffset),
    };
  }

  #entryOf(
    id: string,
    baseOffset: number,
    objectBytes: number,
    { endOffset, dataBytes, maxTimestamp }: Pick<SegmentFooter, 'endOffset' | 'dataBytes' | 'maxTimestamp'>,
  ): RemoteEntry {
    const { clock } = this.#context.host;
    const nowMs = Math.floor(clock.wallMs());
    const timestamp = Math.min(maxTimestamp, Number.MAX_SAFE_INTEGER);
    // To a clock that is behind, every timestamp seems to be in the future.
    const isUsable = isTimeAgreed(clock)
      ? isPlausible(timestamp, this.#led.log.config, nowMs)
      : timestamp >= 0;
    return {
      level: 0,
      id,
      baseOffset,
      endOffset,
      sizeBytes: dataBytes,
      objectBytes,
      maxTimestamp: timestamp,
      writtenMs: isUsable ? timestamp : nowMs,
    };
  }

  /** Returns the longest chain of uncommitted segments that reaches `offset` and agrees with the local log. */
  async #uncommittedUpTo(offset: number): Promise<RemoteEntry[]> {
    const { log, remote } = this.#led;
    const { signal } = this.#context;
    const { store } = this.#context.remote;
    const found: RemoteEntry[] = [];
    for await (const { name, sizeBytes } of store.list(remote.prefix, { signal })) {
      const object = parseName(name);
      if (!object?.isSegment || object.beginIndex < this.#before.fenceIndex) continue;
      const { id, baseOffset } = object;
      if (baseOffset < this.#before.endOffset || baseOffset >= offset) continue;
      const footer = await readFooter(
        store,
        { name, sizeBytes, baseOffset, endOffset: baseOffset },
        { signal },
      );
      // From its start on the local log counts, because it may have taken another course since.
      const endOffset = Math.min(footer.endOffset, offset);
      const epoch = log.epochAt(endOffset - 1);
      if (epoch < 0 || epoch === footer.epochs.findLast(({ startOffset }) => startOffset < endOffset)?.epoch)
        found.push(this.#entryOf(id, baseOffset, sizeBytes, { ...footer, endOffset }));
    }
    // From the newest to the oldest, note each segment from which a chain leads to the local log.
    const byBase = new Map<number, RemoteEntry>();
    let oldest: RemoteEntry | undefined;
    for (const segment of found.sort((a, b) => b.baseOffset - a.baseOffset)) {
      if (segment.endOffset < offset && !byBase.has(segment.endOffset)) continue;
      byBase.set(segment.baseOffset, segment);
      oldest = segment;
    }
    const chain: RemoteEntry[] = [];
    for (let segment = oldest; segment; segment = byBase.get(segment.endOffset)) chain.push(segment);
    return chain;
  }

  async #commit(segments: readonly RemoteEntry[], verifiedStoreId: string): Promise<void> {
    const { log, remote, leaderEpoch } = this.#led;
    const { host } = this.#context;
    const beginIndex = this.#beginIndex;
    // The fence moves when another upload commits, such as an earlier attempt that seemed to have failed.
    const isFenced = (state: RemoteLogImage) => state.fenceIndex > beginIndex;
    if (isFenced(remote.state)) return;
    let { entries } = remote.state;
    for (const segment of segments)
      entries = await withSegment(entries, segment, (children) =>
        this.#context.remote.manifests.write(remote.prefix, newObjectId(beginIndex, host.random), children),
      );
    const endOffset = segments.at(-1)?.endOffset;
    assert(endOffset !== undefined, 'an upload commits at least one segment');
    const content = { startOffset: 0, endOffset, lastEpoch: log.epochAt(endOffset - 1), entries };
    // During a cluster's first uploads, several nodes mark the store, and the first commit selects the marker.
    for (let storeId = verifiedStoreId; ; storeId = await this.#context.verifyStore()) {
      const isOtherStore = () => !acceptsStore(host.image(), storeId);
      await remote.commit(
        leaderEpoch,
        // DeleteRecords may have moved the start into the new segments, or past them.
        (state) =>
          isFenced(state) || isOtherStore()
            ? undefined
            : trimmed(content, state.startOffset, state.lastEpoch),
        () => ({ storeId, beginIndex }),
      );
      if (isFenced(remote.state)) return;
    }
  }
}

/** DeleteRecords can move the log start into a batch, whose earlier records must not be uploaded. */
async function startingAt(offset: number, records: readonly Uint8Array[]): Promise<Uint8Array[]> {
  const [first, ...others] = records.flatMap(splitBatches);
  if (!first) throw new KafkaError('OFFSET_OUT_OF_RANGE', `there is no batch at offset ${offset}`);
  return [await batchFrom(first, offset), ...others];
}

function copyOf(parts: readonly Uint8Array[]): Uint8Array {
  const copy = pooledBytes(parts.reduce((sum, part) => sum + part.length, 0));
  let position = 0;
  for (const part of parts) {
    copy.set(part, position);
    position += part.length;
  }
  return copy;
}
