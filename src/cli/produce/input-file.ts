import { createReadStream, fstatSync, readSync } from 'node:fs';

const SCRATCH_BYTES = 64 * 1024;

/** An open file that is read twice: first to validate it, then to send it. */
export class InputFile {
  readonly #fd: number;
  readonly #signal: AbortSignal;
  #start = 0;
  #bytes = 0;

  constructor(fd: number, signal: AbortSignal) {
    this.#fd = fd;
    this.#signal = signal;
  }

  /**
   * Reads from the descriptor's current position to the end of the file. The position may not be 0 if the
   * file is redirected to standard input and an earlier command, such as the shell's `read`, consumed part of
   * it.
   */
  async *read(): AsyncGenerator<Uint8Array> {
    const options = { fd: this.#fd, autoClose: false, signal: this.#signal };
    for await (const chunk of createReadStream('', options)) {
      this.#bytes += chunk.length;
      yield chunk;
    }
    this.#start = startOf(this.#fd, this.#bytes);
  }

  /** Reads the same byte range again, ignoring data appended since the first read. */
  async *readAgain(): AsyncGenerator<Uint8Array> {
    if (this.#bytes === 0) return;
    const range = { start: this.#start, end: this.#start + this.#bytes - 1 };
    yield* createReadStream('', { fd: this.#fd, autoClose: false, signal: this.#signal, ...range });
  }
}

/**
 * Computes the position at which reading started. Node.js does not expose the file position, so this reads to
 * the end of the file and subtracts the bytes read from the file size.
 */
function startOf(fd: number, bytesRead: number): number {
  const scratch = Buffer.alloc(SCRATCH_BYTES);
  let read = bytesRead;
  for (;;) {
    const { size } = fstatSync(fd);
    const more = readSync(fd, scratch, 0, scratch.length, null);
    if (more === 0 && fstatSync(fd).size === size) return size - read;
    read += more;
  }
}
