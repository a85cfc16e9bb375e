/**
 * Decides how a follower handles a fetch response for one partition, without I/O. Each instance lasts for one
 * leader epoch.
 *
 * The order of checks matters. Stale responses are dropped first, and divergence is handled next. Records and
 * the high watermark are accepted only from a response that matches the log end (KAFKA-14704).
 */

import { assert } from '../../platform/assert.ts';
import { ERROR_CODE } from '../../protocol/errors/errors.ts';
import type { FetchResponse } from '../../protocol/messages/fetch.ts';
import type { EpochStart } from '../log/leader-epochs.ts';
import { truncationOffset } from './divergence.ts';
import type { LogView } from './types.ts';

export type FetchedPartition = FetchResponse['responses'][number]['partitions'][number];

/**
 * The position that a follower sends with a fetch. Everything below `fetchOffset` is durable here, and the
 * last record below it has the epoch `lastFetchedEpoch`.
 */
export interface FetchPosition {
  readonly currentLeaderEpoch: number;
  readonly fetchOffset: number;
  readonly lastFetchedEpoch: number;
}

export type FollowerAction =
  /** Ignore the response, because the fetch position or its leader epoch is out of date. */
  | { readonly kind: 'drop' }
  /** The logs diverge: truncate, then fetch again. The response's high watermark is ignored. */
  | { readonly kind: 'truncate'; readonly offset: number }
  /**
   * The leader's log does not continue the local one. Discard the local log and restart it at the leader's
   * log start offset, with the leader epoch and producer states that the leader sent for that offset.
   */
  | {
      readonly kind: 'reset';
      readonly offset: number;
      readonly epochBefore: number;
      readonly producerSnapshot: Uint8Array | undefined;
      readonly remoteEpochs?: readonly EpochStart[] | undefined;
    }
  /**
   * Append the fetched records, if any, then advance the high watermark and log start offset
   * (`progressAfterAppend`).
   */
  | { readonly kind: 'append'; readonly records: readonly Uint8Array[] }
  /**
   * The leader lacks the committed records from `offset` on, so keep them. If the log `isForked`, the leader has
   * committed other records at those offsets, and neither log can replace the other.
   */
  | { readonly kind: 'keep'; readonly offset: number; readonly isForked: boolean }
  /** The log must start over, but an ISR or ELR member may be elected. Ask the controller to remove this one first. */
  | { readonly kind: 'resign' }
  /** Retry the fetch after a backoff. */
  | { readonly kind: 'backOff'; readonly errorCode: number };

export class PartitionFollowerCore {
  readonly leaderId: number;
  readonly leaderEpoch: number;
  readonly #log: LogView;

  constructor(leaderId: number, leaderEpoch: number, log: LogView) {
    this.leaderId = leaderId;
    this.leaderEpoch = leaderEpoch;
    this.#log = log;
  }

  /**
   * Returns the position for the next fetch. The log must be synced first, because the leader treats all
   * records below the fetch offset as durable.
   */
  position(): FetchPosition {
    return {
      currentLeaderEpoch: this.leaderEpoch,
      fetchOffset: this.#log.logEndOffset,
      lastFetchedEpoch: this.#log.latestEpoch,
    };
  }

  /**
   * @param uncleanEpoch The leader epoch of the last unclean election. Committed records from before it may be void.
   * @param isEligible True if this replica is in the ISR or the ELR.
   */
  onResponse(
    sentPosition: FetchPosition,
    response: FetchedPartition,
    uncleanEpoch = Number.POSITIVE_INFINITY,
    isEligible = false,
  ): FollowerAction {
    if (!this.#isCurrentPosition(sentPosition)) return { kind: 'drop' };
    if (response.errorCode === ERROR_CODE.OFFSET_OUT_OF_RANGE) return this.#onOutOfRange(response);
    if (response.errorCode === ERROR_CODE.OFFSET_MOVED_TO_TIERED_STORAGE)
      return this.#onOutOfRange({ ...response, logStartOffset: response.snapshotId?.endOffset ?? -1 });
    if (response.errorCode !== ERROR_CODE.NONE) return { kind: 'backOff', errorCode: response.errorCode };
    if (response.divergingEpoch.epoch >= 0) {
      const offset = truncationOffset(this.#log, response.divergingEpoch);
      const { localLogStartOffset, highWatermark, latestEpoch } = this.#log;
      const lostOffset = Math.max(offset, localLogStartOffset, response.logStartOffset);
      if (lostOffset < highWatermark && latestEpoch >= uncleanEpoch)
        return { kind: 'keep', offset, isForked: response.highWatermark > offset };
      return offset < this.#log.localLogStartOffset ? startOver(response) : { kind: 'truncate', offset };
    }
    if (!this.#hasMissedTombstones(response)) return { kind: 'append', records: response.records };
    if (isEligible) return { kind: 'resign' };
    return {
      kind: 'reset',
      offset: this.#log.localLogStartOffset,
      epochBefore: -1,
      producerSnapshot: undefined,
    };
  }

  /**
   * The high watermark and the log start after the records were appended.
   * Invariant: neither moves back, and the high watermark does not pass the log end.
   */
  progressAfterAppend(response: FetchedPartition): { highWatermark: number; logStartOffset: number } {
    const reached = Math.min(response.highWatermark, this.#log.logEndOffset);
    const highWatermark = Math.max(this.#log.highWatermark, reached);
    assert(highWatermark <= this.#log.logEndOffset, "a follower's high watermark is within its log");
    // The log start follows the leader's, but never passes the high watermark (KAFKA-5634).
    const logStartOffset = Math.max(
      this.#log.logStartOffset,
      Math.min(response.logStartOffset, highWatermark),
    );
    return { highWatermark, logStartOffset };
  }

  /**
   * True if the leader has removed tombstones beyond this log's end, so that catching up would keep deleted keys. A
   * log that was copied after that removal has adopted the leader's offset, and never had those keys.
   */
  #hasMissedTombstones({ purgedOffset = 0 }: FetchedPartition): boolean {
    const { logEndOffset, localLogStartOffset, purgedOffset: ownOffset = 0 } = this.#log;
    return purgedOffset > ownOffset && purgedOffset > logEndOffset && logEndOffset > localLogStartOffset;
  }

  #isCurrentPosition(sentPosition: FetchPosition): boolean {
    return (
      sentPosition.currentLeaderEpoch === this.leaderEpoch &&
      sentPosition.fetchOffset === this.#log.logEndOffset &&
      sentPosition.lastFetchedEpoch === this.#log.latestEpoch
    );
  }

  /**
   * Handles an offset that the leader's disk lacks. Resetting deletes the local log, so it is allowed only if
   * that log is empty or ends at or before the leader's log start. A log that extends past the leader's end
   * is handled through the diverging epoch instead.
   */
  #onOutOfRange(response: FetchedPartition): FollowerAction {
    const { localLogStartOffset, logEndOffset } = this.#log;
    const hasNoOverlap = logEndOffset <= response.logStartOffset || logEndOffset === localLogStartOffset;
    if (response.logStartOffset >= 0 && hasNoOverlap) return startOver(response);
    return { kind: 'backOff', errorCode: response.errorCode };
  }
}

function startOver({
  logStartOffset,
  snapshotId,
  producerSnapshot,
  remoteEpochs,
}: FetchedPartition): FollowerAction {
  return {
    kind: 'reset',
    offset: logStartOffset,
    epochBefore: snapshotId?.epoch ?? -1,
    producerSnapshot,
    remoteEpochs,
  };
}
