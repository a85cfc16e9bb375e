/** The parked records of one key, and the key's place among the others. */

const EMPTY = new Uint8Array(0);
const VARINT_BYTES_MAX = 8;
/** The heap that a line occupies with its entries in the rotation, and that of a typed array without its content. */
const LINE_BYTES = 200;
const ARRAY_BYTES = 200;

/** Ascending offsets are kept as the varints of their differences, at one or two bytes each. */
export class KeyLine {
  readonly key: number;
  size = 0;
  /** The oldest offset, if `size` is not 0. */
  head = 0;
  /** The virtual time of the key's next turn. It grows by one with each delivered record. */
  turn: number;
  /** The key's limits allow no delivery before this job time. */
  wakeAtMs = 0;
  #tail = 0;
  #deltas = EMPTY;
  #readAt = 0;
  #writeAt = 0;

  constructor(key: number, turn: number) {
    this.key = key;
    this.turn = turn;
  }

  /** The memory that the line occupies. */
  get bytes(): number {
    return LINE_BYTES + (this.#deltas === EMPTY ? 0 : ARRAY_BYTES + this.#deltas.length);
  }

  push(offset: number): void {
    let delta = offset - this.#tail;
    this.#tail = offset;
    if (this.size++ === 0) {
      this.head = offset;
      return;
    }
    if (this.#writeAt + VARINT_BYTES_MAX > this.#deltas.length) this.#resize();
    for (; delta >= 128; delta = Math.floor(delta / 128)) this.#deltas[this.#writeAt++] = 128 + (delta % 128);
    this.#deltas[this.#writeAt++] = delta;
  }

  shift(): void {
    if (--this.size === 0) return;
    for (let unit = 1, byte = 128; byte >= 128; unit *= 128) {
      byte = this.#deltas[this.#readAt++] as number;
      this.head += (byte & 127) * unit;
    }
    if (this.#deltas.length > 4 * (this.#writeAt - this.#readAt) + ARRAY_BYTES) this.#resize();
  }

  /** Counts the offsets of the line that a set has. */
  countIn(set: { has(offset: number): boolean }): number {
    let count = this.size > 0 && set.has(this.head) ? 1 : 0;
    for (let at = this.#readAt, offset = this.head, unit = 1; at < this.#writeAt; at++) {
      const byte = this.#deltas[at] as number;
      offset += (byte & 127) * unit;
      unit = byte < 128 ? 1 : unit * 128;
      if (byte < 128 && set.has(offset)) count++;
    }
    return count;
  }

  #resize(): void {
    const unread = this.#deltas.subarray(this.#readAt, this.#writeAt);
    this.#deltas = new Uint8Array(2 * (unread.length + VARINT_BYTES_MAX));
    this.#deltas.set(unread);
    this.#readAt = 0;
    this.#writeAt = unread.length;
  }
}
