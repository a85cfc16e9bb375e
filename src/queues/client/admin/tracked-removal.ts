/** Removes tracked jobs with their dead letters. A job stays whole if it was retried meanwhile, or if its parent needs it. */

import type { AdminCalls } from '../../../core/client/admin/calls.ts';
import { FEATURE_LEVEL } from '../../../core/protocol/feature-levels.ts';
import { trackingOf } from '../../protocol/job-tracking.ts';
import { FLOW_LIMITS } from '../../protocol/messages/update-jobs.ts';
import type { JobState } from '../tracking/job-status.ts';
import { isFinal, type StoredStatus } from '../tracking/status-topic.ts';
import { unsupported } from '../unsupported.ts';
import { listDeadLetters, removeDeadLetters } from './dead-letters.ts';
import { inSlices } from './pages.ts';
import { awaitPendingLetters } from './pending-letters.ts';
import { StoredJobs } from './stored-jobs.ts';

export class TrackedRemoval {
  readonly #calls: AdminCalls;
  readonly #queue: string;
  readonly #stored: StoredJobs;

  constructor(calls: AdminCalls, queue: string) {
    this.#calls = calls;
    this.#queue = queue;
    this.#stored = new StoredJobs(calls, queue);
  }

  /** Removes the jobs that had entered a state by a time, and yields their ids. `room` returns how many more may go. */
  async *until(state: JobState, untilMs: number, room?: () => number): AsyncGenerator<string[]> {
    // This queue has the records of its flows' children, but an unfinished child belongs to the queue in which it runs.
    const isOwn = (status: StoredStatus) => status.queue === this.#queue || isFinal(status);
    // A dead parent is listed after its children, and needs them until it is removed.
    for (let level = 0, hasFreed = true; hasFreed && level < FLOW_LIMITS.depth; level++) {
      hasFreed = false;
      for await (const statuses of this.#stored.until(state, untilMs))
        for (const slice of inSlices(statuses.filter(isOwn), room)) {
          const removed = await this.remove(slice);
          hasFreed ||= removed.some(({ children, tracking }) => children && tracking.isDead);
          yield removed.map(({ id }) => id);
        }
    }
  }

  /** Returns the removed jobs. The dead letters go first, so that a repeated call finds whatever an interrupted one has left. */
  async remove(statuses: readonly StoredStatus[]): Promise<StoredStatus[]> {
    const { topic } = this.#stored;
    if (!(await topic.count()).backlog)
      throw unsupported(FEATURE_LEVEL.allJobs, 'removing tracked jobs through BullMQ requires');
    const free = await filter(statuses, async (status) => !(await this.#isNeeded(status)));
    const dead = free.filter(({ tracking }) => tracking.isDead);
    for (const queue of new Set(dead.map((status) => status.queue)))
      await this.#purge(
        queue,
        dead.filter((status) => status.queue === queue),
      );
    return await filter(free, (status) => topic.cleanOne(status));
  }

  /** The statuses are checked after the dead letters are found, so none of those belongs to a later failure. */
  async #purge(queue: string, statuses: readonly StoredStatus[]): Promise<void> {
    let found = await this.#lettersOf(queue, statuses);
    const written = new Set(found.map(({ token }) => token));
    if (statuses.some(({ tracking }) => !written.has(tracking.token))) {
      await awaitPendingLetters(this.#calls, queue);
      found = await this.#lettersOf(queue, statuses);
    }
    const unchanged = await filter(statuses, (status) => this.#stored.topic.isUnchanged(status));
    const tokens = new Set(unchanged.map(({ tracking }) => tracking.token));
    const positions = found.flatMap(({ position, token }) => (tokens.has(token) ? position : []));
    if (positions.length > 0) await removeDeadLetters(this.#calls, queue, 'purge', { positions }, {});
  }

  async #lettersOf(
    queue: string,
    statuses: readonly StoredStatus[],
  ): Promise<{ position: string; token: string }[]> {
    const ids = statuses.map(({ id }) => id);
    const found: { position: string; token: string }[] = [];
    let from: string | undefined;
    do {
      const page = await listDeadLetters(this.#calls, queue, { ids, from, limit: 1_000 });
      for (const { position, headers } of page.letters)
        found.push({ position, token: trackingOf(headers)?.token ?? '' });
      from = page.next;
    } while (from !== undefined);
    return found;
  }

  /** The owner applies this rule too, but only after the dead letter would be gone. */
  async #isNeeded({ parent: id, tracking: { token, isDead } }: StoredStatus): Promise<boolean> {
    if (!isDead || id === undefined) return false;
    const parent = await this.#stored.topic.byToken(id, token.slice(0, token.lastIndexOf('.')));
    return parent !== undefined && (!isFinal(parent) || parent.tracking.isDead === true);
  }
}

/** The tests run concurrently, so that they share requests. */
async function filter<T>(items: readonly T[], test: (item: T) => Promise<boolean>): Promise<T[]> {
  const results = await Promise.all(items.map(test));
  return items.filter((_, at) => results[at]);
}
