/** The latest events of a queue. Those of one step are one record, with consecutive ids. */

import * as z from 'zod';
import type { QueueEvent } from '../../protocol/job-calls.ts';
import { END } from '../../trees/keys.ts';
import { StoredMap, type StoredMaps } from './stored-maps.ts';

/** Events contain results, so their number alone does not bound their size. */
const CHARS_MAX = 32 * 2 ** 20;
const READ_CHARS = 2 ** 20;

/** The first id, and the events. */
const chunk = z.tuple([z.int(), z.custom<QueueEvent[]>(Array.isArray)]);
type Order = [lastId: number, count: number, chars: number];

export class EventLog {
  readonly #chunks: StoredMap<z.infer<typeof chunk>>;
  readonly #totals: Record<string, number>;
  readonly #stamp: (count: number) => number;
  #pending: QueueEvent[] = [];

  /** `stamp` reserves consecutive numbers above all earlier ones, and returns the first. */
  constructor(maps: StoredMaps, stamp: (count: number) => number) {
    const { totals } = maps.trees;
    this.#totals = totals;
    this.#stamp = stamp;
    this.#chunks = new StoredMap(maps, 'events', chunk, {
      orderOf: (_, [firstId, { length }], text): Order => [firstId + length - 1, length, text.length],
      onChange([, count, chars], sign) {
        totals.events = (totals.events ?? 0) + sign * Number(count);
        totals.eventChars = (totals.eventChars ?? 0) + sign * Number(chars);
      },
    });
  }

  get lastId(): number {
    return Number(this.#chunks.placeAt(this.#chunks.size - 1)?.[0] ?? 0);
  }

  get count(): number {
    return this.#totals.events ?? 0;
  }

  get hasPending(): boolean {
    return this.#pending.length > 0;
  }

  add(event: QueueEvent): void {
    this.#pending.push(event);
  }

  /** Gives the new events their ids and their record, and keeps at least `countMax` events unless they are too large. */
  seal(countMax: number): void {
    const { length: count } = this.#pending;
    if (count === 0) return;
    const sealed: z.infer<typeof chunk> = [this.#stamp(count), this.#pending];
    const text = JSON.stringify(sealed);
    this.#pending = [];
    this.#trim(countMax - count, CHARS_MAX - text.length);
    this.#chunks.set(`${sealed[0]}`, sealed, text);
  }

  /** Keeps at least `countMax` events, and returns the number of removed ones. */
  trim(countMax: number): number {
    this.seal(Number.POSITIVE_INFINITY);
    const before = this.count;
    this.#trim(countMax, CHARS_MAX);
    return before - this.count;
  }

  /** Deletes the events before an id until `isSpent`. */
  expire(beforeId: number, isSpent: () => boolean): void {
    for (const key of this.#chunks.keys([], [beforeId])) {
      if (isSpent()) return;
      this.#chunks.delete(key);
    }
  }

  read(afterId: number): [id: number, event: QueueEvent][] {
    const found: [number, QueueEvent][] = [];
    let chars = 0;
    for (const { key } of this.#chunks.places.walk([afterId, END], undefined, 'keys')) {
      const [firstId, events] = this.#chunks.valueAt(key) as z.infer<typeof chunk>;
      for (const [index, event] of events.entries())
        if (firstId + index > afterId) found.push([firstId + index, event]);
      chars += (key as Order)[2];
      if (chars >= READ_CHARS) break;
    }
    return found;
  }

  #trim(countMin: number, charsMax: number): void {
    const chunks = this.#chunks;
    for (let place = chunks.placeAt(0); place; place = chunks.placeAt(0)) {
      if (this.count - (place as Order)[1] < countMin && (this.#totals.eventChars ?? 0) <= charsMax) break;
      chunks.delete(chunks.keyAt(place));
    }
  }
}
