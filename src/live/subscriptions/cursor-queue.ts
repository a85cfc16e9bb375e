/** Schedules the requests of readers that are not live: one at a time per partition, and a few per leader. */

import { sleep } from '../../core/platform/time/retry.ts';
import type { Feed } from './feed.ts';
import { type Leaders, RETRY_MS, type SubscriptionHost } from './leaders.ts';
import { type Cursor, moveTo, type Owner } from './subscription.ts';

/** A wait is checked again after this long, because a user who need not wait may have arrived. */
const WAIT_MS_MAX = 20;

interface Work {
  readonly requestsPerLeaderMax: number;
  /** The time until a request for this user may start. */
  waitMs?(owner: Owner): number;
  /** Serves `first` and the cursors that can share its request. Resolves to false to back off. */
  serve(feed: Feed, first: Cursor, cursors: ReadonlySet<Cursor>): Promise<boolean>;
}

export class CursorQueue {
  readonly #host: SubscriptionHost;
  readonly #leaders: Leaders;
  readonly #work: Work;
  /** The waiting cursors. Those of one user are served in turn, and so are its feeds. */
  readonly #waiting = new Map<Feed, Set<Cursor>>();
  readonly #busy = new Set<Feed>();
  readonly #requestsByLeader = new Map<number, number>();
  /** Services and end users alternate, so that no number of end users can take the share of the services. */
  #favorsEndUsers = false;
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
    this.#isScheduled = false;
    const hasRoom = (feed: Feed) => this.#count(this.#leaders.of(feed), 0) < this.#work.requestsPerLeaderMax;
    const ready: { feed: Feed; first: Cursor; cursors: Set<Cursor> }[] = [];
    for (const [feed, cursors] of this.#waiting) {
      if (this.#busy.has(feed)) continue;
      if (cursors.size === 0) this.#waiting.delete(feed);
      else if (hasRoom(feed)) ready.push({ feed, first: this.#firstOf(cursors), cursors });
    }
    for (const { feed, first, cursors } of ready.sort((left, right) =>
      this.#compare(left.first, right.first),
    )) {
      // Serving an earlier feed may have closed the subscription.
      if (!cursors.has(first)) this.#schedule();
      if (!cursors.has(first) || !hasRoom(feed)) continue;
      const { owner } = first.subscription;
      const waitMs = this.#work.waitMs?.(owner) ?? 0;
      if (waitMs > 0) {
        this.#wait(waitMs, owner);
        return;
      }
      this.#favorsEndUsers = !owner.isEndUser;
      this.#serve(feed, first, cursors).catch(this.#host.crash);
    }
  };

  #wait(waitMs: number, owner: Owner): void {
    // An end user who must leave a reserve does not hold up a service, which may use it.
    if (owner.isEndUser) this.#favorsEndUsers = false;
    if (!this.#isScheduled) this.#host.timers.set(Math.min(Math.ceil(waitMs), WAIT_MS_MAX), this.#run);
    this.#isScheduled = true;
  }

  #firstOf(cursors: ReadonlySet<Cursor>): Cursor {
    let first: Cursor | undefined;
    for (const cursor of cursors) if (!first || this.#compare(cursor, first) < 0) first = cursor;
    return first as Cursor;
  }

  /** The user who has recently read the least goes first, however many cursors the others have. */
  #compare({ subscription: { owner: left } }: Cursor, { subscription: { owner: right } }: Cursor): number {
    if (left.isEndUser === right.isEndUser) return left.busyUntilMs - right.busyUntilMs;
    return left.isEndUser === this.#favorsEndUsers ? -1 : 1;
  }

  async #serve(feed: Feed, first: Cursor, cursors: Set<Cursor>): Promise<void> {
    const leaderId = this.#leaders.of(feed);
    this.#busy.add(feed);
    this.#count(leaderId, 1);
    const isServed = await this.#work.serve(feed, first, cursors);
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
