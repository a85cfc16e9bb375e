/**
 * Appends to a file opened with O_DIRECT. The kernel accepts only whole blocks from page-aligned memory, but
 * saves the cost of allocating, filling and writing back the page cache.
 */

import type { DiskFile } from '../ports.ts';
import { Slabs } from '../slabs.ts';
import { BLOCK_BYTES, blockEnd, blockStart, pad } from './blocks.ts';

/** The cast adds the `maxByteLength` option from ES2024. */
const ResizableBuffer = ArrayBuffer as new (bytes: number, o: { maxByteLength: number }) => ArrayBuffer;
/**
 * A pool of page-aligned buffers, as O_DIRECT requires. It relies on V8 page-aligning resizable buffers. If
 * that ever changes, the kernel rejects the write with EINVAL.
 */
const pages = new Slabs({ allocate: (bytes) => new ResizableBuffer(bytes, { maxByteLength: bytes }) });

/**
 * Before Linux 6.7, ext4 could complete a synchronous direct write before the new file size was durable
 * (commit 91562895f803, "ext4: properly sync file size update after O_SYNC direct IO").
 */
export function hasSafeDirectWrites(platform: string, release: string): boolean {
  const [major = 0, minor = 0] = release.split('.').map((part) => Number.parseInt(part, 10));
  return platform === 'linux' && (major > 6 || (major === 6 && minor >= 7));
}

export class DirectAppends {
  readonly #file: DiskFile;
  /** The data in the last, partial block. The next append must rewrite it. */
  readonly #lastBlock = new Uint8Array(BLOCK_BYTES);
  #endPosition: number | undefined;

  constructor(file: DiskFile) {
    this.#file = file;
  }

  async append(position: number, parts: readonly Uint8Array[]): Promise<void> {
    const start = blockStart(position);
    const endPosition = parts.reduce((end, part) => end + part.length, position);
    const blocks = pages.acquire(blockEnd(endPosition) - start);
    if (position === this.#endPosition) blocks.set(this.#lastBlock.subarray(0, position - start));
    else if (position > start) await this.#file.read(start, BLOCK_BYTES, blocks.fill(0, 0, BLOCK_BYTES));
    let at = position - start;
    for (const part of parts) {
      blocks.set(part, at);
      at += part.length;
    }
    pad(blocks.subarray(at));
    this.invalidate();
    await this.#file.writeDurably(start, [blocks]);
    this.#lastBlock.set(blocks.subarray(blockStart(at), at));
    this.#endPosition = endPosition;
    pages.release(blocks);
  }

  /** Invalidates the cached last block. Call it whenever the file is modified other than by `append`. */
  invalidate(): void {
    this.#endPosition = undefined;
  }
}
