/** Fans the new records of one partition out to this node's live readers. It performs no I/O. */

import { assert } from '../../core/platform/assert.ts';
import type { FetchedPartition } from '../../core/storage/replication/partition-follower-core.ts';
import { consumerWith } from '../../core/storage/replication/partition-reader.ts';
import { CHUNK_BYTES, FeedChunk } from './chunk.ts';
import { type Delivery, type Position, positionAfter } from './delivery.ts';
import type { FilterIndex } from './filter-index.ts';
import type { Slices } from './slices.ts';
import { publicBatch } from './status-feed.ts';
import { type Cursor, moveTo, type Subscription } from './subscription.ts';

/** The state that the feeds of one topic and isolation level share. */
export interface FeedTopic {
  readonly id: string;
  readonly name: string;
  readonly isolationLevel: number;
  /** True if `key.index.enable` is set. */
  readonly hasKeyIndex: boolean;
  /** True for the status topic of a queue, of which readers get only the public view. */
  readonly hasStatuses: boolean;
  /** True if the topic had many partitions when its first reader came. */
  readonly isWide: boolean;
  readonly hasTables: boolean;
  readonly slices: Slices;
  readonly index: FilterIndex<Subscription>;
  readonly subscriptions: ReadonlySet<Subscription>;
  /** The number of chunks that the feeds have published. */
  chunkCount: number;
  /** The number of times that the log start offset of a feed has advanced. */
  expiryCount: number;
  feed(partition: number): Feed;
  /** Queues a new cursor, whose start is not resolved yet. */
  start(cursor: Cursor): void;
  /** Queues a cursor for a read from the log. */
  replay(cursor: Cursor): void;
  /** Starts following the end of a feed's partition, for as long as the feed has readers. */
  follow(feed: Feed): void;
}

export class Feed {
  readonly topic: FeedTopic;
  readonly partition: number;
  /** The position of all live readers. Each change creates a new object, which outdates the reads in flight. */
  position: Position = { offset: -1, leaderEpoch: -1 };
  /** The end offset that the leader reported last. */
  endOffset = -1;
  /** The topic's chunk count when this feed last advanced. */
  advancedAt = 0;
  /** The highest log start offset that all in-sync replicas have reached. */
  logStartOffset = 0;
  /** The topic's expiry count when `logStartOffset` last advanced. */
  expiredAt = 0;
  /** True while some live readers have yet to get the chunk that ends at `position`. No read may start meanwhile. */
  isPublishing = false;
  readonly #unfiltered = new Set<Subscription>();
  /** Filtered live readers are only counted. The key index finds them. */
  #filteredCount = 0;
  /** Readers that have read beyond `position`, and wait for the feed to reach them. */
  readonly #ahead = new Set<Cursor>();
  /** True if publishing has outlasted its call, so that the feed must be followed again afterwards. */
  #hasPaused = false;

  constructor(topic: FeedTopic, partition: number) {
    this.topic = topic;
    this.partition = partition;
  }

  get hasReaders(): boolean {
    return this.#unfiltered.size + this.#filteredCount + this.#ahead.size > 0;
  }

  /** Returns the offset up to which this feed's readers may read. */
  endIn({ highWatermark, lastStableOffset }: FetchedPartition): number {
    return consumerWith(this.topic.isolationLevel) === 'read_committed' ? lastStableOffset : highWatermark;
  }

  /** Notes the end offset of a read, and prepares its records for the readers. */
  chunkOf(fetched: FetchedPartition, from: Position, isFiltered: boolean): FeedChunk<Subscription> {
    const { index, hasStatuses } = this.topic;
    this.endOffset = this.endIn(fetched);
    return new FeedChunk(
      fetched,
      from,
      this.endOffset,
      isFiltered ? index : undefined,
      hasStatuses ? publicBatch : undefined,
    );
  }

  /** Notes that retention or DeleteRecords may have removed records, which the tables must learn. */
  noteLogStart({ logStartOffset }: FetchedPartition): void {
    if (logStartOffset <= this.logStartOffset) return;
    this.logStartOffset = logStartOffset;
    this.expiredAt = ++this.topic.expiryCount;
  }

