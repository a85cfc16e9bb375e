/** Splits a byte stream into Kafka frames, each prefixed with a 4-byte big-endian size. It performs no I/O. */

import { registerTwin } from '../../platform/process/twin-classes.ts';
import type { Slabs } from '../../platform/slabs.ts';
import { readInt32 } from '../../protocol/bytes/bytes.ts';
import { FrameBuffer, POOLED_BYTES_MIN } from '../tcp/frame-buffer.ts';
import { isBorrowed, owned } from '../tcp/pooled-reads.ts';
import { isProduce, ProduceOutline } from './kafka-produce-outline.ts';

const SIZE_BYTES = 4;
/** Every request contains at least an API key, a version and a correlation id. */
const FRAME_BYTES_MIN = 8;

/** A frame has an invalid size. The rest of the stream cannot be parsed. */
export class FrameError extends Error {
  override readonly name: string = 'FrameError';
}
registerTwin('FrameError', FrameError);

/** A frame exceeds the size limit but may otherwise be valid. */
export class OversizedFrameError extends FrameError {
  override readonly name = 'OversizedFrameError';
}
registerTwin('OversizedFrameError', OversizedFrameError);

/**
 * Reassembles frames from socket chunks. A frame within one chunk is returned as a view, unless the chunk is
 * borrowed. Any other frame is copied into one buffer, so tiny chunks add no memory overhead. Allocation is
 * proportional to the bytes received, never to the declared size.
 */
export class FrameReader {
  /** The frame size limit. A change takes effect at the next size prefix. */
  frameBytesMax: number;
  /**
   * If set, a Produce request that exceeds `frameBytesMax` does not cause a `FrameError`. Its records are
   * discarded and the rest is passed to this callback, so that the server can return an error for each
   * partition.
   */
  onOutline: ((request: Uint8Array) => void) | undefined;
  #outline: ProduceOutline | undefined;
  /** Chunks received but not yet parsed. */
  #chunks: Uint8Array[] = [];
  #size = new Uint8Array(SIZE_BYTES);
  #sizeFilled = 0;
  /** The size of the current frame, or -1 until its size prefix is complete. */
  #frameBytes = -1;
  #frame: FrameBuffer | undefined;
  #frameFilled = 0;
  readonly #slabs: Slabs | undefined;

  constructor(frameBytesMax: number, slabs?: Slabs) {
    this.frameBytesMax = frameBytesMax;
    this.#slabs = slabs;
  }

  /** The memory into which the next bytes of the stream can be read directly, if there is any. */
  get space(): Uint8Array | undefined {
    return this.#chunks.length === 0 ? this.#frame?.space : undefined;
  }

