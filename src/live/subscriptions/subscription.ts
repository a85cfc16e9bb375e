/** The state of one reader: its credit, and its positions in the partitions in which it is not live. */

import type { Timers } from '../../core/platform/ports.ts';
import type { KafkaError } from '../../core/protocol/errors/errors.ts';
import type { PushedPartition } from '../../core/protocol/messages/subscribe.ts';
import { Delivery, entryAt, type Position } from './delivery.ts';
import type { FilterGroup } from './filter-index.ts';
import type { LastRecords } from './last-records.ts';

/** The user behind any number of subscriptions. Users take turns at reading the log. */
export interface Owner {
  readonly isEndUser: boolean;
  /** Each read moves this monotonic time further into the future. The user with the earliest one is served first. */
  busyUntilMs: number;
  /** The time for which the user's rate limits delay the next lookup. */
  delayMs(): number;
  charge(workMs: number, roundTrips?: number): void;
}

/** The receiving end of a subscription. Any of its methods may close the subscription. */
export interface Outlet {
  readonly owner: Owner;
  /** The bytes that the connection and the quota allow now. After returning 0, the outlet must call `resume`. */
  allowance(): number;
  /** Returns what the reader may see of the statuses of jobs. */
  visibleStatuses(delivery: Delivery): Delivery;
  /** Sends a delivery. `onSent` may be called once its buffers are no longer in use. */
  send(delivery: Delivery, onSent?: () => void): void;
  /** Called when the subscription has gained partitions. */
  onResized(partitionCount: number): void;
  onClosed(): void;
}

/** A reader's own position in one partition. A live reader has none, because it is at the position of the feed. */
export interface Cursor {
  readonly subscription: Subscription;
  readonly partition: number;
  /** The ListOffsets timestamp at which the reader starts, until it has a position. */
  timestamp: number | undefined;
  position: Position;
  /** The end offset when the cursor was created. The reader is notified as soon as it gets there. */
  targetOffset: number;
  /**
   * True if a lookup has reached the end. The few records since then are read from the log, because readers share
   * such reads, and lookups might never catch up with the feed of a busy partition.
   */
  isNearEnd: boolean;
  /**
   * The size of the next read through a filter, which may exceed the credit because few records may match. It starts
   * again from zero when the credit ends within a read, since the rest of that read was wasted.
   */
  scanBytes: number;
  /** The set in which the cursor waits, if any. */
  queue: Set<Cursor> | undefined;
}

/** Moves a cursor to the end of a queue, or just out of its current one. */
export function moveTo(cursor: Cursor, queue: Set<Cursor> | undefined): void {
  cursor.queue?.delete(cursor);
  cursor.queue = cursor.subscription.isClosed ? undefined : queue?.add(cursor);
}

/** Sends a reader its start, and the end offset that it must reach. */
export function announce(cursor: Cursor, endOffset: number): void {
  cursor.timestamp = undefined;
  cursor.targetOffset = endOffset;
  cursor.subscription.notify(entryAt(cursor.partition, cursor.position, endOffset));
}

/** The topic of a subscription. */
interface Source {
  readonly timers: Timers;
  readonly hasStatuses: boolean;
  replay(cursor: Cursor): void;
  remove(subscription: Subscription): void;
}

export interface SubscriptionOptions {
  readonly outlet: Outlet;
  readonly creditBytes: number;
  /** The subscribed partitions, or undefined for all present and future ones. */
  readonly listed: ReadonlySet<number> | undefined;
  /** True if the reader keeps only the newest record of each key, and is ready when it reaches the end offsets. */
  readonly isTable: boolean;
}

