/**
 * The release of `@node-rs/crc32` that was last compiled for SSE 4.2, under another name. It sums four times as fast as the later
 * ones, but kills the process on a processor without those instructions, as some virtual machines have (napi-rs/node-rs#1205).
 */

import { closeSync, openSync, readSync } from 'node:fs';
import { createRequire } from 'node:module';
import type { NativeCrc32c } from './crc32c.ts';

/** Enough for the flags of the first core. All of them take long to describe where there are hundreds. */
const CPU_INFO_BYTES = 4096;

/** Returns undefined where it cannot run. It is installed on Linux for x64 with glibc alone. */
export function sse42Crc32c(cpuInfoPath = '/proc/cpuinfo'): NativeCrc32c | undefined {
  try {
    if (!/^flags\s*:.* sse4_2\s/m.test(startOf(cpuInfoPath))) return undefined;
    return (createRequire(import.meta.url)('crc32-sse42') as { crc32c: NativeCrc32c }).crc32c;
  } catch {
    return undefined;
  }
}

function startOf(path: string): string {
  const bytes = Buffer.alloc(CPU_INFO_BYTES);
  const fd = openSync(path, 'r');
  try {
    return bytes.toString('latin1', 0, readSync(fd, bytes));
  } finally {
    closeSync(fd);
  }
}
