/** Sends one message to many WebSockets: it is framed once, and the writes are spread over event loop iterations. */

import type { SharedMessage } from '../../platform/ports.ts';
import { setImmediate } from '../../platform/time/timers.ts';
import { COPY_BYTES_MAX, frameHeader, wholeFrame } from './ws-frames.ts';

/** A write takes about 10 µs, so votes and heartbeats wait a few milliseconds at most behind small messages. */
const WRITES_PER_TURN = 256;
const BYTES_PER_TURN = 4 * 2 ** 20;
const FINAL_PONG_FRAME = 0x8a;

/** Returns a message as one unmasked frame. */
export const frameOf = ({ parts, bytes }: SharedMessage): readonly Uint8Array[] =>
  bytes <= COPY_BYTES_MAX ? [wholeFrame(parts, bytes, false)] : [frameHeader(bytes, false), ...parts];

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
