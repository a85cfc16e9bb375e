/**
 * The virtual log of `__consumer_offsets`, generated from the metadata image. Like a compacted log, it holds
 * each group's newest commit per partition, the group's state, and recent tombstones. A consumer at the end of
 * the log sees each later commit once.
 */

import type { GroupImage, MetadataImage } from '../../../cluster/metadata/image.ts';
import { resolveTopic } from '../../../cluster/metadata/resolve-topic.ts';
import { offsetsPartitionOf } from '../../../cluster/metadata/sections/groups.ts';
import { endOfRun } from '../../../cluster/metadata/sections/offset-tombstones.ts';
import type { Clock } from '../../../platform/ports.ts';
import { ERROR_CODE } from '../../../protocol/errors/errors.ts';
import { stampBatch } from '../../../protocol/records/record-batch.ts';
import { RecordBatchBuilder, type RecordInput } from '../../../protocol/records/record-batch-builder.ts';
import type { ListedOffset } from '../../../storage/replication/partition-reader.ts';
import type { VirtualRead, VirtualTopic } from '../virtual-topics.ts';
import { groupRecordOffsets } from './group-record-offsets.ts';
import { type Commit, commitRecord, commitTombstone, groupRecord, groupTombstone } from './records.ts';

/**
 * The maximum delay until consumers see a new commit. A refresh scans every group, which is too expensive to
 * do for each commit.
 */
export const REFRESH_MS = 100;
/** The group whose tombstone fills the last offset if its record is gone. */
const PLACEHOLDER_GROUP = '__deleted_group';
const NO_LEADER_EPOCH = -1;
const OFFSET_DELTA_MAX = 0x7fff_ffff;

/** The special negative timestamps with which ListOffsets requests a position in the log. */
const LATEST_TIMESTAMP = -1;
const MAX_TIMESTAMP = -3;
const EARLIEST_TIMESTAMPS: ReadonlySet<number> = new Set([-2, -4]);

type Offsets = GroupImage['offsets'];

interface Entry {
  readonly logOffset: number;
  readonly record: () => RecordInput;
}

export class OffsetsLog implements VirtualTopic {
  readonly #newestImage: () => MetadataImage;
  readonly #clock: Clock;
  #image: MetadataImage | undefined;
  #refreshedAtMs = 0;
  /** The consumer groups in each partition of `__consumer_offsets`, computed on the first read. */
  #groups: readonly (readonly GroupImage[])[] | undefined;
  /**
   * Caches the highest log offset of a group's commits, keyed by the group's map of committed offsets. Each
   * commit creates a new map, so a cache entry never becomes stale.
   */
  readonly #lastOffsets = new WeakMap<Offsets, number>();

  constructor(newestImage: () => MetadataImage, clock: Clock) {
    this.#newestImage = newestImage;
    this.#clock = clock;
  }

