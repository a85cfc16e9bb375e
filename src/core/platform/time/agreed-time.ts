/**
 * The time by which a node may delete, expire or revoke something. A node's `wallMs` returns the time on which a
 * majority of the nodes agrees, whatever the machine's own clock shows. Until there is such a time, `wallMs` is a
 * guess, by which nothing is destroyed.
 */

import type { Clock } from '../ports.ts';

/** Returns whether `clock.wallMs()` may decide something irreversible now. A clock outside a node always may. */
export const isTimeAgreed = (clock: Pick<Clock, 'agreement'>): boolean => clock.agreement?.isAgreed ?? true;

/** Returns the time with which an expiry date is compared. It is 0 while the time is not agreed, so nothing expires. */
export const expiryTimeMs = (clock: Pick<Clock, 'agreement' | 'wallMs'>): number =>
  isTimeAgreed(clock) ? clock.wallMs() : 0;

/**
 * Returns whether `wallMs` may be behind the true time. The node must not date new data then, which would expire early.
 * After a jump this is false, because `wallMs` is the later of the two times.
 */
export const isTimeGuessed = (clock: Pick<Clock, 'agreement'>): boolean =>
  clock.agreement?.isGuessed ?? false;

/** Returns the amount by which `wallMs` may be ahead of the true time. */
export const unconfirmedMsOf = (clock: Pick<Clock, 'agreement'>): number =>
  clock.agreement?.unconfirmedMs ?? 0;

/** The reason of a retriable error for a request that has to wait for the time. */
export const TIME_NOT_AGREED = 'the nodes have not agreed on the time; retry later, and check their clocks';
