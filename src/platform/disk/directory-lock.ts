import { rmSync } from 'node:fs';
import { chmod, open, rm, stat } from 'node:fs/promises';
import { connect, createServer } from 'node:net';
import { join } from 'node:path';
import { DiskError } from '../ports.ts';
import { FILE_MODE } from './file-modes.ts';

/**
 * Keeps a folder for this process until the process ends, however it does. The lock is a name that the kernel
 * of Linux gives to one socket at a time. On other systems there is no lock: a node that is started twice
 * only finds its own port taken.
 * @throws DiskError if another process has the folder
 */
export async function lockDirectory(path: string): Promise<void> {
  if (process.platform !== 'linux') return;
  const { dev, ino } = await stat(path, { bigint: true });
  const folder = await open(path);
  try {
    // The folder is locked by two names. One is no file, and is known only within the network of a container,
    // but two containers may share the folder. So the other is a file in it, which outlives its process but
    // answers no more then. The path leads through `/proc`, since the path of a socket must be short.
    const file = `/proc/self/fd/${folder.fd}/.lock`;
    if (await isAnswered(file)) throw inUse(path);
    await claim(`\0odradek-${dev}-${ino}`, path);
    await rm(file, { force: true });
    await claim(file, path);
    // There is no such file on a file system without sockets.
    await chmod(file, FILE_MODE).catch(() => {});
    // The file is removed at the end, since not every tool can copy a folder with a socket in it.
    process.once('exit', () => rmSync(join(path, '.lock'), { force: true }));
  } finally {
    await folder.close();
  }
}

function claim(name: string, path: string): Promise<void> {
  return new Promise((resolve, reject) => {
    const server = createServer((socket) => socket.destroy()).unref();
    server.once('error', ({ code }: NodeJS.ErrnoException) => {
      // If the system gives out no such names, the folder stays without a lock.
      if (code === 'EADDRINUSE') reject(inUse(path));
      else resolve();
    });
    server.listen(name, resolve);
  });
}

function isAnswered(name: string): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(name, () => {
      socket.destroy();
      resolve(true);
    });
    socket.once('error', () => resolve(false));
  });
}

function inUse(path: string): DiskError {
  const message = `the folder ${path} is in use by another process; stop that one, or choose another folder`;
  return new DiskError('EBUSY', path, message);
}
