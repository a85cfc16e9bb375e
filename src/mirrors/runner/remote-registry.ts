/** A registry that is read or written in bulk, which meets the rate limits and page sizes that a serde does not. */

import type { Platform } from '../../core/platform/ports.ts';
import { backoffMs, sleep } from '../../core/platform/time/retry.ts';
import {
  RegistryHttp,
  type RegistryOptions,
  SchemaRegistryError,
} from '../../schemas/serdes/registry-http.ts';
import { PORTABLE_TIME } from '../../schemas/serdes/registry-session.ts';
import { MirrorError } from './remote-cluster.ts';

type Time = Pick<Platform, 'clock' | 'timers'>;
type Query = Readonly<Record<string, string>>;

const TOO_MANY_REQUESTS = 429;
/** The longest time for which one request waits for a rate limit. */
const THROTTLED_MS_MAX = 300_000;
const OUTAGE_MS_MAX = 10_000;
const PAGE_ITEMS = 1_000;

export class RemoteRegistry {
  readonly #options: RegistryOptions;
  readonly #time: Time;
  /** A rate limit pauses all concurrent requests. */
  #resumeAtMs = 0;
  /** The longest page so far of each kind of list. A registry may cap a page below the requested size. */
  readonly #pageLengths = new Map<string, number>();
  /** True if the registry has ignored an `offset`, so that a capped list would look complete. */
  ignoresPages = false;

  constructor(options: RegistryOptions, time: Time = PORTABLE_TIME) {
    this.#options = options;
    this.#time = time;
  }

  /** Sends a request that is safe to repeat. @throws SchemaRegistryError, MirrorError */
  async send<T>(method: string, route: string, body?: object): Promise<T> {
    const { clock, timers } = this.#time;
    const startMs = clock.monotonicMs();
    const last: { response?: Response | undefined } = {};
    const http = new RegistryHttp({
      ...this.#options,
      fetch: async (url, init) => {
        last.response = undefined;
        last.response = await (this.#options.fetch ?? fetch)(url, init);
        return last.response;
      },
    });
    let outageSinceMs: number | undefined;
    for (let failures = 1; ; failures++) {
      while (clock.monotonicMs() < this.#resumeAtMs)
        await sleep(timers, Math.ceil(this.#resumeAtMs - clock.monotonicMs()));
      try {
        return await http.request<T>(undefined, method, route, body);
      } catch (cause) {
        if (!(cause instanceof SchemaRegistryError && cause.isOutage)) throw cause;
        const askedMs = retryAfterMs(last.response?.headers.get('retry-after') ?? '', clock.wallMs());
        const resumeAtMs = clock.monotonicMs() + Math.max(askedMs, backoffMs(failures, 100, 2_000));
        if (askedMs <= 0 && last.response?.status !== TOO_MANY_REQUESTS) {
          outageSinceMs ??= clock.monotonicMs();
          if (resumeAtMs - outageSinceMs > OUTAGE_MS_MAX) throw cause;
        } else if (resumeAtMs - startMs > THROTTLED_MS_MAX)
          throw new MirrorError(
            `the registry delays ${method} ${route} by more than ${THROTTLED_MS_MAX / 1000} seconds (${cause.message}); run the command again later`,
            { cause },
          );
        this.#resumeAtMs = Math.max(this.#resumeAtMs, resumeAtMs);
      }
    }
  }

  /** Reads a resource, or returns undefined if the registry lacks it. */
  find<T>(route: string): Promise<T | undefined> {
    return this.send<T>('GET', route).catch(ignoreNotFound);
  }

  /** Reads all pages of a list. */
  async list<T>(route: string, query: Query = {}): Promise<T[]> {
    const kind = route.slice(route.lastIndexOf('/'));
    const items = new Map<string, T>();
    for (let offset = 0; ;) {
      const search = new URLSearchParams({ ...query, offset: `${offset}`, limit: `${PAGE_ITEMS}` });
      const page = await this.send<T[]>('GET', `${route}?${search}`);
      const [before, longest = 1] = [items.size, this.#pageLengths.get(kind)];
      for (const item of page) items.set(JSON.stringify(item), item);
      if (page.length < longest) break;
      this.#pageLengths.set(kind, page.length);
      if (items.size === before) {
        this.ignoresPages = true;
        break;
      }
      offset += page.length;
    }
    return [...items.values()];
  }
}

/** The error codes of a registry begin with the HTTP status. */
export function ignoreNotFound(error: unknown): undefined {
  if (error instanceof SchemaRegistryError && `${error.errorCode}`.startsWith('404')) return undefined;
  throw error;
}

/** The header has either seconds or a date (RFC 9110, section 10.2.3). */
const retryAfterMs = (header: string, wallMs: number): number =>
  (Number.isNaN(Number(header)) ? Date.parse(header) - wallMs : Number(header) * 1000) || 0;
