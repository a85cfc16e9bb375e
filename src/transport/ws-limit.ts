import { WebSocket } from 'ws';
import type { MessageLimit } from '../platform/ports.ts';
import { closeText } from './close-reason.ts';

/** RFC 6455 section 7.4.1. */
const MESSAGE_TOO_BIG = 1009;

/**
 * An accepted WebSocket whose message size limit can change while it is open. `ws` compares its limit with the sizes
 * that the frames of a message announce, before it buffers them, but offers no way to change the limit or to name
 * it in the close frame. test/transport/message-limits.test.ts fails if a release of `ws` breaks this class.
 */
export class LimitedWebSocket extends WebSocket {
  declare _receiver: { _maxPayload: number } | null | undefined;
  #limit: MessageLimit | undefined;
  #isExceeded = false;

  /** True once a message has exceeded a limit that `limitMessages` set. */
  get isExceeded(): boolean {
    return this.#isExceeded;
  }

  limitMessages(limit: MessageLimit): void {
    this.#limit = limit;
    // To `ws`, 0 means no limit.
    if (this._receiver) this._receiver._maxPayload = Math.max(1, limit.bytesMax);
  }

  override close(code?: number, reason?: string | Buffer): void {
    // `ws` passes a reason only when it echoes the peer's close frame, so no reason means that the local
    // limit was exceeded.
    if (code === MESSAGE_TOO_BIG && reason === undefined && this.#limit) {
      this.#isExceeded = true;
      super.close(code, closeText(this.#limit.onExceeded()));
    } else super.close(code, reason);
  }
}
