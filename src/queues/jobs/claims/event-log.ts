/**
 * The latest events of a queue. Those of one step are one record, which stays in memory as text. A trimmed record
 * passes its key on to a new one, which saves a tombstone.
 */

import { firstIndex } from '../../../platform/binary-search.ts';
import type { QueueEvent } from '../../../protocol/job-calls.ts';
import { parseJson } from '../job-format.ts';
import type { LoadSteps } from '../load-steps.ts';
import { heapBytesOf } from '../memory-budget.ts';
import { STORED_KEY_PREFIX, type StoredMaps } from './stored-maps.ts';

const PREFIX = `${STORED_KEY_PREFIX}events:`;
/** Events contain results, so their number alone does not bound their memory. */
const BYTES_MAX = 32 * 2 ** 20;
const READ_BYTES = 2 ** 20;
const CHUNK_BYTES = 100;

interface Chunk {
  readonly key: string;
  /** The ids of its events are consecutive. */
  readonly firstId: number;
  readonly count: number;
  /** The first id and the events as JSON. */
  readonly text: string;
}

export class EventLog {
  readonly #maps: StoredMaps;
  readonly #stamp: (count: number) => number;
  readonly #chunks: Chunk[] = [];
  #pending: QueueEvent[] = [];
  #count = 0;
  #bytes = 0;

  /** `stamp` reserves consecutive numbers above all earlier ones, and returns the first. */
  constructor(maps: StoredMaps, stamp: (count: number) => number) {
    this.#maps = maps;
    this.#stamp = stamp;
  }

  *load(): LoadSteps {
    for (const [key, text] of this.#maps.takeLoaded(PREFIX)) {
      yield text.length;
      const { 0: firstId, 1: events } = Object(parseJson(text));
      if (Number.isSafeInteger(firstId) && firstId > this.lastId && Array.isArray(events))
        this.#push({ key: PREFIX + key, firstId, count: events.length, text });
    }
  }

  get lastId(): number {
    const last = this.#chunks.at(-1);
    return last ? last.firstId + last.count - 1 : 0;
  }

  get count(): number {
    return this.#count;
  }

  get hasPending(): boolean {
    return this.#pending.length > 0;
  }

  add(event: QueueEvent): void {
    this.#pending.push(event);
  }

  /** Gives the new events their ids and their record, and keeps at least `countMax` events if memory allows. */
  seal(countMax: number): void {
    const { length: count } = this.#pending;
    if (count === 0) return;
    const firstId = this.#stamp(count);
    const text = JSON.stringify([firstId, this.#pending]);
    const [key = PREFIX + firstId] = this.#trim(countMax - count, BYTES_MAX - text.length);
    this.#pending = [];
    this.#push({ key, firstId, count, text });
    this.#maps.write(key, text);
  }

  /** Keeps at least `countMax` events, and returns the number of removed ones. */
  trim(countMax: number): number {
    this.seal(Number.POSITIVE_INFINITY);
    const before = this.#count;
    this.#trim(countMax, BYTES_MAX);
    return before - this.#count;
  }

  read(afterId: number): [id: number, event: QueueEvent][] {
    const found: [number, QueueEvent][] = [];
    const start = firstIndex(this.#chunks, ({ firstId, count }) => firstId + count - 1 > afterId);
    for (let [at, bytes] = [start, 0]; at < this.#chunks.length && bytes < READ_BYTES; at++) {
      const { firstId, text } = this.#chunks[at] as Chunk;
      for (const [index, event] of (JSON.parse(text)[1] as QueueEvent[]).entries())
        if (firstId + index > afterId) found.push([firstId + index, event]);
      bytes += text.length;
    }
    return found;
  }

  #push(chunk: Chunk): void {
    this.#chunks.push(chunk);
    this.#account(chunk, 1);
  }

  /** Returns the keys that it has deleted. */
  #trim(countMin: number, bytesMax: number): string[] {
    const keys: string[] = [];
    for (const chunk of this.#chunks) {
      if (this.#count - chunk.count < countMin && this.#bytes <= bytesMax) break;
      this.#account(chunk, -1);
      this.#maps.write(chunk.key, null);
      keys.push(chunk.key);
    }
    if (keys.length === 1) this.#chunks.shift();
    else this.#chunks.splice(0, keys.length);
    return keys;
  }

  #account({ count, text }: Chunk, sign: 1 | -1): void {
    this.#count += sign * count;
    this.#bytes += sign * text.length;
    this.#maps.bytes += sign * (heapBytesOf(text) + CHUNK_BYTES);
  }
}
