/** A small process-wide pool of buffers in which lines are joined before they are written to a file. */

const BLOCK_BYTES = 1_048_576;
const BLOCKS = 4;
const LINE_FEED = 0x0a;

const free: Buffer[] = [];
const waiting: ((block: Buffer) => void)[] = [];
let made = 0;

/** One line of a file, as a string or as UTF-8 bytes. */
export type Line = string | Uint8Array;

/**
 * Encodes lines as UTF-8 with line feeds, and passes them to `write` in large blocks. A block is reused once
 * `write` has settled.
 */
export async function joined(
  lines: readonly Line[],
  write: (block: Uint8Array) => Promise<void>,
): Promise<void> {
  const block = await acquireBlock();
  let used = 0;
  try {
    for (const line of lines) {
      // A UTF-16 code unit takes at most three bytes.
      const bytesMax = (typeof line === 'string' ? 3 : 1) * line.length + 1;
      if (used + bytesMax > BLOCK_BYTES) {
        if (used > 0) await write(block.subarray(0, used));
        used = 0;
      }
      if (bytesMax > BLOCK_BYTES) await write(Buffer.concat([Buffer.from(line), Uint8Array.of(LINE_FEED)]));
      else {
        if (typeof line !== 'string') block.set(line, used);
        used += typeof line === 'string' ? block.write(line, used) : line.length;
        block[used++] = LINE_FEED;
      }
    }
    if (used > 0) await write(block.subarray(0, used));
  } finally {
    const next = waiting.shift();
    if (next) next(block);
    else free.push(block);
  }
}

async function acquireBlock(): Promise<Buffer> {
  const block = free.pop();
  if (block) return block;
  if (made === BLOCKS) return new Promise((resolve) => waiting.push(resolve));
  made++;
  return Buffer.allocUnsafeSlow(BLOCK_BYTES);
}
