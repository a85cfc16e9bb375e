/**
 * The backup layer copies a running cluster to an object store and back. It is a client of the cluster, and
 * does I/O only through ports. This file defines the two JSON documents of docs/internals/backup-format.md.
 */

import * as z from 'zod';
import { crc32c } from '../../core/protocol/bytes/crc32c.ts';
import type { AbortedTransaction } from '../../core/storage/log/producers/transactions.ts';
import { corruptObject, isObjectName } from '../../core/storage/object-store/object-store.ts';
import { BackupError } from './errors.ts';

/** Consecutive offsets. `endOffset` is exclusive. */
export interface OffsetRange {
  readonly baseOffset: number;
  readonly endOffset: number;
}

const FORMAT = 'odradek-backup';
const VERSION = 1;

const count = z.int().min(0);
const stored = { name: z.string().refine(isObjectName), sizeBytes: count, checksum: count };

const segment = z.object({
  ...stored,
  baseOffset: count,
  endOffset: count,
  maxTimestamp: z.number(),
  /** The records outside control batches, including aborted ones. Earlier releases did not count them. */
  recordCount: count.optional(),
});

const partition = z.object({
  partition: count,
  /** The log start offset. The first segment may begin below it. */
  startOffset: count,
  /** The last stable offset. Later backups share only the segments that end at or below it. */
  stableOffset: count,
  endOffset: count,
  /** The leader epoch of the last record. Together with `endOffset`, it identifies the log's history. */
  lastEpoch: z.int(),
  isCompacted: z.boolean(),
  segments: z.array(segment),
  /** The transactions that have records, but no marker, below `endOffset`. */
  openTransactions: z.array(z.object({ producerId: count, firstOffset: count, isCommitted: z.boolean() })),
  /** The offsets that were corrupt in the cluster. The segments cover them with batches without records. */
  gaps: z.array(z.object({ baseOffset: count, endOffset: count })).optional(),
  /** Compaction may have removed records below this offset. */
  compactedOffset: count.optional(),
});

const contents = z.object({
  id: z.string(),
  clusterId: z.string(),
  /** The time of the state that the backup holds, by the controller's clock. */
  timeMs: count,
  topics: z.array(z.object({ name: z.string(), topicId: z.string(), partitions: z.array(partition) })),
  /** The topics that the metadata describes, but whose records were left out on request. */
  excludedTopics: z.array(z.string()).optional(),
  /** The earlier backups with this cluster id that another lineage, such as a copy of the cluster, created. */
  foreignIds: z.array(z.string()).optional(),
});

const manifest = contents.extend({
  featureLevel: count,
  metadata: z.object({ ...stored, index: count }),
  /** True if the manifest and the metadata have a second copy. */
  hasSpares: z.boolean().optional(),
});

/** `isStopped` is true if the backup's process will write nothing more. */
const checkpoint = contents.extend({ isStopped: z.boolean() });

const envelope = z.object({ format: z.literal(FORMAT), version: count }).loose();

/** A segment object of a backup. */
export type SegmentBackup = z.infer<typeof segment>;
/** The records of one partition. */
export type PartitionBackup = z.infer<typeof partition>;
/** Describes a complete backup. */
export type Manifest = z.infer<typeof manifest>;
/** Lists what an incomplete backup has copied, or intends to share with an earlier backup. */
export type Checkpoint = z.infer<typeof checkpoint>;

const jsonOf = (value: unknown): Uint8Array => new TextEncoder().encode(JSON.stringify(value));

/** Encodes a manifest or a checkpoint. */
export function encodeDocument(backup: Manifest | Checkpoint): Uint8Array {
  return jsonOf({ format: FORMAT, version: VERSION, checksum: crc32c(jsonOf(backup)), backup });
}

/** Decodes the object `name` as a manifest. @throws ObjectStoreError, BackupError */
export function decodeManifest(name: string, bytes: Uint8Array): Manifest {
  const decoded = decode(manifest, name, bytes);
  const uncovered = uncoveredPartition(decoded);
  if (uncovered !== undefined) throw corruptObject(name, `its segments do not cover ${uncovered}`);
  return decoded;
}