export class Subscription {
  readonly group: FilterGroup<Subscription> | undefined;
  readonly listed: ReadonlySet<number> | undefined;
  readonly isTable: boolean;
  /** The cursors by partition. A failed partition keeps a cursor that is in no queue. */
  readonly cursors: Map<number, Cursor> = new Map();
  /** The search for the last records, until it has found the start of every partition. */
  last: LastRecords | undefined;
  /** The credit that reads in progress expect to use. */
  reservedBytes = 0;
  /** The time since the last delivery, as counted by the service's periodic check. */
  quietMs = 0;
  /** The topic's chunk count when the reader was last sent its positions. */
  reportedAt = 0;
  /** The topic's expiry count when the table was last sent the log start offsets. */
  expiredAt = 0;
  isClosed = false;
  readonly #source: Source;
  readonly #outlet: Outlet;
  #creditBytes: number;
  #blocked: Set<Cursor> | undefined;
  #notices: PushedPartition[] | undefined;

  constructor(source: Source, group: FilterGroup<Subscription> | undefined, options: SubscriptionOptions) {
    this.#source = source;
    this.group = group;
    this.listed = options.listed;
    this.isTable = options.isTable;
    this.#outlet = options.outlet;
    this.#creditBytes = options.creditBytes;
  }

  get owner(): Owner {
    return this.#outlet.owner;
  }

  get hasCredit(): boolean {
    return this.#creditBytes > 0;
  }

  onResized(partitionCount: number): void {
    this.#outlet.onResized(partitionCount);
  }

  isLive(partition: number): boolean {
    return !this.cursors.has(partition) && (this.listed?.has(partition) ?? true);
  }

  /** The bytes that a new read for this reader may return. */
  readableBytes(): number {
    return Math.min(this.#creditBytes, this.#outlet.allowance()) - this.reservedBytes;
  }

  /** Sends as much of a delivery as the credit and the outlet allow, and returns that part. */
  offer(delivery: Delivery, onSent?: () => void): Delivery | undefined {
    if (this.isClosed || (delivery.bytes > 0 && this.#creditBytes <= 0)) return undefined;
    this.#sendNotices();
    const allowance = this.#outlet.allowance();
    if (allowance <= 0 || this.isClosed) return undefined;
    const sent = delivery.bytes > 0 ? delivery.limitedTo(Math.min(allowance, this.#creditBytes)) : delivery;
    const shown = sent.bytes > 0 && this.#source.hasStatuses ? this.#outlet.visibleStatuses(sent) : sent;
    // The reader returns credit only for the bytes that it receives.
    this.#creditBytes -= shown.bytes;
    this.quietMs = 0;
    this.#outlet.send(shown, onSent);
    return sent;
  }

  /** Reports the start or the failure of a partition. The notices of one event loop iteration share a message. */
  notify(entry: PushedPartition): void {
    if (this.#notices) this.#notices.push(entry);
    else {
      this.#notices = [entry];
      this.#source.timers.soon(() => this.#sendNotices());
    }
  }

  grant(bytes: number): void {
    this.#creditBytes += bytes;
    this.resume();
  }

  /** Keeps a cursor until `resume` is called. This is all the memory that a slow reader costs. */
  block(cursor: Cursor): void {
    this.#blocked ??= new Set();
    cursor.isNearEnd = false;
    moveTo(cursor, this.#blocked);
  }

  /** Continues reading after credit, buffer space or quota has become available. */
  resume(): void {
    if (!this.#blocked || this.#creditBytes <= this.reservedBytes) return;
    for (const cursor of this.#blocked) this.#source.replay(cursor);
  }

  /** Closes the subscription. An error is sent to the reader. */
  close(error?: KafkaError): void {
    if (this.isClosed) return;
    this.isClosed = true;
    for (const cursor of this.cursors.values()) moveTo(cursor, undefined);
    this.#source.remove(this);
    if (error) this.#outlet.send(new Delivery([], error));
    this.#outlet.onClosed();
  }

  #sendNotices(): void {
    const notices = this.#notices;
    this.#notices = undefined;
    if (notices && !this.isClosed) this.#outlet.send(new Delivery(notices));
  }
}