  /** Makes a reader live if it has caught up, and otherwise queues its next read. Its position must be validated. */
  place(cursor: Cursor): void {
    const { subscription, position, targetOffset } = cursor;
    if (subscription.isClosed) return;
    if (position.offset < Math.max(targetOffset, this.hasReaders ? this.position.offset : this.endOffset)) {
      this.topic.replay(cursor);
      return;
    }
    if (!this.hasReaders) this.#restartAt(this.endOffset, -1);
    if (position.offset > this.position.offset) {
      moveTo(cursor, this.#ahead);
      return;
    }
    const { offset, leaderEpoch } = position;
    if (this.position.leaderEpoch < 0 && leaderEpoch >= 0) this.#restartAt(offset, leaderEpoch);
    if (leaderEpoch >= 0 && leaderEpoch !== this.position.leaderEpoch) {
      this.topic.replay(cursor);
      return;
    }
    moveTo(cursor, undefined);
    subscription.cursors.delete(this.partition);
    if (subscription.group) this.#filteredCount++;
    else this.#unfiltered.add(subscription);
  }

  /** Removes a live reader. */
  leave(subscription: Subscription): void {
    const wasLive = subscription.group ? this.#filteredCount-- > 0 : this.#unfiltered.delete(subscription);
    assert(wasLive, 'only a live reader leaves a feed', {
      topic: this.topic.name,
      partition: this.partition,
    });
  }

  /** Delivers the records that were read at `position`. */
  publish(fetched: FetchedPartition): void {
    const { topic, partition, position: from } = this;
    const ahead = [...this.#ahead];
    const isFiltered = this.#filteredCount > 0 || ahead.some(({ subscription }) => subscription.group);
    const chunk = this.chunkOf(fetched, from, isFiltered);
    if (chunk.unreadable) {
      this.evictAll();
      return;
    }
    this.position = chunk.next;
    this.advancedAt = ++topic.chunkCount;
    const readers = [...this.#unfiltered];
    for (const group of chunk.matches.keys())
      for (const subscription of group.readers)
        if (subscription.isLive(partition)) readers.push(subscription);
    this.isPublishing = true;
    topic.slices.run(this.#fanOut(chunk, readers, ahead));
    this.#hasPaused = this.isPublishing;
  }

  *#fanOut(
    chunk: FeedChunk<Subscription>,
    readers: readonly Subscription[],
    ahead: readonly Cursor[],
  ): Generator<void> {
    const { from } = chunk;
    const whole = chunk.deliveryFor(undefined, from.offset);
    for (const subscription of readers) {
      const { group, hasCredit } = subscription;
      if (!group) this.#deliver(subscription, whole, from);
      else this.#deliver(subscription, hasCredit ? chunk.deliveryFor(group, from.offset) : undefined, from);
      yield;
    }
    for (const cursor of ahead) {
      if (cursor.queue !== this.#ahead) continue;
      if (chunk.covers(cursor.position)) this.advance(cursor, chunk);
      else if (cursor.position.offset <= chunk.next.offset) this.topic.replay(cursor);
      yield;
    }
    this.isPublishing = false;
    if (this.#hasPaused) this.topic.follow(this);
    this.#hasPaused = false;
  }

  /** Delivers a chunk that covers a cursor's position, and places the cursor again. */
  advance(cursor: Cursor, chunk: FeedChunk<Subscription>, onSent?: () => void): void {
    const { subscription, position, targetOffset } = cursor;
    if (position.offset < chunk.next.offset) {
      const delivery =
        subscription.hasCredit && chunk.deliveryFor(subscription.group, position.offset, targetOffset);
      const sent = delivery && subscription.offer(delivery, onSent);
      if (sent) cursor.position = positionAfter(sent);
    }
    this.place(cursor);
  }

  /** Sends all readers back to the log after a failed read, so that each gets the error of its own position. */
  evictAll(): void {
    this.revalidate();
    for (const subscription of this.topic.subscriptions)
      if (subscription.isLive(this.partition)) this.#evict(subscription, this.position);
  }

  /** Has the leader check the positions beyond the feed's own, which an unclean election may have truncated. */
  revalidate(): void {
    for (const cursor of this.#ahead) this.topic.replay(cursor);
  }

  #restartAt(offset: number, leaderEpoch: number): void {
    this.position = { offset, leaderEpoch };
    this.topic.follow(this);
  }

  #deliver(subscription: Subscription, delivery: Delivery | undefined, from: Position): void {
    const sent = delivery && subscription.offer(delivery);
    if ((!sent || sent !== delivery) && !subscription.isClosed)
      this.#evict(subscription, sent ? positionAfter(sent) : from);
  }

  #evict(subscription: Subscription, position: Position): void {
    const { partition, endOffset: targetOffset } = this;
    const cursor = {
      subscription,
      partition,
      timestamp: undefined,
      position,
      targetOffset,
      isNearEnd: false,
      scanBytes: CHUNK_BYTES,
      queue: undefined,
    };
    this.leave(subscription);
    subscription.cursors.set(partition, cursor);
    this.topic.replay(cursor);
  }
}