/** Names the first partition that is missing, or whose segments do not cover its offsets exactly. */
export function uncoveredPartition({ topics }: Manifest): string | undefined {
  for (const topic of topics)
    for (const [index, each] of topic.partitions.entries())
      if (each.partition !== index || !isCovered(each)) return `${topic.name}-${index}`;
  return undefined;
}

/** Decodes the object `name` as a checkpoint. @throws ObjectStoreError, BackupError */
export function decodeCheckpoint(name: string, bytes: Uint8Array): Checkpoint {
  return decode(checkpoint, name, bytes);
}

function decode<T>(schema: z.ZodType<T>, name: string, bytes: Uint8Array): T {
  let outer: z.infer<typeof envelope>;
  try {
    outer = envelope.parse(JSON.parse(new TextDecoder().decode(bytes)));
  } catch {
    throw corruptObject(name, `it is not a JSON document in the format ${FORMAT}`);
  }
  if (outer.version !== VERSION)
    throw new BackupError(
      'UNSUPPORTED',
      `${name} has format version ${outer.version}, and this release reads version ${VERSION}; upgrade Odradek`,
    );
  if (outer.checksum !== crc32c(jsonOf(outer.backup)))
    throw corruptObject(name, 'its checksum does not match');
  const parsed = schema.safeParse(outer.backup);
  if (parsed.success) return parsed.data;
  throw corruptObject(name, `its field ${parsed.error.issues[0]?.path.join('.')} is invalid`);
}

function isCovered({ startOffset, endOffset, segments }: PartitionBackup): boolean {
  let offset = Math.min(startOffset, segments[0]?.baseOffset ?? startOffset);
  for (const each of segments) {
    if (each.baseOffset !== offset || each.endOffset <= offset) return false;
    offset = each.endOffset;
  }
  return offset === endOffset && startOffset <= endOffset;
}

/** Returns the segments of all partitions. */
export function segmentsOf({ topics }: Pick<Manifest, 'topics'>): SegmentBackup[] {
  return topics.flatMap(({ partitions }) => partitions.flatMap(({ segments }) => segments));
}

/** Returns every data object that a backup refers to. */
export function objectsOf(backup: Manifest | Checkpoint): Pick<SegmentBackup, 'name' | 'sizeBytes'>[] {
  return [...('metadata' in backup ? [backup.metadata] : []), ...segmentsOf(backup)];
}

/** Offsets of a partition that were corrupt in the cluster. `endOffset` is exclusive. */
export interface BackupGap {
  readonly topic: string;
  readonly partition: number;
  readonly baseOffset: number;
  readonly endOffset: number;
}

/** Returns the gaps of all partitions. */
export function gapsOf({ topics }: Pick<Manifest, 'topics'>): BackupGap[] {
  return topics.flatMap(({ name: topic, partitions }) =>
    partitions.flatMap(({ partition, gaps = [] }) => gaps.map((gap) => ({ topic, partition, ...gap }))),
  );
}

/** True if `later` is a backup of the cluster that took `earlier`, and not of a copy of that cluster. */
export function descendsFrom(later: Manifest, earlier: Pick<Manifest, 'id' | 'clusterId'>): boolean {
  return later.clusterId === earlier.clusterId && !later.foreignIds?.includes(earlier.id);
}

/** Returns the total size of objects. */
export function bytesOf(objects: readonly { readonly sizeBytes: number }[]): number {
  return objects.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
}

/** Adds the transactions that were open and uncommitted at the cut to the aborted ones of a segment's footer. */
export function abortedIn(
  { openTransactions, endOffset }: PartitionBackup,
  inFooter: readonly AbortedTransaction[],
): AbortedTransaction[] {
  const unfinished = openTransactions
    .filter(({ isCommitted }) => !isCommitted)
    .map(({ producerId, firstOffset }) => ({ producerId, firstOffset, lastOffset: endOffset }));
  return [...inFooter, ...unfinished].sort((a, b) => a.firstOffset - b.firstOffset);
}
