/** Reports a join of two tables whose keys never match, which would otherwise look like an empty result. */

import { encodeState } from '../state/codec.ts';
import { isEncoded, keyFrom } from '../state/keys.ts';
import type { TaskContext } from '../topology/context.ts';

/** Either table may load first, so the first misses mean nothing. */
const WAIT_MS = 10_000;
/** With keys that look alike, a few misses are more likely to be missing rows. */
const MISSES_MIN = 100;
const SHAPE_LENGTH_MAX = 200;
const UUID = /[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}/gi;

function masked(key: unknown): unknown {
  if (typeof key === 'number' || typeof key === 'bigint') return 9;
  if (typeof key === 'string')
    return key
      .split(UUID)
      .filter((_, at) => at % 2 === 0)
      .map((part) => part.replace(/[\p{L}\p{N}]+/gu, (word) => (/^\d+$/.test(word) ? '9' : 'x')))
      .join('uuid');
  if (typeof key !== 'object' || key === null) return key;
  if (key instanceof Uint8Array) return '(bytes)';
  if (key instanceof Date) return '(Date)';
  if (Array.isArray(key)) return key.map(masked);
  return Object.fromEntries(Object.entries(key).map(([name, field]) => [name, masked(field)]));
}

/** Shows the form of a key without its data, such as `x/9` or `{"id":"9"}`. */
const shapeOf = (id: string): string =>
  (isEncoded(id) ? encodeState(masked(keyFrom(id))) : (masked(id) as string)).slice(0, SHAPE_LENGTH_MAX);

/** Watches one task from its start until the first match, and reports at most once. */
export class JoinMonitor {
  #isDone = false;
  #misses = 0;
  #wanted: string | undefined;
  #present: string | undefined;

  constructor(context: TaskContext, name: string) {
    const { host } = context;
    let sinceMs: number | undefined;
    context.on({
      tick: () => {
        if (this.#isDone || this.#wanted === undefined || this.#present === undefined) return;
        sinceMs ??= host.wallMs();
        if (host.wallMs() < sinceMs + WAIT_MS) return;
        const [leftKey, rightKey] = [shapeOf(this.#wanted), shapeOf(this.#present)];
        if (leftKey === rightKey && this.#misses < MISSES_MIN) return;
        this.#isDone = true;
        host.dropped('no-match', name, {
          partition: host.partition,
          misses: this.#misses,
          leftKey,
          rightKey,
        });
      },
    });
  }

  /** Notes that a left row has looked for the right row with this ID. */
  onLeft(id: string, isMatched: boolean): void {
    this.#isDone ||= isMatched;
    this.#wanted = id;
    this.#misses++;
  }

  /** Notes a right row. */
  onRight(id: string, isMatched: boolean): void {
    this.#isDone ||= isMatched;
    this.#present = id;
  }
}
