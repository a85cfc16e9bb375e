/**
 * The order in which the keys of a partition are served: start-time fair queuing (Goyal et al., 1996), where each
 * record costs one. As in FQ-CoDel (RFC 8290), a key that had no backlog need not wait for all the others.
 */

import { KeyLine } from './key-line.ts';
import { RankHeap } from './rank-heap.ts';

/** Older newcomers wait for their ordinary turn. */
const NEWCOMERS_MAX = 1_024;

/** Invariant: each line is in exactly one of `waiting`, `called` and `sleeping`. */
export class Rotation {
  readonly lines = new Map<number, KeyLine>();
  /** The memory of the lines. */
  bytes = 0;
  /** The sleeping lines by the end of their sleep. It may also hold lines that were woken early. */
  #alarms = new RankHeap<KeyLine>();
  readonly #waiting = new RankHeap<KeyLine>();
  /** The lines that the latest selection has looked at. It may be dropped, so they are charged only by `charge`. */
  #called: KeyLine[] = [];
  readonly #sleeping = new Set<KeyLine>();
  /** The lines that have had no turn since they were empty, the newest last. */
  #newcomers: KeyLine[] = [];
  readonly #unserved = new Set<KeyLine>();
  #wasNewcomerLast = false;
  /** The turn of the key that was furthest behind in the latest selection. */
  virtualTime = 0;

  /** No sleeping line wakes before this job time. */
  get wakeAtMs(): number {
    return this.#alarms.firstRank;
  }

  /** Returns the line of a key, and adds it if necessary. */
  lineOf(key: number, isNew = true): KeyLine {
    const known = this.lines.get(key);
    if (known) return known;
    // At the present virtual time, a stream of new keys would starve the others.
    const line = new KeyLine(key, this.virtualTime + 1);
    this.lines.set(key, line);
    this.bytes += line.bytes;
    this.#waiting.push(line, line.turn);
    if (isNew) this.#welcome(line);
    return line;
  }

  /** Appends offsets to the line of their key. Unless they are new, the key does not become a newcomer. */
  append(key: number, firstOffset: number, lastOffset: number, isNew: boolean): void {
    const line = this.lineOf(key, isNew);
    if (isNew && line.size === 0) this.#welcome(line);
    this.bytes -= line.bytes;
    for (let offset = firstOffset; offset <= lastOffset; offset++) line.push(offset);
    this.bytes += line.bytes;
  }

  /** Removes the oldest offset of a line. */
  shift(line: KeyLine): void {
    this.bytes -= line.bytes;
    line.shift();
    this.bytes += line.bytes;
  }

  /** Returns the lines of the previous selection to their places, and deletes those that are `isEmpty`. */
  settle(nowMs: number, isEmpty: (line: KeyLine) => boolean): void {
    while (this.wakeAtMs <= nowMs) {
      const line = this.#alarms.pop() as KeyLine;
      if (line.wakeAtMs <= nowMs) this.wake(line.key);
    }
    for (const line of this.#called) {
      // A key that its limits have held back gets no credit for that time.
      line.turn = Math.max(line.turn, this.virtualTime);
      if (isEmpty(line)) {
        this.lines.delete(line.key);
        this.#unserved.delete(line);
        this.bytes -= line.bytes;
      } else if (line.wakeAtMs > nowMs) this.#sleeping.add(line);
      else this.#waiting.push(line, line.turn);
    }
    this.#called = [];
  }

  /**
   * Calls `serve` for one line after the other, until it returns -1 or no line is left. Otherwise it returns the number
   * of records that the line has got in this selection, or 0 if it can get no more.
   */
  call(serve: (line: KeyLine) => number): void {
    if (this.#unserved.size < this.#newcomers.length)
      this.#newcomers = this.#newcomers.filter((line) => this.#unserved.has(line));
    const again = new RankHeap<KeyLine>();
    let hasServed = false;
    let newcomers = this.#newcomers.length;
    for (let wasNewcomer = this.#wasNewcomerLast, count = 0; count >= 0;) {
      if (!wasNewcomer && newcomers > 0) {
        const line = this.#newcomers[--newcomers] as KeyLine;
        count = serve(line);
        if (count === 0) this.#unserved.delete(line);
        wasNewcomer = count > 0;
        continue;
      }
      const rank = this.#waiting.firstRank;
      const isFirstCall = rank <= again.firstRank;
      const line = isFirstCall ? this.#waiting.pop() : again.pop();
      if (!line) return;
      // The line has been served out of turn.
      if (isFirstCall && line.turn > rank) {
        this.#waiting.push(line, line.turn);
        continue;
      }
      if (isFirstCall) this.#called.push(line);
      count = serve(line);
      if (count <= 0) continue;
      if (!hasServed) this.virtualTime = Math.max(this.virtualTime, line.turn);
      hasServed = true;
      again.push(line, line.turn + count);
      wasNewcomer = false;
    }
  }

  /** Counts delivered records, in the order of their selection. */
  charge(key: number, count: number): void {
    const line = this.lineOf(key);
    this.#wasNewcomerLast = !this.#wasNewcomerLast && this.#unserved.has(line);
    this.#unserved.delete(line);
    line.turn += count;
  }

  /** Takes back the turns of records that were returned unprocessed. */
  refund(key: number, count: number): void {
    const line = this.lineOf(key);
    line.turn = Math.max(this.virtualTime, line.turn - count);
    if (line.size === 0) this.#welcome(line);
  }

  /** Spares the selections a line that cannot be served before a job time. */
  sleep(line: KeyLine, untilMs: number): void {
    if (line.wakeAtMs !== untilMs) this.#alarms.push(line, untilMs);
    line.wakeAtMs = untilMs;
  }

  /** Has the next selection look at a key again. */
  wake(key: number): void {
    const line = this.lines.get(key);
    if (!line) return;
    line.wakeAtMs = 0;
    if (this.#sleeping.delete(line)) this.#called.push(line);
  }

  /** Has the next selection look at all keys again. */
  wakeAll(): void {
    for (const key of this.lines.keys()) this.wake(key);
    this.#alarms = new RankHeap();
  }

  #welcome(line: KeyLine): void {
    if (this.#unserved.has(line)) return;
    this.#unserved.add(line);
    if (this.#newcomers.push(line) > 2 * NEWCOMERS_MAX)
      for (const old of this.#newcomers.splice(0, NEWCOMERS_MAX)) this.#unserved.delete(old);
  }
}
