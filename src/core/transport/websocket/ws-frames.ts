/**
 * Writes and reads the plainest WebSocket frames (RFC 6455 section 5.2): one binary frame per message, with no mask or
 * a mask of zeros. For a small message, `ws` spends more on streams, views and events than on the bytes. For a large
 * one, it allocates a buffer. All other frames, and every error, are left to `ws`.
 */

import type { Slabs } from '../../platform/slabs.ts';
import { FrameBuffer, POOLED_BYTES_MIN } from '../tcp/frame-buffer.ts';
import { isBorrowed, owned } from '../tcp/pooled-reads.ts';

const FINAL_BINARY_FRAME = 0x82;
const MASKED = 0x80;
const MASK_BYTES = 4;
const LENGTH_IN_16_BITS = 126;
const LENGTH_IN_64_BITS = 127;
/** Up to this size, one copy is cheaper than a vectored write. */
export const COPY_BYTES_MAX = 16 * 1024;

/** Returns the header of a frame with `bytes` of payload, followed by `spareBytes` that are not initialized. */
export function frameHeader(bytes: number, isMasked: boolean, spareBytes = 0): Buffer {
  const lengthEnd = bytes < LENGTH_IN_16_BITS ? 2 : bytes < 2 ** 16 ? 4 : 10;
  const headerBytes = isMasked ? lengthEnd + MASK_BYTES : lengthEnd;
  const frame = Buffer.allocUnsafe(headerBytes + spareBytes);
  const length = lengthEnd === 2 ? bytes : lengthEnd === 4 ? LENGTH_IN_16_BITS : LENGTH_IN_64_BITS;
  frame[0] = FINAL_BINARY_FRAME;
  frame[1] = isMasked ? MASKED | length : length;
  if (lengthEnd === 4) frame.writeUInt16BE(bytes, 2);
  else if (lengthEnd === 10) frame.writeBigUInt64BE(BigInt(bytes), 2);
  for (let at = lengthEnd; at < headerBytes; at++) frame[at] = 0;
  return frame;
}

/** Copies a message of `bytes` bytes into one frame. */
export function wholeFrame(parts: readonly Uint8Array[], bytes: number, isMasked: boolean): Buffer {
  const frame = frameHeader(bytes, isMasked, bytes);
  let position = frame.length - bytes;
  for (const part of parts) {
    frame.set(part, position);
    position += part.length;
  }
  return frame;
}

/** The internals of the `Receiver` of `ws`. test/core/transport/ws-frames.test.ts fails if a release changes them. */
export interface Receiver {
  write(chunk: Buffer): boolean;
  /** False after a close frame or an error. */
  readonly writable: boolean;
  readonly _isServer: boolean;
  readonly _state: number;
  readonly _bufferedBytes: number;
  readonly _fragmented: number;
  _maxPayload: number;
  _maxFragments: number;
}

/** The `_state` of a receiver that expects the start of a frame. */
const GET_INFO = 0;

/**
 * Passes the plain frames at the start of each chunk directly to `onMessage`, while `receiver` is between messages.
 * With `slabs`, it also collects the frames that span chunks, and returns where their next bytes belong.
 */
export function interceptPlainFrames(
  receiver: Receiver,
  onMessage: (parts: Uint8Array[]) => void,
  slabs?: Slabs,
): () => Uint8Array | undefined {
  const write = receiver.write.bind(receiver);
  const maskBit = receiver._isServer ? MASKED : 0;
  const maskBytes = receiver._isServer ? MASK_BYTES : 0;
  let partial: FrameBuffer | undefined;

  /** Adds the frame's bytes from `start` on, and returns the position after them. */
  function collect(frame: FrameBuffer, chunk: Buffer, start: number): number {
    const end = Math.min(chunk.length, start + frame.missingBytes);
    const message = frame.add(chunk.subarray(start, end));
    partial = message ? undefined : frame;
    if (message) onMessage([message]);
    return end;
  }

  receiver.write = (chunk) => {
    if (
      receiver._state !== GET_INFO ||
      receiver._bufferedBytes > 0 ||
      receiver._fragmented ||
      !receiver.writable
    )
      return write(owned(chunk));
    let at = partial ? collect(partial, chunk, 0) : 0;
    while (at + 2 < chunk.length && chunk[at] === FINAL_BINARY_FRAME) {
      // A wrong mask bit makes this larger than any length code.
      const code = (chunk[at + 1] as number) ^ maskBit;
      const start = at + (code < LENGTH_IN_16_BITS ? 2 : code === LENGTH_IN_16_BITS ? 4 : 10) + maskBytes;
      if (code > LENGTH_IN_64_BITS || start > chunk.length) break;
      const bytes = code < LENGTH_IN_16_BITS ? code : extendedLength(chunk, at + 2, code);
      if (bytes === 0 || bytes > receiver._maxPayload) break;
      if (maskBytes > 0 && (chunk[start - 4] || chunk[start - 3] || chunk[start - 2] || chunk[start - 1]))
        break;
      if (start + bytes > chunk.length || (bytes >= POOLED_BYTES_MIN && isBorrowed(chunk))) {
        if (!slabs) break;
        at = collect(new FrameBuffer(bytes, slabs), chunk, start);
      } else if (isBorrowed(chunk)) {
        // One copy serves all small frames of the chunk.
        return receiver.write(owned(chunk.subarray(at)));
      } else {
        at = start + bytes;
        onMessage([new Uint8Array(chunk.buffer, chunk.byteOffset + start, bytes)]);
      }
    }
    return at === chunk.length || write(owned(at === 0 ? chunk : chunk.subarray(at)));
  };
  return () => partial?.space;
}

const extendedLength = (chunk: Buffer, at: number, code: number): number =>
  code === LENGTH_IN_16_BITS
    ? chunk.readUInt16BE(at)
    : chunk.readUInt32BE(at) * 2 ** 32 + chunk.readUInt32BE(at + 4);
