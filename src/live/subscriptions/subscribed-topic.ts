/** The subscriptions of one topic and isolation level on this node, and the feeds of their partitions. */

import type { TopicImage } from '../../core/cluster/metadata/image.ts';
import type { Timers } from '../../core/platform/ports.ts';
import { FROM, type SubscribeRequest } from '../../core/protocol/messages/subscribe.ts';
import { type AwaitedTopic, isStatusTopic } from '../../queues/metadata/queue-topics.ts';
import { CHUNK_BYTES } from './chunk.ts';
import { Delivery, entryAt, type Position, UNRESOLVED } from './delivery.ts';
import { Feed, type FeedTopic } from './feed.ts';
import { FilterIndex, type KeyFilter } from './filter-index.ts';
import { LastRecords } from './last-records.ts';
import type { Replay } from './replay.ts';
import type { Slices } from './slices.ts';
import { announce, type Cursor, type Outlet, Subscription } from './subscription.ts';
import type { Tails } from './tails.ts';

/** The validated fields of a Subscribe request. */
export type Start = Pick<
  SubscribeRequest,
  'partitions' | 'from' | 'isolationLevel' | 'creditBytes' | 'isTable' | 'last'
>;

/** The parts of the service that all topics share. */
interface Shared {
  readonly timers: Timers;
  readonly slices: Slices;
  readonly replay: Replay;
  readonly tails: Tails;
}

const WIDE_FROM_PARTITIONS = 64;
const BEGINNING: Position = { offset: 0, leaderEpoch: -1 };

export class SubscribedTopic implements FeedTopic {
  readonly name: string;
  readonly isolationLevel: number;
  readonly isWide: boolean;
  readonly timers: Timers;
  readonly slices: Slices;
  /** One index serves all partitions, so a live filtered reader needs no memory per partition. */
  readonly index: FilterIndex<Subscription> = new FilterIndex();
  readonly subscriptions: Set<Subscription> = new Set();
  readonly feeds: Map<number, Feed> = new Map();
  chunkCount = 0;
  expiryCount = 0;
  /** True until the topic is created. Its readers have been told that it is empty, and their cursors are in no queue. */
  isAwaited: boolean;
  readonly #replay: Replay;
  readonly #tails: Tails;
  #image: TopicImage;
  #tableCount = 0;

  constructor(
    image: TopicImage | AwaitedTopic,
    isolationLevel: number,
    { timers, slices, replay, tails }: Shared,
  ) {
    this.isAwaited = 'isAwaited' in image;
    this.name = image.name;
    this.isolationLevel = isolationLevel;
    this.isWide = image.partitions.length >= WIDE_FROM_PARTITIONS;
    this.timers = timers;
    this.slices = slices;
    this.#image = image;
    this.#replay = replay;
    this.#tails = tails;
  }

  get id(): string {
    return this.#image.id;
  }

