/** An object store in a directory, which several processes or machines may share. */

import { type FileHandle, mkdir, readdir, rename, rmdir, stat, unlink } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { asError } from '../../platform/as-error.ts';
import { nodeRandom } from '../../platform/crypto/random.ts';
import { DIRECTORY_MODE, FILE_MODE } from '../../platform/disk/file-modes.ts';
import { canSyncDirectories } from '../../platform/disk/node-disk.ts';
import { openFile } from '../../platform/disk/open-file.ts';
import type { Timers } from '../../platform/ports.ts';
import { withDeadline } from './deadline.ts';
import {
  checkName,
  checkPrefix,
  type GetOptions,
  isObjectName,
  type ObjectBody,
  type ObjectInfo,
  type ObjectStore,
  ObjectStoreError,
  objectNotFound,
  type StoreRequestOptions,
} from './object-store.ts';

/** File calls share Node.js's thread pool with the logs, so a hanging network mount must not occupy all of it. */
const CALLS_MAX = 2;
const TIMEOUT_MS = 120_000;
const WRITE_BYTES = 4 * 1024 * 1024;
const CREATE_ATTEMPTS = 5;
/** The end of an unfinished upload's file name. No object name contains a tilde. */
const UPLOAD_SUFFIX = /~[\da-f]{16}\.tmp$/;
const DENIED = new Set(['EACCES', 'EPERM', 'EROFS', 'ENOTDIR', 'EISDIR', 'EEXIST', 'ENAMETOOLONG', 'ELOOP']);

/** Stores each object as a file. An upload is written to a temporary file, synced, and renamed. */
export class DirectoryStore implements ObjectStore {
  readonly location: string;
  readonly #timers: Timers;
  readonly #waiting = new Set<() => void>();
  #calls = 0;

  constructor(path: string, timers: Timers) {
    this.location = resolve(path);
    this.#timers = timers;
  }

  async put(name: string, body: ObjectBody, { signal }: StoreRequestOptions = {}): Promise<void> {
    const path = this.#pathOf(name);
    const temporary = `${path}~${Buffer.from(nodeRandom.bytes(8)).toString('hex')}.tmp`;
    const call = <Result>(work: () => Promise<Result>) => this.#call('write', name, signal, work);
    // Each step opens the file itself, so that a step that times out leaves no descriptor behind.
    const write = async (chunks: Uint8Array[], position: number): Promise<void> =>
      withFile(temporary, 'r+', async (file) => {
        const bytes = Buffer.concat(chunks);
        for (let at = 0; at < bytes.length;)
          at += (await file.write(bytes, at, bytes.length - at, position + at)).bytesWritten;
        // The kernel may forget a failed write once the file is closed, so a final sync would not be enough.
        await file.datasync();
      });
    const created = await call(() => createFile(temporary));
    try {
      const chunks: Uint8Array[] = [];
      let [written, received] = [0, 0];
      for await (const chunk of body instanceof Uint8Array ? [body] : body) {
        chunks.push(chunk);
        received += chunk.length;
        if (received - written < WRITE_BYTES) continue;
        await call(() => write(chunks.splice(0), written));
        written = received;
      }
      await call(() => write(chunks, written));
      await call(async () => {
        await rename(temporary, path);
        await this.#syncParents(path, created);
      });
    } catch (error) {
      // `abortUploads` removes the file if this fails too. A cancelled caller does not wait.
      const removal = this.#call('delete', name, undefined, () => this.#remove(temporary)).catch(() => {});
      if (!signal?.aborted) await removal;
      throw error;
    }
  }

