/** Sends one message to many WebSockets: it is framed once, and the writes are spread over event loop iterations. */

import type { SharedMessage } from '../platform/ports.ts';
import { setImmediate } from '../platform/time/timers.ts';

/** A write takes about 10 µs, so votes and heartbeats wait a few milliseconds at most behind small messages. */
const WRITES_PER_TURN = 256;
const BYTES_PER_TURN = 4 * 2 ** 20;
/** Up to this size, one copy is cheaper than a vectored write for each recipient. */
const COPY_BYTES_MAX = 16 * 1024;
const FINAL_BINARY_FRAME = 0x82;
const FINAL_PONG_FRAME = 0x8a;
const LENGTH_IN_16_BITS = 126;
const LENGTH_IN_64_BITS = 127;

/** Returns a message as one unmasked frame (RFC 6455 section 5.2). */
export function frameOf({ parts, bytes }: SharedMessage): readonly Uint8Array[] {
  const headerBytes = bytes < LENGTH_IN_16_BITS ? 2 : bytes < 2 ** 16 ? 4 : 10;
  const isCopied = bytes <= COPY_BYTES_MAX;
  const frame = Buffer.allocUnsafe(headerBytes + (isCopied ? bytes : 0));
  frame[0] = FINAL_BINARY_FRAME;
  if (headerBytes === 2) frame[1] = bytes;
  else if (headerBytes === 4) {
    frame[1] = LENGTH_IN_16_BITS;
    frame.writeUInt16BE(bytes, 2);
  } else {
    frame[1] = LENGTH_IN_64_BITS;
    frame.writeBigUInt64BE(BigInt(bytes), 2);
  }
  if (!isCopied) return [frame, ...parts];
  let position = headerBytes;
  for (const part of parts) {
    frame.set(part, position);
    position += part.length;
  }
  return [frame];
}

/** Returns an unmasked pong frame. The payload must be shorter than 126 bytes (RFC 6455 section 5.5). */
export const pongFrameOf = (payload: readonly number[]): readonly Uint8Array[] => [
  Buffer.from([FINAL_PONG_FRAME, payload.length, ...payload]),
];

interface Recipient {
  /** Writes the queued frames and returns their size. */
  flushShared(): number;
}

/** The connections of a listener that have frames to write, in FIFO order. */
export class BroadcastQueue {
  readonly #waiting: Recipient[] = [];
  #isScheduled = false;

  add(recipient: Recipient): void {
    this.#waiting.push(recipient);
    if (!this.#isScheduled) setImmediate(this.#flush);
    this.#isScheduled = true;
  }

  readonly #flush = (): void => {
    let writes = 0;
    let bytes = 0;
    for (const recipient of this.#waiting) {
      bytes += recipient.flushShared();
      if (++writes === WRITES_PER_TURN || bytes >= BYTES_PER_TURN) break;
    }
    this.#waiting.splice(0, writes);
    this.#isScheduled = this.#waiting.length > 0;
    if (this.#isScheduled) setImmediate(this.#flush);
  };
}
