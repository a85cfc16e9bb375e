/**
 * What a client has experienced at one address. A completed handshake replaces the whole record with a new one.
 *
 * `identity` says what the address leads to:
 * - `unverified`: no handshake has completed, or the last one reached the wrong node.
 * - `verified`: the last handshake reached the expected node.
 * - `otherCluster`: it leads to a cluster that the client must not use.
 *
 * `route` says whether the client uses the address to reach its node:
 * 1. `usable`: the initial state.
 * 2. `bypassed`: connecting has failed, so the client prefers another route, such as a proxy at a bootstrap address.
 * 3. `secondChance`: the node has responded through a proxy. It may merely have been down, so the address is used again.
 * 4. `bypassedAgain`: the second chance has failed too. Only evidence that the node was down earns another one.
 */

import type { ConnectionStep } from '../../platform/ports.ts';

/** An address that has worked is bypassed only after failing for this long. A dead node is no longer listed by then. */
const BYPASS_AFTER_MS = 15_000;
/** If a proxy reaches the node this soon after its address has failed, the node was up and the address is at fault. */
const SAME_MOMENT_MS = 1_000;
export const NEVER = Number.NEGATIVE_INFINITY;

/** Consecutive failed attempts to connect. */
interface Outage {
  readonly sinceMs: number;
  /** The number of consecutive timeouts at the end of the attempts. */
  readonly timeouts: number;
  /** The error message of the last attempt. */
  readonly problem: string;
}

export class AddressHealth {
  identity: 'unverified' | 'verified' | 'otherCluster' = 'unverified';
  #route: 'usable' | 'bypassed' | 'secondChance' | 'bypassedAgain' = 'usable';
  /** `NEVER` unless the address is bypassed. Among the routes to a node, the lowest value wins. */
  bypassedAtMs = NEVER;
  outage: Outage | undefined;
  /** The time of the last failed request or lost connection, or `NEVER` if a response has arrived since. */
  failedAtMs = NEVER;
  /** The duration of the last completed handshake. */
  handshakeMs = 0;

  /**
   * Records a failed attempt to connect. Returns true if the node is probably dead or slow, in which case another route
   * would not help. That is assumed for a while if the address has worked before, or has accepted the TCP connection.
   */
  noteUnreachable(nowMs: number, problem: string, timedOutAt: ConnectionStep | undefined): boolean {
    const { sinceMs = nowMs, timeouts = 0 } = this.outage ?? {};
    this.outage = { sinceMs, timeouts: timedOutAt ? timeouts + 1 : 0, problem };
    const wasAccepted = !!timedOutAt && timedOutAt !== 'connect' && timedOutAt !== 'lookup';
    return (this.identity === 'verified' || wasAccepted) && nowMs - sinceMs < BYPASS_AFTER_MS;
  }

  bypass(nowMs: number): void {
    this.#route = this.#hadSecondChance ? 'bypassedAgain' : 'bypassed';
    this.bypassedAtMs = nowMs;
  }

  /**
   * Makes the address usable again if it may have failed only because its node was down, and returns whether it did.
   * Call it when a proxy has reached the node. If that proxy had failed too, the node was evidently down.
   */
  grantSecondChance(nowMs: number, hadProxyFailed: boolean): boolean {
    const isAddressAtFault =
      !hadProxyFailed && (this.#hadSecondChance || nowMs - this.bypassedAtMs < SAME_MOMENT_MS);
    if (isAddressAtFault || this.identity === 'otherCluster') return false;
    this.#route = 'secondChance';
    this.bypassedAtMs = NEVER;
    return true;
  }

  get #hadSecondChance(): boolean {
    return this.#route === 'secondChance' || this.#route === 'bypassedAgain';
  }
}