  async get(name: string, { range, signal }: GetOptions = {}): Promise<Uint8Array> {
    const path = this.#pathOf(name);
    const read = async (file: FileHandle): Promise<Uint8Array> => {
      const { size } = await file.stat();
      const { position, length } = range ?? { position: 0, length: size };
      const bytes = new Uint8Array(Math.max(0, Math.min(length, size - position)));
      for (let at = 0; at < bytes.length;) {
        const { bytesRead } = await file.read(bytes, at, bytes.length - at, position + at);
        if (bytesRead === 0) return bytes.subarray(0, at);
        at += bytesRead;
      }
      return bytes;
    };
    const bytes = await this.#call('read', name, signal, () =>
      withFile(path, 'r', read).catch(ignoreMissing),
    );
    if (!bytes) throw objectNotFound(this.location, name);
    return bytes;
  }

  async *list(prefix: string, { signal }: StoreRequestOptions = {}): AsyncGenerator<ObjectInfo> {
    checkPrefix(prefix);
    yield* this.#files(prefix, isObjectName, signal);
  }

  async delete(name: string, { signal }: StoreRequestOptions = {}): Promise<void> {
    const path = this.#pathOf(name);
    await this.#call('delete', name, signal, () => this.#remove(path));
  }

  async abortUploads(
    prefix: string,
    beforeMs: number,
    { signal }: StoreRequestOptions = {},
  ): Promise<number> {
    checkPrefix(prefix);
    let count = 0;
    for await (const { name, modifiedMs } of this.#files(
      prefix,
      (each) => UPLOAD_SUFFIX.test(each),
      signal,
    )) {
      if (modifiedMs >= beforeMs) continue;
      await this.#call('delete', name, signal, () => this.#remove(join(this.location, name)));
      count++;
    }
    return count;
  }

  close(): void {}

  #pathOf(name: string): string {
    checkName(name);
    return join(this.location, name);
  }

  async *#files(
    prefix: string,
    matches: (name: string) => boolean,
    signal: AbortSignal | undefined,
  ): AsyncGenerator<ObjectInfo> {
    const call = <Result>(work: () => Promise<Result>) =>
      this.#call('list', prefix, signal, () => work().catch(ignoreMissing));
    const directory = prefix.slice(0, prefix.lastIndexOf('/') + 1);
    for (const entry of (await call(() =>
      readdir(join(this.location, directory), { withFileTypes: true }),
    )) ?? []) {
      const name = directory + entry.name;
      if (!name.startsWith(prefix)) continue;
      if (entry.isDirectory() && isObjectName(name)) yield* this.#files(`${name}/`, matches, signal);
      else if (matches(name)) {
        const stats = await call(() => stat(join(this.location, name)));
        if (stats?.isFile()) yield { name, sizeBytes: stats.size, modifiedMs: Math.floor(stats.mtimeMs) };
      }
    }
  }

  /** Syncs every directory up to the root, since another upload may have created one and not synced it yet. */
  async #syncParents(path: string, created: string | undefined): Promise<void> {
    const topLength = Math.min(this.location.length, dirname(created ?? path).length);
    for (let child = path; child.length > topLength; child = dirname(child))
      await syncDirectory(dirname(child));
  }

  /** Removes a file, and the directories that it leaves empty. */
  async #remove(path: string): Promise<void> {
    await unlink(path).catch(ignoreMissing);
    // Otherwise a power loss could bring back a manifest whose objects were deleted after it.
    await syncDirectory(dirname(path)).catch(ignoreMissing);
    try {
      for (let parent = dirname(path); parent !== this.location; parent = dirname(parent))
        await rmdir(parent);
    } catch {
      // The directory has other entries.
    }
  }

  /** Runs file calls in their turn. A call that times out keeps its turn, because it still occupies a thread. */
  async #call<Result>(
    verb: string,
    name: string,
    signal: AbortSignal | undefined,
    work: () => Promise<Result>,
  ): Promise<Result> {
    try {
      return await withDeadline(this.#timers, TIMEOUT_MS, signal, async ({ abortSignal }) => {
        await this.#takeTurn(abortSignal);
        return work().finally(() => this.#endTurn());
      });
    } catch (cause) {
      const { code = '', message }: NodeJS.ErrnoException = asError(cause);
      const kind = DENIED.has(code) ? 'denied' : 'unavailable';
      throw new ObjectStoreError(
        kind,
        name,
        `cannot ${verb} ${name || 'the objects'} in ${this.location}: ${message}`,
        { cause },
      );
    }
  }

  async #takeTurn(signal: AbortSignal): Promise<void> {
    if (this.#calls < CALLS_MAX) this.#calls++;
    else
      await new Promise<void>((start) => {
        this.#waiting.add(start);
        signal.addEventListener('abort', () => this.#waiting.delete(start));
      });
  }

  #endTurn(): void {
    const [next] = this.#waiting;
    if (next) {
      this.#waiting.delete(next);
      next();
    } else this.#calls--;
  }
}

/** Creates an empty file and its directories. Returns the topmost directory that it created. */
async function createFile(path: string): Promise<string | undefined> {
  for (let attempt = 1; ; attempt++) {
    try {
      const created = await mkdir(dirname(path), { recursive: true, mode: DIRECTORY_MODE });
      return await withFile(path, 'wx', async () => created);
    } catch (error) {
      // A concurrent deletion can remove the directory while it is empty.
      if (attempt === CREATE_ATTEMPTS) throw error;
      ignoreMissing(error);
    }
  }
}

async function withFile<Result>(
  path: string,
  flags: string,
  use: (file: FileHandle) => Promise<Result>,
): Promise<Result> {
  const file = await openFile(path, flags, FILE_MODE);
  return use(file).finally(() => file.close());
}

async function syncDirectory(path: string): Promise<void> {
  if (canSyncDirectories()) await withFile(path, 'r', (directory) => directory.sync());
}

function ignoreMissing(error: unknown): undefined {
  if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
}
