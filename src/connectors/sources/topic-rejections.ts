/**
 * Remembers the table topics whose records the cluster has rejected, for example for an ACL. Such a rejection aborts
 * the transaction of all tables, so the source must leave that topic out for a time.
 */

import { nodeClock } from '../../core/platform/time/clock.ts';

const PAUSE_MS = 30_000;
/** A rejection after this time is unrelated to the one before. */
const MEMORY_MS = 10 * PAUSE_MS;

export class TopicRejections {
  readonly #last = new Map<
    string,
    { readonly reason: string; readonly atMs: number; readonly isRepeated: boolean }
  >();

  add(topic: string, reason: string): void {
    const atMs = nodeClock.monotonicMs();
    const isRepeated = atMs < (this.#last.get(topic)?.atMs ?? Number.NEGATIVE_INFINITY) + MEMORY_MS;
    this.#last.set(topic, { reason, atMs, isRepeated });
  }

  /** The first rejection is only retried, because the next session reads the topic's limits again. */
  reasonOf(topic: string): string | undefined {
    const last = this.#last.get(topic);
    return last?.isRepeated && nodeClock.monotonicMs() < last.atMs + PAUSE_MS ? last.reason : undefined;
  }
}
