/**
 * The time by which a node may delete, expire or revoke something. A node's `wallMs` returns the time on which a
 * majority of the nodes agrees, whatever the machine's own clock shows. Until there is such a time, `wallMs` is a
 * guess that is good enough to date new data, but not to destroy any.
 */

import type { Clock } from '../ports.ts';

/** Returns whether `clock.wallMs()` may decide something irreversible now. A clock outside a node always may. */
export const isTimeAgreed = (clock: Pick<Clock, 'agreement'>): boolean => clock.agreement?.isAgreed ?? true;

/** Returns the time with which an expiry date is compared. It is 0 while the time is not agreed, so nothing expires. */
export const expiryTimeMs = (clock: Pick<Clock, 'agreement' | 'wallMs'>): number =>
  isTimeAgreed(clock) ? clock.wallMs() : 0;
