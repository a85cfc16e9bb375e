/**
 * Tells a pooled connection from an abandoned one. The coordinator rejects a member's request from an older
 * connection than its last one, because a request that was delayed on an abandoned connection would undo newer
 * changes. Some Kafka clients, however, use several connections in turn. A client closes a connection that it
 * abandons, and the close arrives right behind the delayed request. A connection that stays open is thus pooled.
 */

import type { OrderedRequestKind } from '../../cluster/coordinator/consumer/sessions.ts';
import { sleep } from '../../platform/time/retry.ts';
import type { BrokerContext } from './context.ts';
import type { RequestContext } from './request-context.ts';

type Caller = RequestContext['caller'];

/** The wait for the close of an older connection. A pooled connection incurs it once. */
const CLOSE_WAIT_MS = 250;

/** The requests of a connection share one wait, which keeps them in order. */
const waits = new WeakMap<Caller, Promise<void>>();
const waited = new WeakSet<Caller>();

/** True if a client still uses this connection although it has used a newer one. */
export const isPooled = (caller: Caller): boolean => waited.has(caller) && !caller.closed;

/** Calls `handle` once `isPooled` is known for a member's request. That is at once, except on an older connection. */
export function afterPoolCheck<Response>(
  { coordinator, timers }: BrokerContext,
  { groupId, memberId }: { readonly groupId: string; readonly memberId: string },
  kind: OrderedRequestKind,
  { caller }: RequestContext,
  handle: () => Promise<Response>,
): Promise<Response> {
  // Odradek's client has one connection to the coordinator at a time.
  if (caller.encoding !== 'kafka' || waited.has(caller)) return handle();
  let wait = waits.get(caller);
  if (!wait) {
    if (caller.connectionId >= coordinator.newestConnectionId(groupId, memberId, kind)) return handle();
    wait = sleep(timers, CLOSE_WAIT_MS).then(() => void waited.add(caller));
    waits.set(caller, wait);
  }
  return wait.then(handle);
}
