/**
 * Reads a TCP socket without allocating a buffer for each read: into the frame that is being collected, or else into
 * a buffer that all sockets share. Node.js offers that as the option `onread`, but only for sockets that the caller
 * creates, so this file sets the same fields on an existing one. test/core/transport/pooled-reads.test.ts fails if a release
 * of Node.js changes them, and the socket then reads as usual.
 */

import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { POOLED_BYTES_MIN } from './frame-buffer.ts';

/** The size of Node.js's own reads, by which the limits on buffered input may be exceeded. */
const READ_BYTES = 64 * 1024;

interface Internals {
  readonly _handle?: { useUserBuffer?(buffer: Uint8Array): void } | null;
  [field: symbol]: unknown;
}

let shared: Buffer | undefined;

/** True if the next read of any socket overwrites this chunk, so that it is valid only during its `data` event. */
export const isBorrowed = (chunk: Uint8Array): boolean => chunk.buffer === shared?.buffer;

/** Returns the chunk itself, or a copy if it is borrowed. */
export const owned = <Chunk extends Uint8Array>(chunk: Chunk): Chunk | Buffer =>
  isBorrowed(chunk) ? copyOf(chunk) : chunk;

/**
 * From now on, large chunks of the socket are borrowed or lie in the result of `spaceOf`. That is called after each
 * read, and its memory must stay reserved until the next `data` event.
 */
export function poolReads(socket: Socket, spaceOf: () => Uint8Array | undefined): void {
  const internals = socket as unknown as Internals;
  const symbols = Object.getOwnPropertySymbols(socket);
  const [buffer, onRead, nextBuffer] = ['kBuffer', 'kBufferCb', 'kBufferGen'].map((name) =>
    symbols.find(({ description }) => description === name),
  );
  // A write to a TLS socket can deliver its input, which would overwrite the chunk that another socket is parsing.
  // Other runtimes imitate the fields, but not necessarily their meaning.
  const isPlain = !('encrypted' in socket || 'Deno' in globalThis || 'Bun' in globalThis);
  if (!(isPlain && buffer && onRead && nextBuffer && internals._handle?.useUserBuffer)) return;
  shared ??= Buffer.allocUnsafeSlow(READ_BYTES);
  const isFlowing = (): boolean => socket.readableFlowing === true && socket.readableLength === 0;
  internals[buffer] = shared;
  internals[onRead] = (bytes: number, target: Uint8Array): boolean => {
    const chunk = Buffer.from(target.buffer, target.byteOffset, bytes);
    if (!isFlowing()) return socket.push(copyOf(chunk));
    socket.emit('data', target === shared && bytes < POOLED_BYTES_MIN ? copyOf(chunk) : chunk);
    return true;
  };
  // A chunk that waits in the stream can complete the frame before the next read.
  internals[nextBuffer] = () => (isFlowing() && spaceOf()) || shared;
  // With `onread`, these ignore the stream's buffer: a pause would miss that the peer has closed the connection, and
  // each resume would read on, however much is waiting.
  const { pause, resume, read } = Duplex.prototype;
  Object.assign(socket, { pause, resume, read });
  internals._handle.useUserBuffer(shared);
}

function copyOf(chunk: Uint8Array): Buffer {
  const copy = Buffer.allocUnsafeSlow(chunk.length);
  copy.set(chunk);
  return copy;
}
