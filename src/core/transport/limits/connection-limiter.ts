import { TokenBucket } from '../../platform/time/token-bucket.ts';
import { ANONYMOUS, NODE, type Principal, principalText } from '../../security/principal.ts';

/** Limits on the number and rate of a server's connections, and on request sizes. */
export interface ConnectionLimits {
  /** The maximum number of open connections per listener. */
  readonly connectionsMax: number;
  /** The maximum number of open connections from one IP address, across all listeners. */
  readonly connectionsPerAddressMax: number;
  /** The maximum number of new connections per second. */
  readonly connectionRateMax: number;
  /** The maximum number of new connections per second from one IP address. */
  readonly connectionRatePerAddressMax: number;
  /** The maximum number of open connections per principal. */
  readonly connectionsPerPrincipalMax: number;
  /** The maximum number of authentications per second per principal. */
  readonly connectionRatePerPrincipalMax: number;
  /** The time allowed for authentication, on listeners that require it. */
  readonly loginTimeoutMs: number;
  /** The total bytes that a client may send before it authenticates. */
  readonly bytesBeforeLoginMax: number;
  /** The maximum size of one request. */
  readonly requestBytesMax: number;
}

export type ConnectionLimit = keyof ConnectionLimits;

/** Once this many more IP addresses or principals are tracked, those without open connections are evicted. */
const NAMES_KEPT = 10_000;

/** Tracks the count and rate of connections per key (an IP address or a principal). */
class Tally {
  readonly #entries = new Map<string, { open: number; readonly rate: TokenBucket }>();
  #sweepAtSize = NAMES_KEPT;

  /** Counts a new connection and returns the limit that it exceeds, if any. */
  opened(
    name: string,
    openMax: number,
    ratePerSec: number | undefined,
    nowMs: number,
  ): 'open' | 'rate' | undefined {
    const entry = this.#entry(name);
    entry.open++;
    if (entry.open > openMax) return 'open';
    return ratePerSec === undefined || entry.rate.tryTake(ratePerSec, nowMs) ? undefined : 'rate';
  }

  closed(name: string): void {
    this.#entry(name).open--;
  }

  #entry(name: string) {
    const known = this.#entries.get(name);
    if (known) return known;
    if (this.#entries.size >= this.#sweepAtSize) {
      for (const [other, { open }] of this.#entries) if (open === 0) this.#entries.delete(other);
      this.#sweepAtSize = this.#entries.size + NAMES_KEPT;
    }
    const entry = { open: 0, rate: new TokenBucket() };
    this.#entries.set(name, entry);
    return entry;
  }
}

/**
 * Counts connections per IP address and per principal, and checks them against the limits. It performs no
 * I/O.
 */
export class ConnectionLimiter {
  readonly #rate = new TokenBucket();
  readonly #addresses = new Tally();
  readonly #users = new Tally();

  /**
   * Counts a new connection and returns the limit that it exceeds, if any. Call `closed` later in either
   * case.
   */
  opened(remote: string, limits: ConnectionLimits, nowMs: number): ConnectionLimit | undefined {
    return this.openedFrom(remote, limits, nowMs) ?? this.accepted(limits, nowMs);
  }

  /** The part of `opened` that concerns the address. Only a new connection counts against its rate. */
  openedFrom(
    remote: string,
    limits: ConnectionLimits,
    nowMs: number,
    isNew = true,
  ): ConnectionLimit | undefined {
    const { connectionsPerAddressMax: openMax, connectionRatePerAddressMax: rate } = limits;
    const beyond = this.#addresses.opened(addressOf(remote), openMax, isNew ? rate : undefined, nowMs);
    return beyond && (beyond === 'open' ? 'connectionsPerAddressMax' : 'connectionRatePerAddressMax');
  }

  /** The part of `opened` that concerns all addresses. */
  accepted({ connectionRateMax }: ConnectionLimits, nowMs: number): ConnectionLimit | undefined {
    return this.#rate.tryTake(connectionRateMax, nowMs) ? undefined : 'connectionRateMax';
  }

  closed(remote: string): void {
    this.#addresses.closed(addressOf(remote));
  }

  /**
   * Counts an authenticated connection against its principal, and returns the limit that it exceeds, if any.
   * Nodes are exempt.
   */
  identified(principal: Principal, limits: ConnectionLimits, nowMs: number): ConnectionLimit | undefined {
    if (!isLimited(principal)) return undefined;
    const { connectionsPerPrincipalMax, connectionRatePerPrincipalMax } = limits;
    const user = principalText(principal);
    const beyond = this.#users.opened(user, connectionsPerPrincipalMax, connectionRatePerPrincipalMax, nowMs);
    if (beyond === undefined) return undefined;
    return beyond === 'open' ? 'connectionsPerPrincipalMax' : 'connectionRatePerPrincipalMax';
  }

  left(principal: Principal): void {
    if (isLimited(principal)) this.#users.closed(principalText(principal));
  }
}

const isLimited = (principal: Principal): boolean => principal.type !== NODE && principal !== ANONYMOUS;

/** Returns the IP address of `host:port`, with IPv4-mapped IPv6 addresses converted to IPv4. */
export function addressOf(remote: string): string {
  return remote.slice(0, remote.lastIndexOf(':')).replace(/^::ffff:/, '');
}
