/**
 * Brings readers from their start to the end of the log. Each request serves all waiting readers that it can, so
 * thousands that reconnect at once cost little more than one.
 */

import { boundedLogger } from '../../core/platform/logging/bounded-logger.ts';
import { LruMap } from '../../core/platform/lru-map.ts';
import { silentMeter } from '../../core/platform/metrics/silent-meter.ts';
import type { Logger, Meter } from '../../core/platform/ports.ts';
import { TokenBucket } from '../../core/platform/time/token-bucket.ts';
import { ERROR_CODE, type ErrorName } from '../../core/protocol/errors/errors.ts';
import { FROM } from '../../core/protocol/messages/subscribe.ts';
import type { FetchedPartition } from '../../core/storage/replication/partition-follower-core.ts';
import { CHUNK_BYTES } from './chunk.ts';
import { CursorQueue } from './cursor-queue.ts';
import { entryAt, type Position } from './delivery.ts';
import type { Feed, FeedTopic } from './feed.ts';
import { isCorrupt, isOutOfRange, type Leaders, type SubscriptionHost } from './leaders.ts';
import { isIndexed, Lookups } from './lookups.ts';
import { SUBSCRIPTION_METRICS } from './metrics.ts';
import { STEPS_PER_SLICE } from './slices.ts';
import { announce, type Cursor, moveTo, type Owner } from './subscription.ts';

/** An unreadable batch is read again, because it may have been corrupted on its way from the leader. */
const CORRUPT_READS_MAX = 3;
/** A read keeps its user busy for as long as it would take at this part of `limits.filterReplayBytesPerSecMax`. */
const USER_SHARE = 1 / 64;
/** How long reads are remembered. Services are few, and simply take turns. */
const BUSY_MS_MAX = { service: 1000, endUser: 300_000 };
/** An end user who has read more than the node may scan in a second leaves half of the burst to the others. */
const HEAVY_FROM_MS = 1000 / USER_SHARE;
const RESERVED_FOR_LIGHT = 0.5;
/** The least that a request costs, in bytes. */
const REQUEST_BYTES = 16 * 1024;
/** The node suggests the key index each time that it has scanned this much of a topic. */
const ADVICE_BYTES = 16 * CHUNK_BYTES;
const ADVISED_TOPICS_MAX = 1000;

export class Replay {
  readonly #host: SubscriptionHost;
  readonly #leaders: Leaders;
  readonly #logger: Logger;
  readonly #meter: Meter;
  readonly #starting: CursorQueue;
  readonly #unfiltered: CursorQueue;
  /** Filtered readers have their own queue, so that their rate limit delays nobody else. */
  readonly #filtered: CursorQueue;
  readonly #lookups: Lookups;
  readonly #scanBudget = new TokenBucket();
  readonly #corruptReads = new WeakMap<Position, number>();
  /** The bytes that were scanned since the last advice, by topic id. */
  readonly #unadvisedBytes = new LruMap<string, number>(ADVISED_TOPICS_MAX);

