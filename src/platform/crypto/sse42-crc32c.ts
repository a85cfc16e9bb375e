/**
 * Loads the last release of `@node-rs/crc32` that was compiled for SSE 4.2, installed under an alias. It is
 * four times as fast as later releases, but crashes the process on CPUs without SSE 4.2, as in some virtual
 * machines (napi-rs/node-rs#1205).
 */

import { closeSync, openSync, readSync } from 'node:fs';
import { createRequire } from 'node:module';
import type { NativeCrc32c } from './crc32c.ts';

/**
 * Covers the flags of the first core. Reading all of /proc/cpuinfo is slow on machines with hundreds of
 * cores.
 */
const CPU_INFO_BYTES = 4096;

/**
 * Returns undefined if the CPU lacks SSE 4.2 or the addon is missing. It is installed only on x64 Linux with
 * glibc.
 */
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
