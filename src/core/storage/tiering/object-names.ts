/**
 * Names the objects of tiered storage: `tiers/CLUSTER/TOPIC/PARTITION/OFFSET-INDEX-RANDOM.segment`, or
 * `.manifest`. A name never repeats, so a deposed leader cannot overwrite anything. INDEX is the metadata
 * index at which the upload began, from which the sweeper learns whether it can still be committed.
 */

import type { RemoteEntry } from '../../cluster/metadata/sections/remote-logs.ts';
import type { Random } from '../../platform/ports.ts';
import type { SegmentRef } from '../log/segment-object/reader.ts';

/** The parts of an object's name. */
export interface ParsedName {
  readonly topicId: string;
  readonly partition: number;
  readonly baseOffset: number;
  readonly id: string;
  readonly beginIndex: number;
  readonly isSegment: boolean;
}

const NAME = /^tiers\/[\w-]+\/([\w-]{22})\/(\d+)\/(\d{20})-((\d+)-[0-9a-f]{12})\.(segment|manifest)$/;

/** Returns the prefix of the objects of a cluster, of one of its topics, or of a partition. */
export function prefixOf(...path: [clusterId: string, topicId?: string, partition?: number]): string {
  return `tiers/${path.join('/')}/`;
}

/** Returns the `id` for an object whose upload begins at the metadata index `beginIndex`. */
export function newObjectId(beginIndex: number, random: Random): string {
  return `${beginIndex}-${Array.from(random.bytes(6), (byte) => byte.toString(16).padStart(2, '0')).join('')}`;
}

/** Returns the name of an entry's object, given the prefix of its partition. */
export function nameOf(prefix: string, entry: Pick<RemoteEntry, 'level' | 'id' | 'baseOffset'>): string {
  return `${prefix}${padded(entry.baseOffset)}-${entry.id}.${entry.level === 0 ? 'segment' : 'manifest'}`;
}

/** Describes a segment for the reader of segment objects. */
export function segmentRefOf(prefix: string, segment: RemoteEntry): SegmentRef {
  const { objectBytes, baseOffset, endOffset } = segment;
  return { name: nameOf(prefix, segment), sizeBytes: objectBytes, baseOffset, endOffset };
}

/** Narrows a partition's prefix to the objects whose base offsets may lie between two offsets. */
export function prefixBetween(prefix: string, fromOffset: number, toOffset: number): string {
  let digits = padded(fromOffset);
  while (!padded(toOffset).startsWith(digits)) digits = digits.slice(0, -1);
  return prefix + digits;
}

/** Parses the name of a segment or a manifest. Returns undefined for any other object. */
export function parseName(name: string): ParsedName | undefined {
  const [, topicId, partition, baseOffset, id, beginIndex, kind] = NAME.exec(name) ?? [];
  if (topicId === undefined || id === undefined) return undefined;
  return {
    topicId,
    partition: Number(partition),
    baseOffset: Number(baseOffset),
    id,
    beginIndex: Number(beginIndex),
    isSegment: kind === 'segment',
  };
}

const padded = (offset: number): string => String(offset).padStart(20, '0');