  constructor(host: SubscriptionHost, leaders: Leaders) {
    this.#host = host;
    this.#leaders = leaders;
    this.#logger = boundedLogger(host.logger, host.clock);
    this.#meter = host.meter ?? silentMeter;
    const serve = this.#read.bind(this);
    this.#starting = new CursorQueue(host, leaders, {
      // Most of these lookups share their requests.
      requestsPerLeaderMax: 32,
      serve: this.#resolve.bind(this),
    });
    this.#unfiltered = new CursorQueue(host, leaders, { requestsPerLeaderMax: 8, serve });
    this.#filtered = new CursorQueue(host, leaders, {
      requestsPerLeaderMax: 2,
      serve,
      waitMs: (owner) =>
        this.#scanBudget.msUntilFilled(
          this.#isHeavy(owner) ? RESERVED_FOR_LIGHT : 0,
          host.limits.filterReplayBytesPerSecMax,
          host.clock.monotonicMs(),
        ),
    });
    this.#lookups = new Lookups(host, leaders);
  }

  /** Queues a new cursor, whose reader first gets its start and end offsets. */
  start(feed: Feed, cursor: Cursor): void {
    (cursor.subscription.last ? this.#lookups : this.#starting).add(feed, cursor);
  }

  /** Queues the next read of a cursor. */
  continue(feed: Feed, cursor: Cursor): void {
    const { subscription, isNearEnd } = cursor;
    if (!isNearEnd && isIndexed(feed.topic, subscription)) this.#lookups.add(feed, cursor);
    else (subscription.group ? this.#filtered : this.#unfiltered).add(feed, cursor);
  }

  async #resolve(feed: Feed, first: Cursor, waiting: ReadonlySet<Cursor>): Promise<boolean> {
    // Each timestamp requires a lookup of its own, so only that of the first cursor is served.
    const timed = (first.timestamp ?? FROM.latest) >= 0 ? first : undefined;
    // Later arrivals wait for the next lookup: their end offset must include all that was acknowledged before.
    const cursors = sharing(
      first,
      waiting,
      ({ timestamp = FROM.latest }) => timestamp < 0 || timestamp === timed?.timestamp,
    );
    const earliest = cursors.find(({ timestamp }) => timestamp === FROM.earliest);
    if (timed) this.#chargeOwner(timed.subscription.owner, REQUEST_BYTES);
    // The end comes first, so that a record that is appended between the two lookups is not skipped.
    const end = await this.#leaders.listOffset(feed, FROM.latest);
    if (!end) return this.#resolveByFetch(feed, cursors);
    const lookups = new Map<number, Position | undefined>();
    for (const timestamp of [earliest?.timestamp, timed?.timestamp])
      if (timestamp !== undefined) lookups.set(timestamp, await this.#leaders.listOffset(feed, timestamp));
    feed.endOffset = end.offset;
    for (const cursor of cursors) {
      if (cursor.timestamp === FROM.latest) cursor.position = end;
      else if (cursor.timestamp !== undefined) {
        const found = lookups.get(cursor.timestamp);
        // A lookup that keeps failing must not block the others.
        if (!found) this.start(feed, cursor);
        if (!found) continue;
        cursor.position = found.offset < 0 ? end : { offset: found.offset, leaderEpoch: -1 };
      }
      const { offset, leaderEpoch } = cursor.position;
      const isAtEnd = offset === end.offset && (leaderEpoch < 0 || leaderEpoch === end.leaderEpoch);
      if (isAtEnd) cursor.position = end;
      announce(cursor, end.offset);
      if (isAtEnd) feed.place(cursor);
      else this.continue(feed, cursor);
    }
    return ![...lookups.values()].includes(undefined);
  }

  /**
   * A new leader lists no end offset until its high watermark is current (KIP-207), which requires enough in-sync
   * replicas. Readers that name an offset can read meanwhile, as they could with Fetch. A table cannot, because it
   * would be ready too early.
   */
  async #resolveByFetch(feed: Feed, cursors: readonly Cursor[]): Promise<false> {
    const positioned = cursors.filter(
      ({ timestamp, targetOffset, subscription }) =>
        timestamp === undefined && targetOffset < 0 && !subscription.isTable,
    );
    const fetched = positioned[0] && (await this.#fetch(feed, positioned[0].position, 1));
    if (!fetched) return false;
    for (const cursor of positioned) {
      announce(cursor, feed.endIn(fetched));
      this.continue(feed, cursor);
    }
    return false;
  }

  async #read(feed: Feed, first: Cursor, waiting: ReadonlySet<Cursor>): Promise<boolean> {
    const { subscription } = first;
    const bytes = Math.min(CHUNK_BYTES, subscription.readableBytes());
    if (bytes <= 0) {
      // Readers tend to run out together, and choosing the first one again for each would take quadratic time.
      for (const cursor of waiting)
        if (cursor === first || cursor.subscription.readableBytes() <= 0) cursor.subscription.block(cursor);
      return true;
    }
    subscription.reservedBytes += bytes;
    const fetched = await this.#fetch(
      feed,
      first.position,
      Math.max(bytes, subscription.group ? first.scanBytes : 0),
    );
    subscription.reservedBytes -= bytes;
    subscription.resume();
    this.#chargeOwner(subscription.owner, REQUEST_BYTES);
    if (fetched) return this.#distribute(feed, first, fetched, waiting);
    // The cursor moves to the back, since the failure may concern only its part of the log.
    this.continue(feed, first);
    return false;
  }

  async #fetch(feed: Feed, position: Position, bytesMax: number): Promise<FetchedPartition | undefined> {
    const leaders = this.#leaders;
    return (await leaders.fetch(leaders.of(feed), new Map([[feed, position]]), bytesMax, 0)).get(feed);
  }

  /** Serves the waiting cursors from what was read for `first`. Returns false if `first` made no progress. */
  #distribute(feed: Feed, first: Cursor, fetched: FetchedPartition, waiting: ReadonlySet<Cursor>): boolean {
    const { position: from, queue } = first;
    if (isOutOfRange(fetched)) return this.#fail(feed, waiting, from, fetched, 'OFFSET_OUT_OF_RANGE');
    if (isCorrupt(fetched)) return this.#fail(feed, waiting, from, fetched, 'CORRUPT_MESSAGE');
    const isFiltered = first.subscription.group !== undefined;
    const chunk = feed.chunkOf(fetched, from, isFiltered);
    const isEmpty = chunk.next === from;
    this.#chargeOwner(first.subscription.owner, chunk.scannedBytes);
    if (isFiltered) this.#chargeScan(chunk.scannedBytes);
    if (isFiltered && !feed.topic.hasKeyIndex) this.#adviseIndex(feed.topic, chunk.scannedBytes);
    if (isEmpty && chunk.unreadable) {
      const attempts = (this.#corruptReads.get(from) ?? 0) + 1;
      this.#corruptReads.set(from, attempts);
      return attempts >= CORRUPT_READS_MAX && this.#fail(feed, waiting, from, fetched, 'CORRUPT_MESSAGE');
    }
    const served = sharing(first, waiting, ({ position }) => chunk.covers(position));
    const release = () => this.#host.slabs.releaseAll(fetched.records);
    for (const cursor of served) {
      const { group, owner } = cursor.subscription;
      const { copiedBytes } = chunk;
      if (chunk.next.offset < chunk.endOffset) cursor.isNearEnd = false;
      // Either the leader is new and its high watermark lags, or an unclean election has truncated the log.
      if (isEmpty && chunk.endOffset < cursor.targetOffset) {
        this.start(feed, cursor);
        continue;
      }
      const isSilent =
        group && cursor !== first && !chunk.matches.has(group) && chunk.next.offset < cursor.targetOffset;
      // Copies beyond the size of the chunk would use up the rate of the user for whom it was read.
      const isCostly = cursor !== first && copiedBytes >= chunk.scannedBytes && this.#isHeavy(owner);
      if (isSilent) cursor.position = chunk.next;
      else if (isCostly) continue;
      // A read buffer that several connections send is left to the garbage collector.
      else feed.advance(cursor, chunk, !isFiltered && served.length === 1 ? release : undefined);
      if (chunk.copiedBytes > copiedBytes) this.#chargeOwner(owner, chunk.copiedBytes - copiedBytes);
    }
    const isRestWasted = first.position.offset < chunk.next.offset;
    first.scanBytes = isRestWasted
      ? 0
      : Math.min(CHUNK_BYTES, 2 * Math.max(first.scanBytes, chunk.scannedBytes));
    // Filtered batches are copies.
    if (isFiltered) release();
    if (isFiltered) this.#chargeScan(Math.max(0, chunk.copiedBytes - chunk.scannedBytes));
    return !isEmpty || !queue?.has(first);
  }

  /** Removes the partition from the subscriptions that are at a position that cannot be read. */
  #fail(
    feed: Feed,
    waiting: ReadonlySet<Cursor>,
    at: Position,
    fetched: FetchedPartition,
    code: ErrorName,
  ): true {
    const { partition, topic } = feed;
    const entry = entryAt(partition, at, feed.endIn(fetched), fetched.logStartOffset);
    entry.errorCode = ERROR_CODE[code];
    if (fetched.divergingEpoch.endOffset >= 0) entry.divergingEpoch = fetched.divergingEpoch;
    this.#logger.info(
      { topic: topic.name, partition, offset: at.offset, code },
      'A subscription cannot read at its position',
    );
    for (const cursor of waiting) {
      if (cursor.position.offset !== at.offset || cursor.position.leaderEpoch !== at.leaderEpoch) continue;
      moveTo(cursor, undefined);
      cursor.subscription.notify(entry);
      this.#meter.counter(SUBSCRIPTION_METRICS.errors, code).add();
    }
    return true;
  }

  #chargeOwner(owner: Owner, bytes: number): void {
    const { clock, limits } = this.#host;
    const nowMs = clock.monotonicMs();
    const busyMs = (1000 * bytes) / (USER_SHARE * limits.filterReplayBytesPerSecMax);
    const latestMs = nowMs + BUSY_MS_MAX[owner.isEndUser ? 'endUser' : 'service'];
    owner.busyUntilMs = Math.min(Math.max(owner.busyUntilMs, nowMs) + busyMs, latestMs);
  }

  #isHeavy({ busyUntilMs }: Owner): boolean {
    return busyUntilMs - this.#host.clock.monotonicMs() > HEAVY_FROM_MS;
  }

  #adviseIndex({ id, name }: FeedTopic, bytes: number): void {
    this.#meter.counter(SUBSCRIPTION_METRICS.unindexed, name).add(bytes);
    const scannedBytes = (this.#unadvisedBytes.get(id) ?? 0) + bytes;
    this.#unadvisedBytes.set(id, scannedBytes < ADVICE_BYTES ? scannedBytes : 0);
    if (scannedBytes >= ADVICE_BYTES)
      this.#logger.info(
        { topic: name, topicConfig: 'key.index.enable', scannedBytes },
        'Subscriptions with a key filter scan this topic; set key.index.enable=true on it',
      );
  }

  #chargeScan(bytes: number): void {
    this.#meter.counter(SUBSCRIPTION_METRICS.replayed).add(bytes);
    const { limits, clock } = this.#host;
    if (this.#scanBudget.take(bytes, limits.filterReplayBytesPerSecMax, clock.monotonicMs()) > 0)
      this.#logger.info(
        { configKey: 'limits.filterReplayBytesPerSecMax' },
        'Throttling the replay of history through key filters',
      );
  }
}

/** Returns `first` and the cursors that can share its request, but only as many as can be served without a pause. */
function sharing(
  first: Cursor,
  waiting: ReadonlySet<Cursor>,
  canShare: (cursor: Cursor) => boolean,
): Cursor[] {
  const cursors = [first];
  for (const cursor of waiting) {
    if (cursors.length === STEPS_PER_SLICE) break;
    if (cursor !== first && canShare(cursor)) cursors.push(cursor);
  }
  return cursors;
}
