/**
 * Appends to a file opened with O_DIRECT. Such writes bypass the page cache, which saves the cost of
 * allocating, filling and writing back its pages. In return, each write must consist of whole blocks in
 * page-aligned memory.
 */

import type { DiskFile } from '../ports.ts';
import { Slabs } from '../slabs.ts';
import { BLOCK_BYTES, blockEnd, blockStart, pad } from './blocks.ts';

/** The `ArrayBuffer` constructor, cast so that TypeScript accepts the `maxByteLength` option from ES2024. */
const ResizableBuffer = ArrayBuffer as new (bytes: number, o: { maxByteLength: number }) => ArrayBuffer;
/**
 * A pool of page-aligned buffers, as O_DIRECT requires. It relies on V8 page-aligning resizable buffers. If
 * that ever changes, the kernel rejects the write with EINVAL.
 */
const pages = new Slabs({ allocate: (bytes) => new ResizableBuffer(bytes, { maxByteLength: bytes }) });

/**
 * Returns whether O_DIRECT appends are durable on this system, which requires Linux 6.7 or later. In earlier
 * kernels, ext4 could complete such a write before the new file size was on disk (commit 91562895f803, "ext4:
 * properly sync file size update after O_SYNC direct IO").
 */
export function hasSafeDirectWrites(platform: string, release: string): boolean {
  const [major = 0, minor = 0] = release.split('.').map((part) => Number.parseInt(part, 10));
  return platform === 'linux' && (major > 6 || (major === 6 && minor >= 7));
}

export class DirectAppends {
  readonly #file: DiskFile;
  /**
   * A copy of the file's last, partly filled block. Direct I/O writes only whole blocks, so the next append
   * must write these bytes again, followed by its own.
   */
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
