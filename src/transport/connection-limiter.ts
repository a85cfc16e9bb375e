import { TokenBucket } from '../platform/time/token-bucket.ts';
import { ANONYMOUS, type Principal, principalText, USER } from '../security/principal.ts';

/** Limits the connections that a server takes, and their rate. */
export interface ConnectionLimits {
  /** Open connections of one listener. */
  readonly connectionsMax: number;
  /** Open connections from one IP address, on all listeners together. */
  readonly connectionsPerAddressMax: number;
  /** New connections a second. */
  readonly connectionRateMax: number;
  /** New connections a second from one IP address. */
  readonly connectionRatePerAddressMax: number;
  /** Open connections of one user. */
  readonly connectionsPerPrincipalMax: number;
  /** Logins of one user a second. */
  readonly connectionRatePerPrincipalMax: number;
  /** The time in which a caller logs in, where it has to. */
  readonly loginTimeoutMs: number;
  /** The bytes that it may send until then. */
  readonly bytesBeforeLoginMax: number;
  /** The size of one request. */
  readonly requestBytesMax: number;
}

export type ConnectionLimit = keyof ConnectionLimits;

/** Above this many names, those without a connection are forgotten. */
const NAMES_KEPT = 10_000;

/** Counts the connections that have something in common, by its name. */
class Tally {
  readonly #entries = new Map<string, { open: number; readonly rate: TokenBucket }>();

  /** Counts one more. Returns whether it is beyond the number or the rate. */
  opened(name: string, openMax: number, ratePerSec: number, nowMs: number): 'open' | 'rate' | undefined {
    const entry = this.#entry(name);
    entry.open++;
    if (entry.open > openMax) return 'open';
    return entry.rate.tryTake(ratePerSec, nowMs) ? undefined : 'rate';
  }

  closed(name: string): void {
    this.#entry(name).open--;
  }

  #entry(name: string) {
    const known = this.#entries.get(name);
    if (known) return known;
    if (this.#entries.size >= NAMES_KEPT)
      for (const [other, { open }] of this.#entries) if (open === 0) this.#entries.delete(other);
    const entry = { open: 0, rate: new TokenBucket() };
    this.#entries.set(name, entry);
    return entry;
  }
}

/**
 * Counts connections by the addresses that they come from and by their users, and decides which are too many. This is a
 * pure core.
 */
export class ConnectionLimiter {
  readonly #rate = new TokenBucket();
  readonly #addresses = new Tally();
  readonly #users = new Tally();

  /** A connection was made. Returns the limit that it is beyond, if any; it counts until `closed` nevertheless. */
  opened(remote: string, limits: ConnectionLimits, nowMs: number): ConnectionLimit | undefined {
    const { connectionsPerAddressMax, connectionRatePerAddressMax, connectionRateMax } = limits;
    const address = addressOf(remote);
    const beyond = this.#addresses.opened(
      address,
      connectionsPerAddressMax,
      connectionRatePerAddressMax,
      nowMs,
    );
    if (beyond) return beyond === 'open' ? 'connectionsPerAddressMax' : 'connectionRatePerAddressMax';
    return this.#rate.tryTake(connectionRateMax, nowMs) ? undefined : 'connectionRateMax';
  }

  closed(remote: string): void {
    this.#addresses.closed(addressOf(remote));
  }

  /** A connection turned out to be this caller's, who counts until `left`. Nodes are not limited. */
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

const isLimited = (principal: Principal): boolean => principal.type === USER && principal !== ANONYMOUS;

/** Cuts off the port. An IPv4 address may come in the form that it has on a socket for both. */
export function addressOf(remote: string): string {
  return remote.slice(0, remote.lastIndexOf(':')).replace(/^::ffff:/, '');
}