  /** It changes if a queue adopts a topic that `createTopicsOnUse` has created. */
  get hasStatuses(): boolean {
    return isStatusTopic(this.#image);
  }

  get hasKeyIndex(): boolean {
    return this.#image.config.hasKeyIndex === true;
  }

  get hasTables(): boolean {
    return this.#tableCount > 0;
  }

  add(start: Start, filter: KeyFilter | undefined, outlet: Outlet): Subscription {
    const { partitions, from, creditBytes, isTable = false, last = 0 } = start;
    const positions = new Map(partitions.map((each) => [each.partition, each]));
    const listed = from === FROM.listedOnly ? new Set(positions.keys()) : undefined;
    const group = filter && this.index.groupOf(filter);
    const subscription = new Subscription(this, group, { outlet, creditBytes, listed, isTable });
    subscription.reportedAt = this.chunkCount;
    if (last > 0 && !this.isAwaited) subscription.last = new LastRecords(last, this.#image.partitions.keys());
    group?.readers.add(subscription);
    this.subscriptions.add(subscription);
    // The polls in flight may wait longer than a table can.
    if (isTable && this.#tableCount++ === 0)
      for (const feed of this.feeds.values()) if (feed.hasReaders) this.follow(feed);
    for (const partition of listed ?? this.#image.partitions.keys())
      this.#start(subscription, partition, positions.get(partition), from);
    return subscription;
  }

  remove(subscription: Subscription): void {
    for (const feed of this.#liveFeeds(subscription)) feed.leave(subscription);
    if (subscription.group) this.index.remove(subscription.group, subscription);
    this.subscriptions.delete(subscription);
    if (subscription.isTable) this.#tableCount--;
  }

  start(cursor: Cursor): void {
    this.#replay.start(this.feed(cursor.partition), cursor);
  }

  replay(cursor: Cursor): void {
    this.#replay.continue(this.feed(cursor.partition), cursor);
  }

  follow(feed: Feed): void {
    this.#tails.follow(feed);
  }

  /** Lets the readers of an awaited topic read it from its beginning. */
  onCreated(image: TopicImage): void {
    this.#image = image;
    this.isAwaited = false;
    for (const { cursors } of this.subscriptions) for (const cursor of cursors.values()) this.start(cursor);
  }

  /** Follows new leaders, and adds new partitions to the subscriptions of the whole topic. */
  update(image: TopicImage): void {
    const before = this.#image.partitions;
    if (image === this.#image) return;
    this.#image = image;
    for (const [partition, feed] of this.feeds) {
      if (before[partition] === image.partitions[partition]) continue;
      feed.revalidate();
      this.follow(feed);
    }
    const count = image.partitions.length;
    if (count === before.length) return;
    for (const subscription of this.subscriptions) {
      if (subscription.listed) continue;
      for (let partition = before.length; partition < count; partition++)
        this.#start(subscription, partition, undefined, FROM.earliest);
      subscription.onResized(count);
    }
  }

  /** Sends a filtered reader the positions that have advanced since the last report. */
  reportProgress(subscription: Subscription): void {
    if (subscription.reportedAt === this.chunkCount) return;
    const advanced = this.#liveFeeds(subscription).filter(
      ({ advancedAt }) => advancedAt > subscription.reportedAt,
    );
    // The reader may still be waiting for the records before the position of a feed that is publishing.
    const entries = advanced
      .filter(({ isPublishing }) => !isPublishing)
      .map(({ partition, position, endOffset }) => entryAt(partition, position, endOffset));
    const isSent = entries.length === 0 || subscription.offer(new Delivery(entries));
    if (isSent && entries.length === advanced.length) subscription.reportedAt = this.chunkCount;
  }

  /** Sends a table the log start offsets that have advanced. One that is behind gets them with its records. */
  reportExpiry(table: Subscription): void {
    if (table.cursors.size > 0) return;
    const expired = this.#liveFeeds(table).filter(({ expiredAt }) => expiredAt > table.expiredAt);
    if (expired.some(({ isPublishing }) => isPublishing)) return;
    const entries = expired.map((feed) =>
      entryAt(feed.partition, feed.position, feed.endOffset, feed.logStartOffset),
    );
    if (entries.length === 0 || table.offer(new Delivery(entries))) table.expiredAt = this.expiryCount;
  }

  #liveFeeds(subscription: Subscription): Feed[] {
    return [...(subscription.listed ?? this.feeds.keys())]
      .filter((partition) => subscription.isLive(partition))
      .map((partition) => this.feed(partition));
  }

  #start(subscription: Subscription, partition: number, position: Position | undefined, from: number): void {
    const cursor = {
      subscription,
      partition,
      timestamp: position ? undefined : from,
      position: this.isAwaited ? BEGINNING : (position ?? UNRESOLVED),
      targetOffset: -1,
      isNearEnd: false,
      scanBytes: CHUNK_BYTES,
      queue: undefined,
    };
    subscription.cursors.set(partition, cursor);
    if (this.isAwaited) announce(cursor, BEGINNING.offset);
    // A partition that is created during the search for the last records starts when that has ended.
    else if (subscription.last?.needs(partition) ?? true) this.start(cursor);
  }

  feed(partition: number): Feed {
    const feed = this.feeds.get(partition) ?? new Feed(this, partition);
    this.feeds.set(partition, feed);
    return feed;
  }
}
