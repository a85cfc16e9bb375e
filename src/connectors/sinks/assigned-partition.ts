/** The progress of a sink in one partition, and the offset that it commits for it. */

import {
  DEAD_LETTERS_PREFIX,
  DEFERRED_PREFIX,
  deferredOf,
  NEXT_FILE_PREFIX,
  withPause,
} from '../../core/client/sink-commits.ts';
import type { TopicLineage } from '../../core/protocol/messages/topic-origins.ts';
import type { Pause } from './pauses.ts';
import type { SinkPartition } from './store.ts';

/** An offset of the sink's group. Its metadata never shows a pause. */
export interface GroupOffset {
  readonly offset: number;
  readonly metadata: string | null;
}

/** A partition currently assigned to this process. */
export interface AssignedPartition extends SinkPartition {
  readonly lineage: TopicLineage;
  /** The offset after the last record read. */
  read: number;
  /** Every record before this offset is durably stored or rejected. */
  stored: number;
  /** Undefined if the group has no offset, or one whose metadata must be replaced. */
  committed: GroupOffset | undefined;
  /** The metadata that the group has, including a pause. Null forces a commit. */
  published: string | null;
  /**
   * The offset metadata to commit after records went to the dead-letter topic. It signals that the group's
   * offset is ahead of the offset kept in the destination (see `markOf`).
   */
  mark: string | null;
  /** The destination has the records before this offset, so they are read only for their dead letters. */
  recheckEnd: number;
  /** Set from a failure until an attempt succeeds. */
  pause: Pause | undefined;
  /** The monotonic time at which the destination is next compared with the partition's progress. */
  checkAtMs: number;
  /** True if the store's position has gone back, so that the partition must start again. */
  isRewound: boolean;
  /** The metadata for which the store found no position when it last retried this partition. */
  notFound: string | null;
}

/**
 * Adds the partition's pause to its metadata where that is safe. After a kill, a sink of an earlier release cannot read
 * what follows a pause, so it would repeat the dead letters named there, or the records of an uploaded file.
 */
export function shownMetadata(
  { pause, notFound }: AssignedPartition,
  metadata: string | null,
): string | null {
  const isFileAbsent = metadata === notFound && pause?.code === 'STORE_REFUSES';
  const isNeeded =
    metadata?.startsWith(DEAD_LETTERS_PREFIX) || (metadata?.startsWith(NEXT_FILE_PREFIX) && !isFileAbsent);
  return isNeeded ? metadata : withPause(metadata, pause);
}

/**
 * Returns the offset that the group should have, or undefined if that is not known yet. `position` is that of the
 * consumer, and `plain` is the metadata if there are neither dead letters nor deferred records to show.
 */
export function groupOffsetOf(
  { read, stored, committed, mark, pause }: AssignedPartition,
  position: number | undefined,
  deferredCount: number,
  plain: string,
): GroupOffset | undefined {
  // The consumer is still looking up where `from` starts.
  if (read === 0 && position === undefined) return committed;
  // If everything is stored, commit the consumer's position, which also skips trailing transaction markers.
  const offset = read === stored ? Math.max(stored, position ?? 0) : stored;
  const deferred = mark === null ? deferredCount : 0;
  if (committed && offset <= committed.offset && (pause || deferred === deferredOf(committed.metadata)))
    return committed;
  return { offset, metadata: mark ?? (deferred > 0 ? DEFERRED_PREFIX + deferred : plain) };
}
