/**
 * Lets the leaders of a group take turns at last attempts. Java's share consumer joins the responses of several
 * leaders in one poll, so a record that one leader sends alone could still fail with another leader's bad record.
 *
 * Every failed attempt is stored in the metadata, so the leaders need no messages. A last attempt waits for the
 * earlier retries of all other leaders, and for the last attempts of those with a lower node id. Earlier retries
 * never wait, so this order has no cycle.
 */

import type { MetadataImage } from '../../core/cluster/metadata/image.ts';
import { sharePartitionOf } from '../metadata/sections/share-state.ts';
import { shareConfigOf } from '../metadata/share-config.ts';
import { RANGE_STATE } from '../metadata/share-ranges.ts';

/** A partition waits at most this long, because the records of other leaders may never stop failing. */
export const TURN_WAIT_MS_MAX = 60_000;

interface Member {
  readonly groupId: string;
  readonly memberId: string;
}

/** True if another leader than `nodeId` has a retry for this member that precedes the last attempts of `nodeId`. */
export function hasPrecedingRetry(
  image: MetadataImage,
  { groupId, memberId }: Member,
  nodeId: number,
  jobTimeMs: number,
): boolean {
  const { deliveryCountLimit } = shareConfigOf(image, groupId);
  const assigned = image.groups.get(groupId)?.members.get(memberId)?.assignedPartitions ?? [];
  return assigned.some(({ topicId, partitions }) =>
    partitions.some((partition) => {
      const leader = image.partition(topicId, partition)?.leader ?? -1;
      if (leader < 0 || leader === nodeId) return false;
      return sharePartitionOf(image, groupId, topicId, partition)?.ranges.some(
        ({ state, deliveryCount, retryAtMs }) =>
          state === RANGE_STATE.available &&
          deliveryCount > 0 &&
          retryAtMs <= jobTimeMs + TURN_WAIT_MS_MAX &&
          (leader < nodeId || deliveryCount < deliveryCountLimit - 1),
      );
    }),
  );
}

/** Bounds the time for which the last attempts of one partition wait. */
export class TurnWait {
  #sinceMs = 0;
  #lastMs = Number.NEGATIVE_INFINITY;

  /** Call it when a last attempt is due. Returns true if it must wait. */
  mustWait(isPreceded: boolean, monotonicMs: number): boolean {
    if (monotonicMs - this.#lastMs > TURN_WAIT_MS_MAX) this.#sinceMs = monotonicMs;
    this.#lastMs = isPreceded ? monotonicMs : Number.NEGATIVE_INFINITY;
    return isPreceded && monotonicMs - this.#sinceMs < TURN_WAIT_MS_MAX;
  }
}
