/**
 * Serves cursors with LookupKeys: forward through the key index for tables and filters, and backward for readers
 * that start at the last records. A request covers the partitions of one subscription at one leader, and users take
 * turns.
 */

import { assert } from '../../core/platform/assert.ts';
import { ERROR_CODE, errorDefinition, errorFor } from '../../core/protocol/errors/errors.ts';
import { LOOKUP_RECORDS_MAX, type LookupPage } from '../../core/protocol/messages/lookup-keys.ts';
import { splitBatches } from '../../core/protocol/records/record-batch.ts';
import { CHUNK_BYTES } from './chunk.ts';
import { Delivery, entryAt, positionAfter, UNRESOLVED } from './delivery.ts';
import type { Feed, FeedTopic } from './feed.ts';
import { isEmptyFilter, keyBytes } from './filter-index.ts';
import type { LastRecords } from './last-records.ts';
import { type Leaders, RETRY_MS, type SubscriptionHost } from './leaders.ts';
import { announce, type Cursor, moveTo, type Owner, type Subscription } from './subscription.ts';

/** The requests in flight to one leader. A scan may wait there for `limits.filterReplayBytesPerSecMax`. */
const REQUESTS_MAX = { indexed: 8, scanning: 2 };
const PARTITIONS_PER_REQUEST = 64;
/** The internal records of a status topic are removed from each page, and must not cost one request each. */
const INTERNAL_RECORDS_PER_PAGE = 100;
/** About the bytes that a leader reads, decompresses and parses in one millisecond. */
const COST_BYTES_PER_MS = 400_000;

/** The lookups of one kind at one leader. Scans have a lane of their own, so that they delay no indexed load. */
interface Lane {
  readonly leaderId: number;
  readonly kind: keyof typeof REQUESTS_MAX;
  readonly waiting: Map<Owner, Set<Cursor>>;
  /** The owners in the order of their turns. The others in `waiting` are rate-limited or have a request in flight. */
  readonly turns: Set<Owner>;
  requests: number;
  isScheduled: boolean;
}

/** True if the key index can serve a subscription. */
export const isIndexed = (topic: FeedTopic, { group, isTable, last }: Subscription): boolean =>
  topic.hasKeyIndex && (group ? !isEmptyFilter(group) : isTable && !last);

export class Lookups {
  readonly #host: SubscriptionHost;
  readonly #leaders: Leaders;
  readonly #lanes = new Map<string, Lane>();
  readonly #topics = new WeakMap<Subscription, FeedTopic>();
  /** The cursors of each feed whose last lookup failed. They wait together, so that one request probes for all. */
  readonly #paused = new Map<Feed, Set<Cursor>>();

  constructor(host: SubscriptionHost, leaders: Leaders) {
    this.#host = host;
    this.#leaders = leaders;
  }

