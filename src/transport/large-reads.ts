import { connect, type NetConnectOpts, type Socket, type TcpNetConnectOpts } from 'node:net';

const READ_BYTES_MAX = 2 ** 20;

/** All sockets read into this one buffer, since each read is copied out of it before the next begins. */
let shared: Buffer | undefined;

/**
 * Opens a socket that reads up to 1 MiB at a time and emits ordinary `data` events. With Node's default of 64
 * KiB, most record batches span chunks and must be reassembled.
 */
export function connectWithLargeReads({ host, port, timeout }: TcpNetConnectOpts & NetConnectOpts): Socket {
  shared ??= Buffer.allocUnsafeSlow(READ_BYTES_MAX);
  const callback = (length: number, buffer: Uint8Array): boolean => {
    const chunk = Buffer.allocUnsafeSlow(length);
    chunk.set(buffer.subarray(0, length));
    return socket.push(chunk);
  };
  const socket = connect({ host, port, timeout, onread: { buffer: shared, callback } });
  return socket;
}
