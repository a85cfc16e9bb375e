/** Follows the ends of the partitions that have live readers, with up to two long polls per leader and isolation level. */

import { CHUNK_BYTES } from './chunk.ts';
import type { Position } from './delivery.ts';
import type { Feed } from './feed.ts';
import { isCorrupt, isOutOfRange, type Leaders, RETRY_MS, type SubscriptionHost } from './leaders.ts';

/** Only a response reports the low watermark, which tables must learn within this time. */
const POLL_WAIT_MS = 1000;
/**
 * The wait of a poll after one that has expired, if it serves no table. Records and a change of leader end it at once,
 * and pings detect a silent leader.
 */
const IDLE_POLL_WAIT_MS = 10_000;
/**
 * A waiting fetch cannot be changed, so a new feed requires another one. Beyond this many, new feeds are collected
 * for `RETRY_MS`, which keeps the fetches well below a connection's limit on requests in flight.
 */
const PROMPT_POLLS_MAX = 8;

interface Tail {
  readonly leaderId: number;
  /** The feeds, least recently served first, because a response may not have room for all. */
  readonly feeds: Set<Feed>;
  /** The positions of each fetch in flight. */
  readonly polls: Set<ReadonlyMap<Feed, Position>>;
  /** The one fetch in flight, if any, that waits for `IDLE_POLL_WAIT_MS`. */
  idlePoll: ReadonlyMap<Feed, Position> | undefined;
  isScheduled: boolean;
}

export class Tails {
  readonly #host: SubscriptionHost;
  readonly #leaders: Leaders;
  readonly #tails = new Map<string, Tail>();

  constructor(host: SubscriptionHost, leaders: Leaders) {
    this.#host = host;
    this.#leaders = leaders;
  }

  /** Follows a feed at its current leader, until it has no readers. Call it again when the leader changes. */
  follow(feed: Feed): void {
    const leaderId = this.#leaders.of(feed);
    if (leaderId < 0) return;
    // Each record repeats its poll, which would be costly if that also listed hundreds of quiet partitions.
    const key = `${leaderId} ${feed.topic.isolationLevel} ${feed.topic.isWide}`;
    const tail = this.#tails.get(key) ?? {
      leaderId,
      feeds: new Set(),
      polls: new Set(),
      idlePoll: undefined,
      isScheduled: false,
    };
    this.#tails.set(key, tail);
    tail.feeds.add(feed);
    if (tail.isScheduled) return;
    tail.isScheduled = true;
    const start = () => {
      tail.isScheduled = false;
      this.#start(tail);
    };
    if (tail.polls.size < PROMPT_POLLS_MAX) this.#host.timers.soon(start);
    else this.#host.timers.set(RETRY_MS, start);
  }

  /** Sends a fetch, unless the fetches in flight already wait at the position of every feed. */
  #start(tail: Tail, hasExpired = false): void {
    const polls = [...tail.polls];
    const positions = new Map<Feed, Position>();
    let isCovered = true;
    let isIdle = hasExpired && polls.length === 0;
    for (const feed of tail.feeds) {
      if (feed.hasReaders && !feed.isPublishing && this.#leaders.of(feed) === tail.leaderId) {
        positions.set(feed, feed.position);
        const { hasTables } = feed.topic;
        isIdle &&= !hasTables;
        isCovered &&= polls.some(
          (poll) => poll.get(feed) === feed.position && !(hasTables && poll === tail.idlePoll),
        );
      } else tail.feeds.delete(feed);
    }
    if (!isCovered) this.#poll(tail, positions, isIdle).catch(this.#host.crash);
  }

  async #poll(tail: Tail, positions: ReadonlyMap<Feed, Position>, isIdle: boolean): Promise<void> {
    const { clock, timers } = this.#host;
    const startMs = clock.monotonicMs();
    tail.polls.add(positions);
    if (isIdle) tail.idlePoll = positions;
    const waitMs = isIdle ? IDLE_POLL_WAIT_MS : POLL_WAIT_MS;
    const results = await this.#leaders.fetch(tail.leaderId, positions, CHUNK_BYTES, waitMs);
    if (isIdle) tail.idlePoll = undefined;
    tail.polls.delete(positions);
    const failed: Feed[] = [];
    let hasRecords = false;
    for (const [feed, position] of positions) {
      const fetched = results.get(feed);
      const isUnreadable = fetched && (isOutOfRange(fetched) || isCorrupt(fetched));
      if (fetched && !isUnreadable) feed.noteLogStart(fetched);
      if (feed.position !== position || !feed.hasReaders || !tail.feeds.has(feed)) continue;
      if (!fetched) failed.push(feed);
      else if (isUnreadable) feed.evictAll();
      else if (fetched.records.length > 0) {
        hasRecords = true;
        tail.feeds.delete(feed);
        tail.feeds.add(feed);
        feed.publish(fetched);
      }
    }
    if (failed.length > 0) this.#retryLater(tail, failed);
    // An overloaded leader responds without waiting, which must not cause a busy loop.
    const isEmpty = !hasRecords && failed.length === 0;
    if (isEmpty && clock.monotonicMs() - startMs < RETRY_MS) timers.set(RETRY_MS, () => this.#start(tail));
    else timers.soon(() => this.#start(tail, isEmpty));
  }

  /** Leaves feeds out of the next fetches, since one failing partition makes a fetch return at once. */
  #retryLater(tail: Tail, feeds: readonly Feed[]): void {
    for (const feed of feeds) tail.feeds.delete(feed);
    this.#host.timers.set(RETRY_MS, () => {
      for (const feed of feeds) this.follow(feed);
    });
  }
}
