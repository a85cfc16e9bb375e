import { assert } from '../../platform/assert.ts';
import { silentMeter } from '../../platform/metrics/silent-meter.ts';
import type { Counter, Logger, Meter, Restriction } from '../../platform/ports.ts';
import { TRANSPORT_METRICS } from '../metrics.ts';

type Owner = Pick<Restriction, 'user' | 'onEvicted'>;

/** One connection's share of the buffer budget. */
export interface BudgetShare {
  /**
   * Reports how many bytes this connection now buffers. If the node's total then exceeds the budget, the
   * connection that buffers the most is closed, which may be this one.
   */
  hold(bytes: number): void;
  /** Also counts the share against the budget of end users, or with undefined no longer does. */
  restrict(owner: Owner | undefined): void;
  /** Releases the share when the connection closes. */
  close(): void;
}

interface BufferBudgetOptions {
  readonly bytesMax: number;
  /** The part of `bytesMax` that restricted shares may hold together. It is capped at half. */
  readonly endUsersBytesMax?: number;
  readonly logger: Logger;
  readonly meter?: Meter | undefined;
}

interface Holder {
  readonly remote: string;
  readonly end: (reason: string) => void;
  bytes: number;
  owner: Owner | undefined;
}

/**
 * Limits the total memory that a node's connections use for unsent responses and partially received messages.
 * Per-connection limits are not enough with ten thousand connections. When the total exceeds
 * `connectionBuffersBytesMax`, the connection with the most buffered bytes is closed with a warning. Its
 * client is usually stalled, and can reconnect.
 *
 * End users have a smaller budget within it, so that services always have room. When that is exceeded, the user
 * who holds the most loses a connection, however many it has spread its bytes over.
 *
 * All listeners of a node share one budget. Each connection opens a share and reports every change to it.
 */
export class BufferBudget {
  readonly #bytesMax: number;
  readonly #logger: Logger;
  readonly #ended: Counter;
  readonly #holders = new Set<Holder>();
  #heldBytes = 0;
  readonly #endUsersBytesMax: number;
  /** The bytes of each end user who holds any, and the shares that hold them. */
  readonly #users = new Map<string, { bytes: number; readonly holders: Set<Holder> }>();
  #endUsersBytes = 0;

  constructor({ bytesMax, endUsersBytesMax = bytesMax, logger, meter = silentMeter }: BufferBudgetOptions) {
    this.#endUsersBytesMax = Math.min(endUsersBytesMax, bytesMax / 2);
    this.#bytesMax = bytesMax;
    this.#logger = logger;
    this.#ended = meter.counter(TRANSPORT_METRICS.ended);
    meter.onScrape((sample) => {
      sample(TRANSPORT_METRICS.held, this.#heldBytes);
      sample(TRANSPORT_METRICS.heldMax, bytesMax);
    });
  }

  /** The bytes currently buffered by all connections. */
  get heldBytes(): number {
    return this.#heldBytes;
  }

  /**
   * Adds a connection to the budget. The budget calls `end` to close the connection when memory must be
   * freed. `end` must not attempt a closing handshake, which would have to wait for the unsent data.
   */
  open(remote: string, end: (reason: string) => void): BudgetShare {
    const holder: Holder = { remote, end, bytes: 0, owner: undefined };
    this.#holders.add(holder);
    return {
      hold: (bytes) => {
        if (bytes === holder.bytes || !this.#holders.has(holder)) return;
        this.#set(holder, bytes);
        while (this.#endUsersBytes > this.#endUsersBytesMax) this.#endLargestOfEndUsers();
        while (this.#heldBytes > this.#bytesMax) this.#endLargest();
      },
      restrict: (owner) => {
        const { bytes } = holder;
        this.#set(holder, 0);
        holder.owner = owner;
        this.#set(holder, bytes);
      },
      close: () => this.#remove(holder),
    };
  }

  #set(holder: Holder, bytes: number): void {
    const added = bytes - holder.bytes;
    holder.bytes = bytes;
    this.#heldBytes += added;
    if (holder.owner === undefined || added === 0) return;
    this.#endUsersBytes += added;
    const { user } = holder.owner;
    const held = this.#users.get(user) ?? { bytes: 0, holders: new Set() };
    held.bytes += added;
    if (bytes > 0) held.holders.add(holder);
    else held.holders.delete(holder);
    if (held.bytes > 0) this.#users.set(user, held);
    else this.#users.delete(user);
  }

  #endLargestOfEndUsers(): void {
    const largest = largestOf(largestOf(this.#users.values())?.holders ?? []);
    assert(largest?.owner !== undefined, 'an end user holds the bytes of end users');
    this.#remove(largest);
    largest.end(`the server's buffers for end users are full: ${largest.owner.onEvicted()}`);
  }

  #endLargest(): void {
    const largest = largestOf(this.#holders);
    if (largest === undefined) return;
    const { remote, bytes } = largest;
    const fields = { remote, bytes, heldBytes: this.#heldBytes, connectionBuffersBytesMax: this.#bytesMax };
    this.#logger.warn(
      fields,
      'Closing the connection with the largest buffers: limits.connectionBuffersBytesMax is exceeded',
    );
    this.#ended.add();
    this.#remove(largest);
    largest.end(`the server's buffers are full, and this connection holds ${bytes} bytes of them`);
  }

  #remove(holder: Holder): void {
    if (this.#holders.delete(holder)) this.#set(holder, 0);
  }
}

function largestOf<Item extends { readonly bytes: number }>(items: Iterable<Item>): Item | undefined {
  let largest: Item | undefined;
  for (const item of items) if (item.bytes > (largest?.bytes ?? 0)) largest = item;
  return largest;
}
