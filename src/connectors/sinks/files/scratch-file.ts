import { createHash } from 'node:crypto';
import { type FileHandle, open, unlink } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { asError } from '../../../core/platform/as-error.ts';
import { nodeRandom } from '../../../core/platform/crypto/random.ts';
import { closeWithOwner } from '../../../core/platform/disk/open-file.ts';
import { SinkError } from '../errors.ts';

/**
 * A temporary file that buffers records until they are uploaded. It is unlinked right after it is opened, so
 * the operating system frees it even if the process crashes.
 */
export class ScratchFile {
  readonly #handle: FileHandle;
  readonly #digest = createHash('md5');
  #bytes = 0;
  #md5: string | undefined;

  private constructor(handle: FileHandle) {
    this.#handle = handle;
    closeWithOwner(this, handle);
  }

  static async create(): Promise<ScratchFile> {
    return attempt(async () => {
      // The file has no directory of its own, because Windows could not remove one while the file is open.
      const path = join(tmpdir(), `odradek-sink-${Buffer.from(nodeRandom.bytes(16)).toString('hex')}`);
      const file = new ScratchFile(await open(path, 'wx+', 0o600));
      await unlink(path);
      return file;
    });
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** The MD5 of the content, in base64. Nothing can be appended after this has been read. */
  get md5(): string {
    this.#md5 ??= this.#digest.digest('base64');
    return this.#md5;
  }

  /** Appends bytes to the file. The caller must await each call before making the next. */
  async append(chunk: Uint8Array): Promise<void> {
    this.#digest.update(chunk);
    await attempt(async () => {
      for (let written = 0; written < chunk.length;)
        written += (await this.#handle.write(chunk, written, chunk.length - written, this.#bytes + written))
          .bytesWritten;
    });
    this.#bytes += chunk.length;
  }

  /**
   * Returns a new stream of the whole content. Destroying the stream leaves the file open, so an upload can
   * be retried.
   */
  read(): Readable {
    return Readable.from(this.#chunks(), { objectMode: false });
  }

  async *#chunks(): AsyncGenerator<Buffer> {
    for (let at = 0; at < this.#bytes; at += READ_BYTES)
      yield await this.readAt(at, Math.min(READ_BYTES, this.#bytes - at));
  }

  async readAt(position: number, length: number): Promise<Buffer> {
    const { buffer } = await attempt(() =>
      this.#handle.read(Buffer.allocUnsafe(length), 0, length, position),
    );
    return buffer;
  }

  close(): Promise<void> {
    return this.#handle.close();
  }
}

const READ_BYTES = 262_144;

/**
 * Runs an operation on the temporary file, and makes any I/O error fatal. The file also holds records of
 * earlier batches, so retrying the current batch would not recover them.
 */
async function attempt<T>(work: () => Promise<T>): Promise<T> {
  try {
    return await work();
  } catch (cause) {
    throw new SinkError('DISK_FAILED', `${tmpdir()}: ${asError(cause).message}`, { cause });
  }
}
