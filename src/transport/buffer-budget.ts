import { silentMeter } from '../platform/metrics/silent-meter.ts';
import type { Counter, Logger, Meter } from '../platform/ports.ts';
import { TRANSPORT_METRICS } from './metrics.ts';

/** One connection's share of the buffer budget. */
export interface BudgetShare {
  /**
   * Reports how many bytes this connection now buffers. If the node's total then exceeds the budget, the
   * connection that buffers the most is closed, which may be this one.
   */
  hold(bytes: number): void;
  /** Releases the share when the connection closes. */
  close(): void;
}

interface BufferBudgetOptions {
  readonly bytesMax: number;
  readonly logger: Logger;
  readonly meter?: Meter | undefined;
}

interface Holder {
  readonly remote: string;
  readonly end: (reason: string) => void;
  bytes: number;
}

/**
 * Limits the total memory that a node's connections use for unsent responses and partially received messages.
 * Per-connection limits are not enough with ten thousand connections. When the total exceeds
 * `connectionBuffersBytesMax`, the connection with the most buffered bytes is closed with a warning. Its
 * client is usually stalled, and can reconnect.
 *
 * All listeners of a node share one budget. Each connection opens a share and reports every change to it.
 */
export class BufferBudget {
  readonly #bytesMax: number;
  readonly #logger: Logger;
  readonly #ended: Counter;
  readonly #holders = new Set<Holder>();
  #heldBytes = 0;

  constructor({ bytesMax, logger, meter = silentMeter }: BufferBudgetOptions) {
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
    const holder: Holder = { remote, end, bytes: 0 };
    this.#holders.add(holder);
    return {
      hold: (bytes) => {
        if (bytes === holder.bytes || !this.#holders.has(holder)) return;
        this.#heldBytes += bytes - holder.bytes;
        holder.bytes = bytes;
        while (this.#heldBytes > this.#bytesMax) this.#endLargest();
      },
      close: () => this.#remove(holder),
    };
  }

  #endLargest(): void {
    let largest: Holder | undefined;
    for (const holder of this.#holders) if (holder.bytes > (largest?.bytes ?? 0)) largest = holder;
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
    if (this.#holders.delete(holder)) this.#heldBytes -= holder.bytes;
  }
}
