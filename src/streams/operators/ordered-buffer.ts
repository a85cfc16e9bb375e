/** Holds records in a store until the watermark has passed them, and releases them in event-time order. */

import { copy } from '../state/codec.ts';
import type { Slot, Timeline } from '../state/timeline.ts';
import { NEVER } from '../topology/clocks.ts';
import type { Emit, TaskContext } from '../topology/context.ts';

export class OrderedBuffer {
  readonly #context: TaskContext;
  readonly #records: Timeline;
  readonly #sequence: { value: number };

  /** The rows have the prefix `b` in the store. */
  constructor(context: TaskContext, store: string) {
    this.#context = context;
    this.#records = context.timeline(store, 'b', 'start');
    this.#sequence = context.register(store, 'buffered', 0);
  }

  add(key: string, value: unknown, timestamp: number): void {
    this.#records.add(key, timestamp, this.#sequence.value++, [timestamp, copy(value)]);
  }

  /** Returns the lowest timestamp in the buffer, or Infinity. */
  held(): number {
    return this.#records.oldest?.start ?? NEVER;
  }

  /** Returns the watermark from which no record can precede the oldest one. */
  nextDue(): number {
    return this.held() + 1;
  }

  /** Removes the oldest record and emits it. */
  release(emit: Emit): void {
    const slot = this.#records.oldest as Slot;
    const [timestamp, value] = this.#records.get(slot);
    this.#records.remove(slot);
    this.#context.emitDetached(emit, slot.key, copy(value), timestamp);
  }
}
