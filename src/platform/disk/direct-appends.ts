/**
 * Appends to a file that is open with O_DIRECT. The kernel then takes whole blocks only, from memory that begins at a page. In
 * return it need not allocate, fill and write back pages of its cache.
 */

import type { DiskFile } from '../ports.ts';
import { Slabs } from '../slabs.ts';
import { BLOCK_BYTES, blockEnd, blockStart, pad } from './blocks.ts';

/** The options are of ES2024. */
const ResizableBuffer = ArrayBuffer as new (bytes: number, o: { maxByteLength: number }) => ArrayBuffer;
/** V8 gives a resizable buffer pages of its own. Should it cease to, the kernel refuses the write with EINVAL. */
const pages = new Slabs({ allocate: (bytes) => new ResizableBuffer(bytes, { maxByteLength: bytes }) });

/**
 * Before Linux 6.7, ext4 could answer a synchronous direct write before the new size of its file was durable (commit
 * 91562895f803, "ext4: properly sync file size update after O_SYNC direct IO").
 */
export function hasSafeDirectWrites(platform: string, release: string): boolean {
  const [major = 0, minor = 0] = release.split('.').map((part) => Number.parseInt(part, 10));
  return platform === 'linux' && (major > 6 || (major === 6 && minor >= 7));
}

export class DirectAppends {
  readonly #file: DiskFile;
  /** What the last block holds before `#endPosition`. The next append writes it again. */
  readonly #edge = new Uint8Array(BLOCK_BYTES);
  #endPosition: number | undefined;

  constructor(file: DiskFile) {
    this.#file = file;
  }

  async append(position: number, parts: readonly Uint8Array[]): Promise<void> {
    const start = blockStart(position);
    const endPosition = parts.reduce((end, part) => end + part.length, position);
    const blocks = pages.lend(blockEnd(endPosition) - start);
    if (position === this.#endPosition) blocks.set(this.#edge.subarray(0, position - start));
    else if (position > start) await this.#file.read(start, BLOCK_BYTES, blocks.fill(0, 0, BLOCK_BYTES));
    let at = position - start;
    for (const part of parts) {
      blocks.set(part, at);
      at += part.length;
    }
    pad(blocks.subarray(at));
    this.forget();
    await this.#file.writeDurably(start, [blocks]);
    this.#edge.set(blocks.subarray(blockStart(at), at));
    this.#endPosition = endPosition;
    pages.giveBack(blocks);
  }

  /** Call this when the file is changed in another way. */
  forget(): void {
    this.#endPosition = undefined;
  }
}
