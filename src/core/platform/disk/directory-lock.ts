import { closeSync, openSync, rmSync } from 'node:fs';
import { chmod, rm, stat } from 'node:fs/promises';
import { connect, createServer, type Server } from 'node:net';
import { join } from 'node:path';
import { DiskError } from '../ports.ts';
import { lockFile } from './file-lock.ts';
import { FILE_MODE } from './file-modes.ts';

/**
 * Locks a directory until the process exits or crashes.
 * @returns a function that releases the lock earlier
 * @throws DiskError if another process holds the lock
 */
export async function lockDirectory(path: string): Promise<() => void> {
  if (process.platform === 'linux') return lockWithSockets(path);
  // The file is never deleted, since two processes could then hold the locks of two files.
  const lock = lockFile(join(path, '.lockfile'));
  if (lock === 'busy') throw inUse(path);
  return lock === 'unsupported' ? () => {} : () => closeSync(lock);
}

/** The socket files of this process. They share one listener, because Node.js warns of more than ten. */
const socketFiles = new Set<string>();

function removeSocketFiles(): void {
  for (const file of socketFiles) rmSync(file, { force: true });
}

/** Node.js cannot lock a file on Linux. The lock is a Unix socket address, which only one socket can bind. */
async function lockWithSockets(path: string): Promise<() => void> {
  const { dev, ino } = await stat(path, { bigint: true });
  // The descriptor stays open, because closing the socket removes its file by a path that contains it.
  const directory = openSync(path, 'r');
  const file = `/proc/self/fd/${directory}/.lock`;
  const sockets: Server[] = [];
  const release = () => {
    socketFiles.delete(file);
    if (socketFiles.size === 0) process.off('exit', removeSocketFiles);
    for (const socket of sockets) socket.close();
    closeSync(directory);
  };
  try {
    // Two sockets form the lock. An abstract socket is visible only within one network namespace, but two
    // containers may share the directory, so there is also a socket file. A stale file is recognized because
    // it refuses connections. The path goes through `/proc` because socket paths must be short.
    if (await isListening(file)) throw inUse(path);
    sockets.push(await claim(`\0odradek-${dev}-${ino}`, path));
    await rm(file, { force: true });
    sockets.push(await claim(file, path));
    // Ignore errors: on a file system that does not support sockets, `claim` has created no file.
    await chmod(file, FILE_MODE).catch(() => {});
    // Remove the file on exit, since some tools cannot copy a directory that contains a socket.
    if (socketFiles.size === 0) process.once('exit', removeSocketFiles);
    socketFiles.add(file);
    return release;
  } catch (error) {
    release();
    throw error;
  }
}

function claim(name: string, path: string): Promise<Server> {
  return new Promise((resolve, reject) => {
    const server = createServer((socket) => socket.destroy()).unref();
    server.once('error', ({ code }: NodeJS.ErrnoException) => {
      // EADDRINUSE means that another process holds the lock. Any other error is taken to mean that this kind
      // of socket is unsupported, so continue without it.
      if (code === 'EADDRINUSE') reject(inUse(path));
      else resolve(server);
    });
    server.listen(name, () => resolve(server));
  });
}

function isListening(name: string): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(name, () => {
      socket.destroy();
      resolve(true);
    });
    socket.once('error', () => resolve(false));
  });
}

function inUse(path: string): DiskError {
  const message = `the directory ${path} is in use by another process; stop that process or choose another directory`;
  return new DiskError('EBUSY', path, message);
}
