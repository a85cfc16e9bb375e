/**
 * The leases that a new leader inherits, as a pure core. It restores those that its predecessor stored. Younger ones
 * are known only to their members, so it delivers nothing until all members have reported or the grace period is over.
 */

import type { GroupMemberImage } from '../../core/cluster/metadata/image.ts';
import { assert } from '../../core/platform/assert.ts';
import { hasLeases } from '../metadata/sections/share-state.ts';
import type { ShareRange } from '../metadata/share-ranges.ts';
import { LEASE_GRACE_MS } from '../protocol/messages/share-acknowledge.ts';
import type { Holder } from './range-list.ts';
import type { Now, ShareWindow } from './window.ts';

/** The coordinator removes a member 1.5 s after its connection closes, which uses up half of the grace period. */
const REJOIN_MS = LEASE_GRACE_MS / 2;

/** Stands in for a member until it reports. */
interface Absentee extends Holder {
  readonly memberId: string;
  readonly leaseId: string;
  /** The time at which its locks end, if it is no longer in the group. */
  lostAtMs: number;
}

/** Names a member in the stored state. Member ids are not secret, so the principal is part of the name. */
export const leaseIdOf = (memberId: string, principal: string): string =>
  `${memberId.length} ${memberId} ${principal}`;

function memberIdOf(leaseId: string): string {
  const start = leaseId.indexOf(' ') + 1;
  return leaseId.slice(start, start + Number.parseInt(leaseId, 10));
}

type Members = { has(memberId: string): boolean } | undefined;

export class Takeover {
  readonly #window: ShareWindow;
  /** The members that may hold leases which were not stored. */
  readonly #awaited: Set<string>;
  readonly #absentees = new Map<string, Absentee>();
  readonly #graceEndMs: number;

  /** `members` are those that may have acquired records of the partition. Grace periods run on `awakeMs`. */
  constructor(
    window: ShareWindow,
    stored: readonly ShareRange[],
    members: readonly GroupMemberImage[],
    now: Now,
    awakeMs: number,
  ) {
    this.#window = window;
    this.#awaited = new Set(members.filter(hasLeases).map(({ memberId }) => memberId));
    this.#graceEndMs = awakeMs + LEASE_GRACE_MS;
    for (const range of stored) {
      const leaseId = range.holder;
      if (!leaseId) continue;
      const absentee = this.#absentees.get(leaseId) ?? {
        memberId: memberIdOf(leaseId),
        leaseId,
        heldRecords: 0,
        suspicion: 0,
        hasOtherWork: true,
        lostAtMs: Number.POSITIVE_INFINITY,
      };
      this.#absentees.set(leaseId, absentee);
      window.restore(range, absentee, now);
    }
  }

  /** True while no record may be delivered. */
  get isWaiting(): boolean {
    return this.#awaited.size > 0;
  }

  /** True once no member is expected any more. */
  get isComplete(): boolean {
    return this.#awaited.size + this.#absentees.size === 0;
  }

  /** True if the member has yet to report its locks. */
  awaits(memberId: string, leaseId: string): boolean {
    return this.#awaited.has(memberId) || this.#absentees.has(leaseId);
  }

  /** Gives a member the locks that were restored for it. */
  onContact(session: Holder): void {
    const absentee = this.#absentees.get(session.leaseId ?? '');
    if (!absentee) return;
    this.#absentees.delete(absentee.leaseId);
    this.#window.transfer(absentee, session);
  }

  /** Stops waiting for a member. */
  onReported(memberId: string): void {
    this.#awaited.delete(memberId);
  }

  /** Acts on the time and on the group's current members. Returns the time until the next deadline. */
  update(members: Members, awakeMs: number): number {
    if (awakeMs >= this.#graceEndMs) this.#awaited.clear();
    let nextMs = this.isWaiting ? this.#graceEndMs : Number.POSITIVE_INFINITY;
    for (const absentee of this.#absentees.values()) {
      absentee.lostAtMs = members?.has(absentee.memberId)
        ? Number.POSITIVE_INFINITY
        : Math.min(absentee.lostAtMs, Math.max(this.#graceEndMs, awakeMs + REJOIN_MS));
      if (awakeMs >= absentee.lostAtMs) this.#window.disconnect(absentee, absentee.heldRecords);
      assert(absentee.heldRecords >= 0, 'no inherited lock is released twice');
      if (absentee.heldRecords === 0) this.#absentees.delete(absentee.leaseId);
      else nextMs = Math.min(nextMs, absentee.lostAtMs);
    }
    return nextMs - awakeMs;
  }
}
