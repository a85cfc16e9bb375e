const QUOTE = 0x22;
const BACKSLASH = 0x5c;
const OPEN_BRACE = 0x7b;
const CLOSE_BRACE = 0x7d;
const SPACE = 0x20;

/**
 * Splits a stream of concatenated JSON objects, wherever its chunks end. It only finds the closing braces;
 * anything between the objects becomes part of the next one, which the parser then rejects.
 */
export class JsonSplitter {
  #pending = new Uint8Array(0);
  #pendingBytes = 0;
  #depth = 0;
  #isInString = false;
  #isEscaped = false;

  /** The beginning of an object that is not complete yet. */
  get pending(): Uint8Array {
    return this.#pending.subarray(0, this.#pendingBytes);
  }

  /** Returns the objects that the chunk completes. */
  push(chunk: Uint8Array): Uint8Array[] {
    const objects: Uint8Array[] = [];
    let start = 0;
    for (let index = 0; index < chunk.length; index++) {
      const byte = chunk[index] as number;
      if (index === start && this.#pendingBytes === 0 && byte <= SPACE) start++;
      else if (this.#closes(byte)) {
        objects.push(Buffer.concat([this.pending, chunk.subarray(start, index + 1)]));
        this.#pending = new Uint8Array(0);
        this.#pendingBytes = 0;
        start = index + 1;
      }
    }
    const length = this.#pendingBytes + chunk.length - start;
    if (length > this.#pending.length) this.#pending = Buffer.concat([this.pending, new Uint8Array(length)]);
    this.#pending.set(chunk.subarray(start), this.#pendingBytes);
    this.#pendingBytes = length;
    return objects;
  }

  #closes(byte: number): boolean {
    if (this.#isEscaped) this.#isEscaped = false;
    else if (byte === QUOTE) this.#isInString = !this.#isInString;
    else if (this.#isInString) this.#isEscaped = byte === BACKSLASH;
    else if (byte === OPEN_BRACE) this.#depth++;
    else if (byte === CLOSE_BRACE) {
      this.#depth = Math.max(0, this.#depth - 1);
      return this.#depth === 0;
    }
    return false;
  }
}
