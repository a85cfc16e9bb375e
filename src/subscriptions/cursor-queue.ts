/** Schedules the requests of readers that are not live: one at a time per partition, and a few per leader. */

import { sleep } from '../platform/time/retry.ts';
import type { Feed } from './feed.ts';
import { type Leaders, RETRY_MS, type SubscriptionHost } from './leaders.ts';
import { type Cursor, moveTo } from './subscription.ts';

interface Work {
  readonly requestsPerLeaderMax: number;
  /** The time until the next request may start. */
  waitMs?(): number;
  /** Serves the first cursor and all that can share its request. Resolves to false to back off. */
  serve(feed: Feed, cursors: ReadonlySet<Cursor>): Promise<boolean>;
}

export class CursorQueue {
  readonly #host: SubscriptionHost;
  readonly #leaders: Leaders;
  readonly #work: Work;
  /** The waiting cursors. Both feeds and cursors are served in turn. */
  readonly #waiting = new Map<Feed, Set<Cursor>>();
  readonly #busy = new Set<Feed>();
  readonly #requestsByLeader = new Map<number, number>();
  #isScheduled = false;

  constructor(host: SubscriptionHost, leaders: Leaders, work: Work) {
    this.#host = host;
    this.#leaders = leaders;
    this.#work = work;
  }

  add(feed: Feed, cursor: Cursor): void {
    const cursors = this.#waiting.get(feed) ?? new Set();
    this.#waiting.set(feed, cursors);
    moveTo(cursor, cursors);
    this.#schedule();
  }

  #schedule(): void {
    if (!this.#isScheduled) this.#host.timers.soon(this.#run);
    this.#isScheduled = true;
  }

  readonly #run = (): void => {
    const waitMs = this.#work.waitMs?.() ?? 0;
    if (waitMs > 0) {
      this.#host.timers.set(Math.ceil(waitMs), this.#run);
      return;
    }
    this.#isScheduled = false;
    for (const [feed, cursors] of this.#waiting) {
      if (this.#busy.has(feed)) continue;
      const leaderId = this.#leaders.of(feed);
      if (cursors.size === 0) this.#waiting.delete(feed);
      else if (this.#count(leaderId, 0) < this.#work.requestsPerLeaderMax)
        this.#serve(leaderId, feed, cursors).catch(this.#host.crash);
    }
  };

  async #serve(leaderId: number, feed: Feed, cursors: Set<Cursor>): Promise<void> {
    this.#busy.add(feed);
    this.#count(leaderId, 1);
    const isServed = await this.#work.serve(feed, cursors);
    this.#count(leaderId, -1);
    this.#waiting.delete(feed);
    this.#waiting.set(feed, cursors);
    if (!isServed) {
      this.#schedule();
      await sleep(this.#host.timers, RETRY_MS);
    }
    this.#busy.delete(feed);
    this.#schedule();
  }

  /** Changes and returns the number of requests in flight to a leader. */
  #count(leaderId: number, change: number): number {
    const count = (this.#requestsByLeader.get(leaderId) ?? 0) + change;
    this.#requestsByLeader.set(leaderId, count);
    return count;
  }
}
