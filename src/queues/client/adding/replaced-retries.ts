/**
 * Removes the jobs that wait for a retry when another job replaces their id. They are found before the new job is
 * written, so that it cannot be mistaken for one of them, and removed afterwards, so that a rejected job replaces none.
 */

import { AdminCalls, BEST_EFFORT_TIMEOUT_MS } from '../../../core/client/admin/calls.ts';
import type { Cluster } from '../../../core/client/cluster/cluster.ts';
import { atMostUntil } from '../../../core/client/waiting.ts';
import { asError } from '../../../core/platform/as-error.ts';
import { findRetries, type Retry, removeRetries } from '../admin/retries.ts';

/** After a failed search, jobs are added without one for this long. Adding must not depend on all partitions. */
const PAUSE_MS = 10_000;

export class ReplacedRetries {
  readonly #cluster: Cluster;
  readonly #queue: string;
  /** The search that starts when the current one has ended. All ids that arrive until then share it. */
  #next: { readonly ids: Set<string>; readonly found: Promise<Retry[]> } | undefined;
  #current: Promise<unknown> = Promise.resolve();
  readonly #removals = new Set<Promise<void>>();
  #pausedUntilMs = 0;

  constructor(cluster: Cluster, queue: string) {
    this.#cluster = cluster;
    this.#queue = queue;
  }

  /** Never rejects. */
  async find(id: string): Promise<Retry[]> {
    if (!this.#next) {
      const ids = new Set<string>();
      const found = this.#current.then(() => this.#search(ids));
      this.#next = { ids, found };
      this.#current = found;
    }
    this.#next.ids.add(id);
    return (await this.#next.found).filter((retry) => retry.id === id);
  }

  /** Removes the jobs once the new one is added. A failure to do so is only logged, because the add has happened. */
  async removeAfter<T>(added: Promise<T>, found: Promise<readonly Retry[]>): Promise<T> {
    const removal = added.then(async () => {
      const calls = new AdminCalls(this.#cluster, {});
      await removeRetries(calls, this.#queue, await found, 'the job was replaced').catch((error) =>
        this.#warn(error),
      );
    });
    this.#removals.add(removal);
    await removal.finally(() => this.#removals.delete(removal));
    return added;
  }

  settled(): Promise<unknown> {
    return Promise.allSettled(this.#removals);
  }

  async #search(ids: ReadonlySet<string>): Promise<Retry[]> {
    this.#next = undefined;
    const { runtime } = this.#cluster;
    if (runtime.clock.monotonicMs() < this.#pausedUntilMs) return [];
    const calls = new AdminCalls(this.#cluster, { timeoutMs: BEST_EFFORT_TIMEOUT_MS });
    let outcome = new Error('the search timed out') as Retry[] | Error;
    const search = findRetries(calls, this.#queue, ids).catch(asError);
    await atMostUntil(
      runtime,
      calls.limits().deadlineMs,
      search.then((result) => (outcome = result)),
    );
    if (Array.isArray(outcome)) return outcome;
    this.#pausedUntilMs = runtime.clock.monotonicMs() + PAUSE_MS;
    this.#warn(outcome);
    return [];
  }

  #warn(error: unknown): void {
    this.#cluster.warnOnce(
      `A job that waits for a retry in the queue ${this.#queue} cannot be replaced: ${asError(error).message}`,
    );
  }
}