  /** Bytes received but not yet returned as frames. */
  get heldBytes(): number {
    return this.#chunks.reduce(
      (sum, chunk) => sum + chunk.length,
      this.#outline?.keptBytes ?? this.#frameFilled,
    );
  }

  /** Like `heldBytes`, but including the size prefix and discarded records. */
  get unfinishedBytes(): number {
    const prefixBytes = this.#frameBytes < 0 ? this.#sizeFilled : SIZE_BYTES;
    return this.#chunks.reduce((sum, chunk) => sum + chunk.length, prefixBytes + this.#frameFilled);
  }

  push(chunk: Uint8Array): void {
    if (chunk.length > 0) this.#chunks.push(chunk);
  }

  /** Copies what is left of a borrowed chunk. Call it before the socket reads again. */
  keepRest(): void {
    const last = this.#chunks.pop();
    if (last) this.#chunks.push(owned(last));
  }

  /**
   * Returns the next frame without its size prefix, or undefined if it is incomplete.
   * @throws FrameError, ProtocolError
   */
  next(): Uint8Array | undefined {
    for (let chunk = this.#chunks[0]; chunk !== undefined; chunk = this.#chunks[0]) {
      const whole = this.#wholeFrame(chunk);
      if (whole) return whole;
      const rest = this.#frameBytes < 0 ? this.#readSize(chunk) : chunk;
      if (this.#outline) this.#readOutline(this.#outline, rest);
      else if (this.#frameBytes >= 0) {
        const frame = this.#readFrame(rest);
        if (frame !== undefined) return frame;
      }
    }
    return undefined;
  }

  /** Consumes a valid frame that starts the chunk and ends within it, as most small requests do. */
  #wholeFrame(chunk: Uint8Array): Uint8Array | undefined {
    if (this.#frameBytes >= 0 || this.#sizeFilled > 0 || chunk.length < SIZE_BYTES) return undefined;
    const size = readInt32(chunk, 0);
    if (size < FRAME_BYTES_MIN || size > Math.min(this.frameBytesMax, chunk.length - SIZE_BYTES))
      return undefined;
    if (isBorrowed(chunk)) {
      if (size >= POOLED_BYTES_MIN) return undefined;
      // One copy serves all small frames of the chunk.
      this.#chunks[0] = owned(chunk);
      return this.#wholeFrame(this.#chunks[0]);
    }
    if (chunk.length === SIZE_BYTES + size) this.#chunks.shift();
    else this.#advance(chunk, SIZE_BYTES + size);
    return new Uint8Array(chunk.buffer, chunk.byteOffset + SIZE_BYTES, size);
  }

  /** Consumes bytes of the size prefix and returns the rest of the chunk. */
  #readSize(chunk: Uint8Array): Uint8Array {
    const taken = Math.min(SIZE_BYTES - this.#sizeFilled, chunk.length);
    this.#size.set(chunk.subarray(0, taken), this.#sizeFilled);
    this.#sizeFilled += taken;
    const rest = this.#advance(chunk, taken);
    if (this.#sizeFilled < SIZE_BYTES) return rest;
    const size = readInt32(this.#size, 0);
    if (size > this.frameBytesMax && this.onOutline && isProduce(rest)) this.#outline = new ProduceOutline();
    else if (size < FRAME_BYTES_MIN || size > this.frameBytesMax) throw this.#badSize(size, rest);
    this.#sizeFilled = 0;
    this.#frameBytes = size;
    return rest;
  }

  #readOutline(outline: ProduceOutline, chunk: Uint8Array): void {
    const taken = Math.min(this.#frameBytes - this.#frameFilled, chunk.length);
    outline.push(chunk.subarray(0, taken));
    this.#advance(chunk, taken);
    this.#frameFilled += taken;
    if (this.#frameFilled < this.#frameBytes) return;
    this.#outline = undefined;
    this.#frameFilled = 0;
    this.#frameBytes = -1;
    this.onOutline?.(outline.finish());
  }

  #readFrame(chunk: Uint8Array): Uint8Array | undefined {
    const piece = chunk.subarray(0, this.#frameBytes - this.#frameFilled);
    if (piece.length === 0) return undefined;
    this.#advance(chunk, piece.length);
    this.#frame ??= new FrameBuffer(this.#frameBytes, this.#slabs);
    this.#frameFilled += piece.length;
    const frame = this.#frame.add(piece);
    if (frame === undefined) return undefined;
    this.#frame = undefined;
    this.#frameFilled = 0;
    this.#frameBytes = -1;
    return frame;
  }

  /** Consumes `taken` bytes of the first chunk and returns the rest. */
  #advance(chunk: Uint8Array, taken: number): Uint8Array {
    const rest = chunk.subarray(taken);
    if (rest.length === 0) this.#chunks.shift();
    else this.#chunks[0] = rest;
    return rest;
  }

  #badSize(size: number, rest: Uint8Array): FrameError {
    const start = new Uint8Array([...this.#size, ...rest.subarray(0, 4)]);
    const guess = guessProtocol(start);
    const what = guess ? `this looks like ${guess}, not like Kafka's protocol` : `its size is ${size}`;
    const message = `${what}; a frame has ${FRAME_BYTES_MIN} to ${this.frameBytesMax} bytes`;
    return guess || size < FRAME_BYTES_MIN ? new FrameError(message) : new OversizedFrameError(message);
  }
}

/** Guesses the protocol of a stream from its first bytes. */
function guessProtocol(start: Uint8Array): string | undefined {
  const text = String.fromCharCode(...start);
  if (/^(GET|POST|PUT|HEAD|OPTIONS|DELETE|PATCH|CONNECT) ?\/?/.test(text)) return 'HTTP (or a WebSocket)';
  if (/^(PROX|\r\n\r\n)/.test(text))
    return "the PROXY protocol (which requires the listener's proxyProtocol and security.trustedProxies)";
  if (text.startsWith('SSH-')) return 'SSH';
  // A TLS stream starts with record type 0x16 (handshake) and major version 3 (RFC 8446 section 5.1).
  if (start[0] === 0x16 && start[1] === 0x03) return 'TLS';
  return undefined;
}
