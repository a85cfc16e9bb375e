import { signal } from '@preact/signals';
import { useEffect } from 'preact/hooks';

/** Polls for a value while any view uses it, and holds the latest result. */
export class Feed<T> {
  readonly value = signal<T | undefined>(undefined);
  /** The error of the last poll, or undefined if it succeeded. */
  readonly error = signal<Error | undefined>(undefined);
  readonly #load: () => Promise<T>;
  readonly #intervalMs: (value: T | undefined) => number;
  #watchers = 0;
  #timer: ReturnType<typeof setTimeout> | undefined;
  #loading: object | undefined;

  /**
   * `intervalMs` is the delay between polls. It can be a function of the last result, to poll large results
   * less often.
   */
  constructor(load: () => Promise<T>, intervalMs: number | ((value: T | undefined) => number)) {
    this.#load = load;
    this.#intervalMs = typeof intervalMs === 'number' ? () => intervalMs : intervalMs;
  }

  /** Keeps polling until the returned function is called. */
  watch(): () => void {
    this.#watchers += 1;
    if (this.#watchers === 1) void this.refresh();
    return () => {
      this.#watchers -= 1;
      if (this.#watchers === 0) clearTimeout(this.#timer);
    };
  }

  /** Polls immediately, for example after a change. */
  async refresh(): Promise<void> {
    clearTimeout(this.#timer);
    const loading = {};
    this.#loading = loading;
    try {
      const value = await this.#load();
      if (this.#loading !== loading) return;
      this.value.value = value;
      this.error.value = undefined;
    } catch (error) {
      if (this.#loading !== loading) return;
      // A CLOSED error means that the user logged in during the poll, which closes and replaces the shared
      // client. Retry immediately with the new client instead of showing the error.
      if ((error as { code?: string }).code === 'CLOSED') return this.#schedule(0);
      this.error.value = error as Error;
    }
    this.#schedule(this.#intervalMs(this.value.peek()));
  }

  #schedule(ms: number): void {
    if (this.#watchers === 0) return;
    // Do not poll while the tab is hidden.
    this.#timer = setTimeout(() => (document.hidden ? this.#schedule(ms) : void this.refresh()), ms);
  }
}

/**
 * Returns the poll interval in ms for a response with `items` entries, such as partitions. Each entry costs a
 * node about 4 µs, so the interval keeps the load under 2% of a core.
 */
export const pollIntervalFor = (items: number): number => Math.min(Math.max(1_000, items / 5), 30_000);

/** A hook that keeps the given `Feed` objects polling while the calling component is mounted. */
export function useFeeds(...feeds: readonly Pick<Feed<unknown>, 'watch'>[]): void {
  useEffect(() => {
    const ends = feeds.map((feed) => feed.watch());
    return () => {
      for (const end of ends) end();
    };
  }, feeds);
}
