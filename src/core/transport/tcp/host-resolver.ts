/**
 * Resolves host names so that a slow or failing name server does not stop connections to hosts that were resolved
 * before. While the name server is prompt, every connection gets a fresh lookup.
 */

import type { Clock, Timers } from '../../platform/ports.ts';

export interface HostResolverOptions<Address> {
  /** Queries the name server. The `code` of a rejection is that of `getaddrinfo`. */
  readonly lookUp: (host: string) => Promise<Address>;
  readonly clock: Clock;
  readonly timers: Timers;
  /** Called after each lookup that was slow or failed. */
  readonly onProblem?: ((problem: LookupProblem) => void) | undefined;
}

export interface LookupProblem {
  readonly host: string;
  readonly durationMs: number;
  /** Undefined if the lookup was only slow. */
  readonly error: string | undefined;
  /** True if connections use the last known address meanwhile. */
  readonly isRemembered: boolean;
}

interface Host<Address> {
  address?: Address | undefined;
  /** The lookup in progress, which all connections share. */
  pending?: Promise<Address> | undefined;
  /** From this time on, connections use `address` without waiting for `pending`. */
  slowAtMs: number;
  /** No lookup starts before this time, if an address is known. */
  nextLookupMs: number;
}

/** glibc asks the next name server after 5 s, so this allows for one that is down. */
export const LOOKUP_TIMEOUT_MS = 10_000;
/** A connection waits this long for a fresh address before it uses the last known one. */
const PATIENCE_MS = 250;
/** A lookup blocks a thread of libuv's pool, which the disk needs too. A slow one is followed by a longer pause. */
const PAUSE_PER_LOOKUP_MS = 2;
const SLOW_MS = 1_000;

export class HostResolver<Address> {
  readonly #options: HostResolverOptions<Address>;
  readonly #hosts = new Map<string, Host<Address>>();
  /** The names that wait to be prefetched. */
  readonly #wanted = new Set<string>();
  #lookups = 0;
  #wasSlow = false;

  constructor(options: HostResolverOptions<Address>) {
    this.#options = options;
  }

  /** Calls `done` once, unless the returned function is called first. */
  resolve(name: string, done: (result: { address: Address } | { error: Error }) => void): () => void {
    const { clock, timers } = this.#options;
    const nowMs = clock.monotonicMs();
    const host = this.#host(name, nowMs);
    const known = host.address;
    if (!host.pending && (known === undefined || nowMs >= host.nextLookupMs)) this.#start(name, host, nowMs);
    let isWaiting = true;
    const cancel = (): void => {
      isWaiting = false;
      timers.clear(timer);
    };
    const finish: typeof done = (result) => {
      if (!isWaiting) return;
      cancel();
      done(result);
    };
    const timer =
      known === undefined
        ? timers.set(LOOKUP_TIMEOUT_MS, () => finish({ error: timedOut(name) }))
        : timers.set(Math.max(0, host.slowAtMs - nowMs), () => finish({ address: known }));
    host.pending?.then(
      (address) => finish({ address }),
      (error: Error) => finish(host.address === undefined ? { error } : { address: host.address }),
    );
    return cancel;
  }

  /** Ends the pause after a slow lookup, because the last known address is wrong. */
  expire(name: string): void {
    const host = this.#hosts.get(name);
    if (host) host.nextLookupMs = 0;
  }

  /** Looks up a new name in advance, so that its address is known if the name server fails before its first use. */
  prefetch(name: string): void {
    if (!this.#hosts.has(name)) this.#wanted.add(name);
    this.#prefetchNext();
  }

  /** libuv runs only two lookups at a time, so prefetching must not delay one that a connection waits for. */
  #prefetchNext(): void {
    const [name] = this.#wanted;
    if (name === undefined || this.#lookups > 0 || this.#wasSlow) return;
    const nowMs = this.#options.clock.monotonicMs();
    this.#start(name, this.#host(name, nowMs), nowMs);
  }

  #host(name: string, nowMs: number): Host<Address> {
    const host = this.#hosts.get(name) ?? { slowAtMs: nowMs, nextLookupMs: nowMs };
    this.#hosts.set(name, host);
    this.#wanted.delete(name);
    return host;
  }

  #start(name: string, host: Host<Address>, startMs: number): void {
    const { lookUp, clock, onProblem } = this.#options;
    const end = (error?: Error): void => {
      const nowMs = clock.monotonicMs();
      const durationMs = Math.round(nowMs - startMs);
      const isSlow = durationMs >= SLOW_MS;
      host.pending = undefined;
      host.slowAtMs = nowMs;
      host.nextLookupMs = nowMs + (isSlow ? PAUSE_PER_LOOKUP_MS * durationMs : 0);
      const isRemembered = host.address !== undefined;
      if (isSlow || error) onProblem?.({ host: name, durationMs, error: error?.message, isRemembered });
      this.#lookups--;
      this.#wasSlow = isSlow;
      this.#prefetchNext();
    };
    this.#lookups++;
    host.slowAtMs = startMs + PATIENCE_MS;
    host.pending = lookUp(name);
    host.pending.then(
      (address) => {
        host.address = address;
        end();
      },
      (error: Error & { readonly code?: string }) => {
        // The name server has stated that the name is gone, so its address may belong to another host by now.
        if (error.code === 'ENOTFOUND') host.address = undefined;
        end(error);
      },
    );
  }
}

const timedOut = (host: string): Error =>
  Object.assign(new Error(`the DNS lookup of ${host} took longer than ${LOOKUP_TIMEOUT_MS} ms`), {
    code: 'ETIMEDOUT',
  });
