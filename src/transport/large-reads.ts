import { connect, type NetConnectOpts, type Socket, type TcpNetConnectOpts } from 'node:net';

const READ_BYTES_MAX = 2 ** 20;

/** All sockets read into this one buffer, since each read is copied out of it before the next begins. */
let shared: Buffer | undefined;

/**
 * Opens a socket that takes up to a megabyte at a time, and emits `data` like any other. By default Node.js reads 64 KiB, each
 * time into new memory: every record batch then lies in two chunks, and has to be joined.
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
