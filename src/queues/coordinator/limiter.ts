/**
 * Grants the slots of concurrency limits and the permits of rate limits, to share partitions and to the owners of
 * claimable jobs. Grants are stored, so that a new coordinator does not repeat them.
 */

import type { MetadataImage } from '../../core/cluster/metadata/image.ts';
import type { MetadataRecord } from '../../core/cluster/metadata/records.ts';
import { ERROR_CODE } from '../../core/protocol/errors/errors.ts';
import { FEATURE_LEVEL } from '../../core/protocol/feature-levels.ts';
import {
  areSameLimits,
  NO_TURNS,
  otherSide,
  type QueueLimiterImage,
  type Side,
  shareOf,
} from '../metadata/sections/queue-limiters.ts';
import { slotsOf } from '../metadata/sections/share-state.ts';
import { configuredShareOf, withOwnerLimits } from '../metadata/share-config.ts';
import type { OwnerResult, OwnerWrite, PermitGrant } from '../protocol/messages/write-share-state.ts';

/** The time that a leader gets to learn that a rate limit or its group was removed. */
const STALE_IMAGE_RETRY_MS = 100;
/** A side that got less than it wanted keeps its turn for this long after it could have asked again. */
const TURN_MS = { slots: 2_000, permits: 1_000 };
/** The time after which a side may ask for the permits that were left for the other. Granted ones expire then. */
const RESERVED_RETRY_MS = { none: 50, some: 250 };
const REMAINING_MS_MAX = 2 ** 31 - 1;
const NO_PERMITS: PermitGrant = { granted: 0, remainingMs: STALE_IMAGE_RETRY_MS };

/** Decides the grants of one log entry. The maps have that entry's changes, keyed by group id. */
export class Limiter {
  readonly #image: MetadataImage;
  readonly #nowMs: number;
  readonly #owners = new Map<string, QueueLimiterImage>();
  readonly #intervals = new Map<string, { readonly startedMs: number; readonly granted: number }>();
  readonly #partitionSlots = new Map<string, number>();

  /** @param nowMs The job time */
  constructor(image: MetadataImage, nowMs: number) {
    this.#image = image;
    this.#nowMs = nowMs;
  }