  add(feed: Feed, cursor: Cursor): void {
    const { subscription } = cursor;
    const { owner } = subscription;
    const leaderId = this.#leaders.of(feed);
    const kind = isIndexed(feed.topic, subscription) ? 'indexed' : 'scanning';
    const key = `${leaderId} ${kind}`;
    const lane: Lane = this.#lanes.get(key) ?? {
      leaderId,
      kind,
      waiting: new Map(),
      turns: new Set(),
      requests: 0,
      isScheduled: false,
    };
    this.#lanes.set(key, lane);
    this.#topics.set(subscription, feed.topic);
    const known = lane.waiting.get(owner);
    const cursors = known ?? new Set();
    moveTo(cursor, cursors);
    if (known) return;
    lane.waiting.set(owner, cursors);
    this.#giveTurn(lane, owner);
  }

  #giveTurn(lane: Lane, owner: Owner): void {
    if (lane.waiting.get(owner)?.size) lane.turns.add(owner);
    else lane.waiting.delete(owner);
    this.#schedule(lane);
  }

  #schedule(lane: Lane): void {
    if (lane.isScheduled || lane.turns.size === 0) return;
    lane.isScheduled = true;
    this.#host.timers.soon(() => {
      lane.isScheduled = false;
      this.#run(lane);
    });
  }

  #run(lane: Lane): void {
    const { timers, crash } = this.#host;
    for (const owner of lane.turns) {
      if (lane.requests >= REQUESTS_MAX[lane.kind]) return;
      lane.turns.delete(owner);
      const waitMs = owner.delayMs();
      if (waitMs > 0) timers.set(waitMs, () => this.#giveTurn(lane, owner));
      else this.#takeTurn(lane, owner).catch(crash);
    }
  }

  async #takeTurn(lane: Lane, owner: Owner): Promise<void> {
    const cursors = this.#nextCursors(lane, lane.waiting.get(owner) ?? new Set());
    // The cost is known only afterwards, so concurrent requests of an end user would all pass its limit.
    if (!owner.isEndUser) this.#giveTurn(lane, owner);
    if (cursors.size > 0) {
      lane.requests++;
      const costBytes = await this.#lookUp(lane.leaderId, cursors);
      lane.requests--;
      // Scans are limited as replays are, by the leader's rate.
      if (lane.kind === 'indexed') owner.charge(costBytes / COST_BYTES_PER_MS, 1);
    }
    if (owner.isEndUser) this.#giveTurn(lane, owner);
    else this.#schedule(lane);
  }

  /** Takes the cursors for one request out of an owner's queue. They belong to one subscription. */
  #nextCursors({ leaderId }: Lane, waiting: Set<Cursor>): Map<Feed, Cursor> {
    const cursors = new Map<Feed, Cursor>();
    for (const { subscription } of waiting) {
      const topic = this.#topics.get(subscription) as FeedTopic;
      const hasRoom = subscription.last !== undefined || subscription.readableBytes() > 0;
      for (const cursor of subscription.cursors.values()) {
        if (cursor.queue !== waiting || cursors.size === PARTITIONS_PER_REQUEST) continue;
        const feed = topic.feed(cursor.partition);
        moveTo(cursor, this.#paused.get(feed));
        if (cursor.queue) continue;
        if (this.#leaders.of(feed) !== leaderId) this.add(feed, cursor);
        else if (hasRoom) cursors.set(feed, cursor);
        else subscription.block(cursor);
      }
      if (cursors.size > 0) break;
    }
    return cursors;
  }

  /** Sends one request, and returns its cost. */
  async #lookUp(leaderId: number, cursors: ReadonlyMap<Feed, Cursor>): Promise<number> {
    const [[{ topic }, { subscription }]] = [...cursors] as [[Feed, Cursor]];
    const { group, last, isTable } = subscription;
    assert(!group || !isEmptyFilter(group), 'a lookup without keys would return all records');
    const newestOnly = isTable && !last;
    const lastCount =
      last && last.count + (topic.hasStatuses && !group?.keys.length ? INTERNAL_RECORDS_PER_PAGE : 0);
    const reserved = last ? 0 : Math.max(1, Math.min(CHUNK_BYTES, subscription.readableBytes()));
    subscription.reservedBytes += reserved;
    const { pages, costBytes } = await this.#leaders.lookUp(leaderId, cursors, {
      keys: group?.keys.map(keyBytes) ?? [],
      // A table ignores records without a key. The empty prefix matches all others, which the index has.
      keyPrefixes: (group?.prefixes ?? (newestOnly ? [''] : [])).map(keyBytes),
      isBackward: last !== undefined,
      newestOnly,
      maxRecords: Math.min(lastCount ?? LOOKUP_RECORDS_MAX, LOOKUP_RECORDS_MAX),
      maxBytes: last ? CHUNK_BYTES : reserved,
    });
    subscription.reservedBytes -= reserved;
    subscription.resume();
    for (const [feed, cursor] of cursors) {
      const page = pages.get(feed);
      if (subscription.isClosed) break;
      if (!page) this.#pause(feed, cursor);
      else if (last) this.#search(feed, cursor, page, last);
      else load(feed, cursor, page);
    }
    return costBytes;
  }

  #pause(feed: Feed, cursor: Cursor): void {
    const known = this.#paused.get(feed);
    const cursors = known ?? new Set();
    moveTo(cursor, cursors);
    if (known) return;
    this.#paused.set(feed, cursors);
    this.#host.timers.set(RETRY_MS, () => {
      this.#paused.delete(feed);
      for (const each of cursors) this.add(feed, each);
    });
  }

  /** Continues the search for the last records, and starts all partitions together once it is complete. */
  #search(feed: Feed, cursor: Cursor, page: LookupPage, last: LastRecords): void {
    const { subscription, partition } = cursor;
    if (page.errorCode === ERROR_CODE.NONE) {
      feed.endOffset = page.endOffset;
      last.add(page);
      cursor.position = { offset: page.nextOffset, leaderEpoch: page.leaderEpoch };
    } else if (page.errorCode === ERROR_CODE.OFFSET_OUT_OF_RANGE) {
      last.restart(partition);
      cursor.position = UNRESOLVED;
    } else {
      const cause = page.errorMessage ?? errorDefinition(page.errorCode).name;
      subscription.close(errorFor(page.errorCode, `partition ${partition} cannot be read: ${cause}`));
      return;
    }
    if (last.needs(partition)) this.add(feed, cursor);
    if (!last.isComplete) return;
    subscription.last = undefined;
    // The announcements share a message, so a reader that reconnects has either all its positions or none.
    const starts = last.starts();
    for (const each of [...subscription.cursors.values()]) {
      const start = starts.get(each.partition);
      if (start) {
        each.position = start.position;
        announce(each, start.endOffset);
        feed.topic.feed(each.partition).place(each);
      } else feed.topic.start(each);
    }
  }
}

/** Delivers a page of a forward lookup. */
function load(feed: Feed, cursor: Cursor, page: LookupPage): void {
  const { subscription, partition, position, targetOffset } = cursor;
  if (page.errorCode !== ERROR_CODE.NONE) {
    // Replay reads the position from the log, and reports what is wrong with it.
    cursor.isNearEnd = true;
    feed.topic.replay(cursor);
    return;
  }
  feed.endOffset = page.endOffset;
  if (page.nextOffset > position.offset) {
    const next = { offset: page.nextOffset, leaderEpoch: page.leaderEpoch };
    const endOffset = Math.max(page.endOffset, targetOffset);
    const records = page.records.flatMap(splitBatches);
    // The page has the leader's own log start offset, which a failover can undo.
    const sent = subscription.offer(
      new Delivery([
        entryAt(partition, next, endOffset, Math.min(page.logStartOffset, feed.logStartOffset), records),
      ]),
    );
    if (sent) cursor.position = positionAfter(sent);
  }
  cursor.isNearEnd = cursor.position.offset >= page.endOffset;
  feed.place(cursor);
}
