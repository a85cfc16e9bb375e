export type Nodes = string | readonly string[];

/** Network conditions, which can be changed at any time. Rates are probabilities per message. */
export interface LinkConditions {
  /** Every message takes at least this long. */
  latencyMs: number;
  /** The mean of an additional, exponentially distributed delay. */
  jitterMs: number;
  bytesPerMs: number;
  /** Drops a message without closing the connection. TCP never does this, so the default is 0. */
  lossRate: number;
  /** Lets a message overtake others on its connection. TCP never does this, so the default is 0. */
  reorderRate: number;
  /**
   * Delivers a message twice, in order. TCP never does this, so the default is 0. Applies only between
   * servers, because a client could mistake the response to the duplicate for the real one.
   */
  duplicateRate: number;
  /** One byte of the message is changed, which TCP's checksum may miss. */
  corruptRate: number;
  /** The connection is reset instead of delivering the message. */
  resetRate: number;
  /** The time after which an endpoint detects a dead connection (its ping timeout). */
  halfOpenTimeoutMs: number;
  /** Bytes that the kernels and the wire hold before `bufferedBytes` of the sender grows. */
  windowBytes: number;
}

/**
 * Directional faults between pairs of nodes, in addition to the global conditions. Each is ended
 * individually.
 */
export class Links {
  /** The active delays for each direction. */
  readonly #delays = new Map<string, number[]>();
  readonly #stalls = new Map<string, number>();

  /** Delays messages in these directions, until the returned function is called. */
  delay(from: Nodes, to: Nodes, delayMs: number): () => void {
    const pairs = pairsOf(from, to);
    for (const pair of pairs) this.#delays.set(pair, [...(this.#delays.get(pair) ?? []), delayMs]);
    return once(() => {
      for (const pair of pairs) {
        const left = [...(this.#delays.get(pair) ?? [])];
        left.splice(left.indexOf(delayMs), 1);
        if (left.length > 0) this.#delays.set(pair, left);
        else this.#delays.delete(pair);
      }
    });
  }

  /** Stops receivers in these directions from reading, until the returned function is called. Nothing is lost. */
  stall(from: Nodes, to: Nodes): () => void {
    const pairs = pairsOf(from, to);
    for (const pair of pairs) this.#stalls.set(pair, (this.#stalls.get(pair) ?? 0) + 1);
    return once(() => {
      for (const pair of pairs) {
        const left = (this.#stalls.get(pair) ?? 1) - 1;
        if (left > 0) this.#stalls.set(pair, left);
        else this.#stalls.delete(pair);
      }
    });
  }

  delayMs(from: string, to: string): number {
    if (this.#delays.size === 0) return 0;
    return Math.max(0, ...(this.#delays.get(pairOf(from, to)) ?? []));
  }

  isStalled(from: string, to: string): boolean {
    return this.#stalls.size > 0 && this.#stalls.has(pairOf(from, to));
  }
}

export const pairOf = (from: string, to: string): string => `${from}>${to}`;

export function pairsOf(from: Nodes, to: Nodes): string[] {
  const names = (nodes: Nodes) => (typeof nodes === 'string' ? [nodes] : nodes);
  return names(from).flatMap((left) => names(to).map((right) => pairOf(left, right)));
}

function once(act: () => void): () => void {
  let isDone = false;
  return () => {
    if (!isDone) act();
    isDone = true;
  };
}