  *records(): Iterable<MetadataRecord> {
    for (const [groupId, interval] of this.#intervals)
      yield { type: 'ShareRateInterval', groupId, ...interval };
    for (const owner of this.#owners.values()) yield { type: 'QueueLimiter', ...owner };
  }

  /** Returns a partition's new number of slots. It keeps those in use, even if the limit has been lowered. */
  allotSlots(groupId: string, stored: number, used: number, wanted: number): number {
    if (this.#configOf(groupId).concurrencyLimit === 0) return used;
    const kept = this.#slotsOfPartitions(groupId) - stored + used;
    const granted = this.#grantSlots(groupId, 'partitions', wanted, kept);
    this.#partitionSlots.set(groupId, kept + granted);
    return used + granted;
  }

  /** An interval starts with the first grant after the previous one has ended. */
  grantPermits(groupId: string, side: Side, wanted: number): PermitGrant {
    const { rateLimit } = this.#configOf(groupId);
    if (!rateLimit || !this.#image.shareStates.has(groupId) || this.#ownerOf(groupId)?.isAlone)
      return NO_PERMITS;
    const { records, intervalMs } = rateLimit;
    const { startedMs, granted: before } = this.#intervalOf(groupId, intervalMs) ?? {
      startedMs: this.#nowMs,
      granted: 0,
    };
    const free = records - before;
    const granted = this.#share(groupId, 'permitTurns', side, wanted, free);
    const isReserved = granted < Math.min(wanted, free);
    const remainingMs = Math.min(
      startedMs + intervalMs - this.#nowMs,
      isReserved ? RESERVED_RETRY_MS[granted > 0 ? 'some' : 'none'] : REMAINING_MS_MAX,
    );
    if (wanted > 0)
      this.#endTurn(
        groupId,
        'permitTurns',
        side,
        granted,
        granted < wanted ? remainingMs + TURN_MS.permits : 0,
      );
    if (granted > 0) this.#intervals.set(groupId, { startedMs, granted: before + granted });
    const validMs = Math.min(startedMs + intervalMs - this.#nowMs, REMAINING_MS_MAX);
    return { granted, remainingMs: validMs, ...(isReserved && { retryMs: remainingMs }) };
  }

  /** Stores what an owner reports, and grants what it wants. */
  writeOwner(write: OwnerWrite): OwnerResult {
    const { slotsUsed, slotsWanted, permitsWanted, interval, ...state } = write;
    const { groupId } = state;
    const stored = this.#ownerOf(groupId);
    const errorCode = this.#fence(write, stored);
    if (errorCode !== ERROR_CODE.NONE)
      return { errorCode, isAlone: false, slotsGranted: 0, permits: NO_PERMITS };
    const isAlone = state.isAlone && !this.#image.shareStates.has(groupId);
    const { slotTurns = NO_TURNS, permitTurns = NO_TURNS, throttledUntilMs = 0 } = stored ?? {};
    this.#owners.set(groupId, { ...state, isAlone, slots: slotsUsed, slotTurns, permitTurns });
    // As in BullMQ, a throttle replaces the current interval.
    if (state.throttledUntilMs !== throttledUntilMs && this.#image.shareRateIntervals.has(groupId))
      this.#intervals.set(groupId, { startedMs: 0, granted: 0 });
    if (!stored || stored.isAlone || !areSameLimits(stored.limits, state.limits)) this.#adoptInterval(write);
    const permits = this.grantPermits(groupId, 'owner', permitsWanted);
    const slotsGranted = this.#grantSlots(groupId, 'owner', slotsWanted, this.#slotsOfPartitions(groupId));
    this.#change(groupId, { slots: slotsUsed + slotsGranted });
    return { errorCode, isAlone, slotsGranted, permits };
  }

  #fence({ topicId, leaderEpoch, sequence }: OwnerWrite, stored: QueueLimiterImage | undefined): number {
    if (this.#image.featureLevel < FEATURE_LEVEL.queueLimiters) return ERROR_CODE.UNSUPPORTED_VERSION;
    if (this.#image.partition(topicId, 0)?.leaderEpoch !== leaderEpoch) return ERROR_CODE.FENCED_LEADER_EPOCH;
    const isOvertaken =
      stored?.topicId === topicId && stored.leaderEpoch === leaderEpoch && sequence <= stored.sequence;
    return isOvertaken ? ERROR_CODE.FENCED_STATE_EPOCH : ERROR_CODE.NONE;
  }

  /** Counts the jobs that an owner has started without permits. */
  #adoptInterval({ groupId, interval: { granted, remainingMs } }: OwnerWrite): void {
    const { rateLimit } = this.#configOf(groupId);
    if (!rateLimit || remainingMs <= 0 || !this.#image.shareStates.has(groupId)) return;
    const current = this.#intervalOf(groupId, rateLimit.intervalMs);
    const startedMs = current?.startedMs ?? this.#nowMs - Math.max(0, rateLimit.intervalMs - remainingMs);
    if (granted > (current?.granted ?? 0)) this.#intervals.set(groupId, { startedMs, granted });
  }

  #grantSlots(groupId: string, side: Side, wanted: number, ofPartitions: number): number {
    const owner = this.#ownerOf(groupId);
    if (wanted <= 0 || owner?.isAlone) return 0;
    const free = this.#configOf(groupId).concurrencyLimit - ofPartitions - (owner?.slots ?? 0);
    const granted = this.#share(groupId, 'slotTurns', side, wanted, free);
    this.#endTurn(groupId, 'slotTurns', side, granted, granted < wanted ? TURN_MS.slots : 0);
    return granted;
  }

  /** Returns the size of a grant. The other side loses its turn first if it has stopped asking. */
  #share(groupId: string, kind: TurnKind, side: Side, wanted: number, free: number): number {
    let turns = this.#ownerOf(groupId)?.[kind] ?? NO_TURNS;
    const untilMs = turns[otherSide(side)];
    // While anything is free, a side asks again soon. A later time comes from a wrong clock or a former limit.
    const isImplausible = free > 0 && untilMs > this.#nowMs + 2 * TURN_MS.slots;
    if (untilMs !== 0 && (untilMs <= this.#nowMs || isImplausible)) {
      turns = { ...turns, [otherSide(side)]: 0 };
      this.#change(groupId, { [kind]: turns });
    }
    return Math.max(0, Math.min(wanted, shareOf(turns, side, free)));
  }

  /** Notes that a side was served, and for how long it waits for more. */
  #endTurn(groupId: string, kind: TurnKind, side: Side, granted: number, waitMs: number): void {
    const turns = this.#ownerOf(groupId)?.[kind];
    if (!turns) return;
    const untilMs = waitMs > 0 ? this.#nowMs + waitMs : 0;
    const isOwnerNext = granted > 0 ? side !== 'owner' : turns.isOwnerNext;
    if (untilMs !== turns[side] || isOwnerNext !== turns.isOwnerNext)
      this.#change(groupId, { [kind]: { ...turns, [side]: untilMs, isOwnerNext } });
  }

  #change(groupId: string, fields: Partial<QueueLimiterImage>): void {
    const owner = this.#ownerOf(groupId);
    if (owner) this.#owners.set(groupId, { ...owner, ...fields });
  }

  #intervalOf(groupId: string, intervalMs: number) {
    const last = this.#intervals.get(groupId) ?? this.#image.shareRateIntervals.get(groupId);
    // A start far in the future comes from a wrong clock, and must not block the group until then.
    return last && last.granted > 0 && Math.abs(this.#nowMs - last.startedMs) < intervalMs ? last : undefined;
  }

  #ownerOf(groupId: string): QueueLimiterImage | undefined {
    return this.#owners.get(groupId) ?? this.#image.queueLimiters.get(groupId);
  }

  #configOf(groupId: string) {
    return withOwnerLimits(configuredShareOf(this.#image, groupId), this.#ownerOf(groupId)?.limits);
  }

  #slotsOfPartitions(groupId: string): number {
    return this.#partitionSlots.get(groupId) ?? slotsOf(this.#image, groupId);
  }
}

type TurnKind = 'slotTurns' | 'permitTurns';
