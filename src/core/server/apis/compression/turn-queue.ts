/** Shares one worker between topics, so that a topic with expensive or many batches does not starve the others. */

import type { Clock } from '../../../platform/ports.ts';

/** A turn ends with the entry that reaches this size. Smaller batches share one message to the thread. */
const TURN_BYTES = 2 ** 17;

interface Sized {
  readonly heldBytes: number;
}

interface Lane<Entry> {
  readonly entries: Entry[];
  /** Includes the entries of a running turn. */
  heldBytes: number;
  spentMs: number;
}

/** The next turn goes to the topic that has used the least time. The entries of a topic keep their order. */
export class TurnQueue<Entry extends Sized> {
  readonly #clock: Clock;
  readonly #work: (entries: readonly Entry[]) => Promise<void>;
  /** The topics with unfinished entries. It is empty exactly when `#drain` is not running. */
  readonly #lanes = new Map<string, Lane<Entry>>();
  /** What the topic of the latest turn had used before it. A topic starts here, so that idling earns no credit. */
  #floorMs = 0;

  /** @param work Finishes the entries of one turn. It must not reject. */
  constructor(clock: Clock, work: (entries: readonly Entry[]) => Promise<void>) {
    this.#clock = clock;
    this.#work = work;
  }

  has(topicId: string): boolean {
    return this.#lanes.size > 0 && this.#lanes.has(topicId);
  }

  heldBytesOf(topicId: string): number {
    return this.#lanes.get(topicId)?.heldBytes ?? 0;
  }

  push(topicId: string, entry: Entry): void {
    const isIdle = this.#lanes.size === 0;
    const lane = this.#lanes.get(topicId) ?? { entries: [], heldBytes: 0, spentMs: this.#floorMs };
    lane.entries.push(entry);
    lane.heldBytes += entry.heldBytes;
    this.#lanes.set(topicId, lane);
    if (isIdle) void this.#drain();
  }

  async #drain(): Promise<void> {
    for (let next = this.#next(); next; next = this.#next()) {
      const [topicId, lane] = next;
      let bytes = 0;
      const last = lane.entries.findIndex(({ heldBytes }) => {
        bytes += heldBytes;
        return bytes >= TURN_BYTES;
      });
      this.#floorMs = lane.spentMs;
      const startMs = this.#clock.monotonicMs();
      await this.#work(lane.entries.splice(0, last < 0 ? lane.entries.length : last + 1));
      lane.spentMs += this.#clock.monotonicMs() - startMs;
      lane.heldBytes -= bytes;
      // The topic moves to the end, so that topics with equal times alternate.
      this.#lanes.delete(topicId);
      if (lane.entries.length > 0) this.#lanes.set(topicId, lane);
    }
  }

  #next(): [string, Lane<Entry>] | undefined {
    let least: [string, Lane<Entry>] | undefined;
    for (const each of this.#lanes) {
      if (each[1].spentMs <= this.#floorMs) return each;
      if (!least || each[1].spentMs < least[1].spentMs) least = each;
    }
    return least;
  }
}