  /**
   * Reads whole batches of up to `bytesMax` bytes, but at least one record if there is any. Returns undefined if
   * there is no such partition.
   */
  read(partition: number, offset: number, bytesMax: number): VirtualRead | undefined {
    const image = this.#view();
    const endOffset = image.offsetsLogEnds[partition];
    if (endOffset === undefined) return undefined;
    // An offset past the end is not an error: the consumer may have read from a broker with newer metadata.
    if (offset >= endOffset || bytesMax <= 0) return { endOffset, records: [] };
    // The metadata does not record the time of a deletion.
    const nowMs = this.#clock.wallMs();
    const tombstones = tombstonesFrom(image, partition, offset, nowMs);
    const entries = withGroups(image, this.#commitsFrom(image, partition, offset), tombstones, offset);
    // Monitors such as kminion are ready once they have received the record at the last offset. It is missing if, for
    // example, it was deleted before the feature level had tombstones.
    if (entries.at(-1)?.logOffset !== endOffset - 1)
      entries.push({ logOffset: endOffset - 1, record: () => groupTombstone(PLACEHOLDER_GROUP, nowMs) });
    return { endOffset, records: [batchOf(entries, bytesMax)] };
  }

  listOffset(partitionIndex: number, timestamp: number): ListedOffset {
    const image = this.#view();
    const listed = { partitionIndex, errorCode: ERROR_CODE.NONE, timestamp: -1, offset: -1, leaderEpoch: -1 };
    if (timestamp === LATEST_TIMESTAMP)
      return { ...listed, offset: image.offsetsLogEnds[partitionIndex] ?? -1 };
    if (EARLIEST_TIMESTAMPS.has(timestamp)) return { ...listed, offset: 0 };
    const committed = this.#commitsFrom(image, partitionIndex, 0).map((commit) => commit.committed);
    const times = committed.map(({ commitTimestampMs }) => commitTimestampMs);
    const wantedMs = timestamp === MAX_TIMESTAMP ? times.reduce((a, b) => Math.max(a, b), 0) : timestamp;
    const found = timestamp < MAX_TIMESTAMP ? undefined : committed[times.findIndex((ms) => ms >= wantedMs)];
    return found ? { ...listed, timestamp: found.commitTimestampMs, offset: found.logOffset } : listed;
  }

  #view(): MetadataImage {
    const nowMs = this.#clock.monotonicMs();
    if (this.#image && nowMs - this.#refreshedAtMs < REFRESH_MS) return this.#image;
    const image = this.#newestImage();
    if (image.groups !== this.#image?.groups) this.#groups = undefined;
    this.#image = image;
    this.#refreshedAtMs = nowMs;
    return image;
  }

  /** Returns the commits in a partition of `__consumer_offsets` from `offset` onwards, in log order. */
  #commitsFrom(image: MetadataImage, partition: number, offset: number): Commit[] {
    this.#groups ??= byPartition(image);
    const found: Commit[] = [];
    for (const { id: groupId, offsets } of this.#groups[partition] ?? []) {
      if (this.#lastOffsetOf(offsets) < offset) continue;
      for (const [topicId, ofTopic] of offsets) {
        const topic = resolveTopic(image, topicId, '')?.name;
        if (topic === undefined) continue;
        for (const [index, committed] of ofTopic)
          if (committed.logOffset >= offset)
            found.push({ groupId, topicId, topic, partition: index, committed });
      }
    }
    return found.sort((a, b) => a.committed.logOffset - b.committed.logOffset);
  }

  #lastOffsetOf(offsets: Offsets): number {
    let last = this.#lastOffsets.get(offsets);
    if (last !== undefined) return last;
    last = -1;
    for (const ofTopic of offsets.values())
      for (const { logOffset } of ofTopic.values()) if (logOffset > last) last = logOffset;
    this.#lastOffsets.set(offsets, last);
    return last;
  }
}

function byPartition({ groups, offsetsLogEnds }: MetadataImage): GroupImage[][] {
  const partitions = offsetsLogEnds.map((): GroupImage[] => []);
  for (const group of groups.values())
    if (group.offsets.size > 0) partitions[offsetsPartitionOf(group.id)]?.push(group);
  return partitions;
}

/** Returns the tombstones from offset `from` onwards, except for keys that exist again. */
function tombstonesFrom(image: MetadataImage, partition: number, from: number, timestamp: number): Entry[] {
  const entries: Entry[] = [];
  for (const run of image.offsetTombstones.get(partition)?.runs ?? []) {
    if (endOfRun(run) <= from) continue;
    const { groupId, topic, partitions, logOffset } = run;
    const group = image.groups.get(groupId);
    if (topic === null) {
      if (!group?.offsets.size) entries.push({ logOffset, record: () => groupTombstone(groupId, timestamp) });
      continue;
    }
    const committed = group?.offsets.get(image.topicIds.get(topic) ?? '');
    for (const [i, index] of partitions.entries())
      if (logOffset + i >= from && !committed?.has(index))
        entries.push({
          logOffset: logOffset + i,
          record: () => commitTombstone(groupId, topic, index, timestamp),
        });
  }
  return entries;
}

/** Merges the groups' metadata records with the commits and tombstones from offset `from` onwards. */
function withGroups(
  image: MetadataImage,
  commits: readonly Commit[],
  tombstones: readonly Entry[],
  from: number,
): Entry[] {
  const { groups } = image;
  // A group that never had members gets no group metadata record.
  const hasRecord = (groupId: string): boolean => (groups.get(groupId)?.groupEpoch ?? 0) > 0;
  const taken = new Set(tombstones.map(({ logOffset }) => logOffset));
  const assigned = groupRecordOffsets(commits, from, hasRecord, taken);
  const entries = commits.map((commit): Entry => {
    return { logOffset: commit.committed.logOffset, record: () => commitRecord(commit) };
  });
  for (const { logOffset, newest } of assigned) {
    const group = groups.get(newest.groupId);
    const { commitTimestampMs } = newest.committed;
    if (group) entries.push({ logOffset, record: () => groupRecord(group, image, commitTimestampMs) });
  }
  return entries.concat(tombstones).sort((a, b) => a.logOffset - b.logOffset);
}

function batchOf(entries: readonly Entry[], bytesMax: number): Uint8Array {
  const baseOffset = entries[0]?.logOffset ?? 0;
  const batch = new RecordBatchBuilder({ sizeBytesMax: bytesMax });
  for (const { logOffset, record } of entries) {
    const delta = logOffset - baseOffset;
    if (delta > OFFSET_DELTA_MAX || !batch.tryAppend(record(), delta)) break;
  }
  const bytes = batch.build();
  stampBatch(bytes, 0, baseOffset, NO_LEADER_EPOCH);
  return bytes;
}
