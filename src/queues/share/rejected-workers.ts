/** Remembers which limit has recently rejected a worker of each group, for the description of its queue. */

import type { Clock } from '../../core/platform/ports.ts';

/** A rejected worker retries, or sends a heartbeat, well within this time. */
const REMEMBERED_MS = 20_000;
const GROUPS_MAX = 10_000;
const GROUP_ID_CHARS_MAX = 255;

export class RejectedWorkers {
  readonly #clock: Clock;
  /** The latest rejection by group id, oldest first. */
  readonly #latest = new Map<string, { readonly limit: string; readonly atMs: number }>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** `limit` is a key in the `limits` section of the config. */
  add(groupId: string, limit: string): void {
    if (groupId.length > GROUP_ID_CHARS_MAX) return;
    this.#latest.delete(groupId);
    this.#latest.set(groupId, { limit, atMs: this.#clock.monotonicMs() });
    if (this.#latest.size > GROUPS_MAX) this.#latest.delete(this.#latest.keys().next().value as string);
  }

  /** Returns the field of a response that names the limit, if there is one. */
  of(groupId: string): { exceededLimit: string } | undefined {
    const latest = this.#latest.get(groupId);
    return latest && this.#clock.monotonicMs() < latest.atMs + REMEMBERED_MS
      ? { exceededLimit: latest.limit }
      : undefined;
  }
}
