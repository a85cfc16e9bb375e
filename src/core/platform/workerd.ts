/** Platform services for workerd, the runtime of Cloudflare Workers. Its sockets and timers belong to one request. */

import { browserTimers } from './browser.ts';
import type { Timers } from './ports.ts';

declare const WebSocketPair: new () => { readonly 0: { readonly readyState: number } };

/** The message channel that browsers use for `soon` would stop working with the request that opened it. */
export const workerdTimers: Timers = { ...browserTimers, soon: (fn) => void browserTimers.set(0, fn) };

/**
 * Returns a function that is true while the current request or Durable Object runs, or undefined at module scope.
 * workerd has no API for this, but it throws when another request touches a socket, even an unconnected one.
 */
export function currentRequest(): (() => boolean) | undefined {
  const socket = unlessForbidden(() => new WebSocketPair()[0]);
  return socket && (() => unlessForbidden(() => socket.readyState) !== undefined);
}

function unlessForbidden<T>(access: () => T): T | undefined {
  try {
    return access();
  } catch {
    return undefined;
  }
}
