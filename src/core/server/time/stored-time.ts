/**
 * The file `time`, in which a node that has no other clock to compare with keeps the last agreed time. It lets such a
 * node notice a wrong clock after a reboot.
 */

import type { Disk } from '../../platform/ports.ts';
import { readChecked, writeAtomically } from '../../storage/log/files/file-helpers.ts';

const TIME_FILE = 'time';

/** Returns the stored time in milliseconds since the Unix epoch, unless the file is missing or invalid. */
export async function readStoredTime(disk: Disk, dataDir: string): Promise<number | undefined> {
  const text = new TextDecoder().decode(await readChecked(disk, `${dataDir}/${TIME_FILE}`));
  return /^\d{1,15}\n$/.test(text) ? Number(text) : undefined;
}

export function storeTime(disk: Disk, dataDir: string, wallMs: number): Promise<void> {
  return writeAtomically(disk, dataDir, TIME_FILE, new TextEncoder().encode(`${Math.floor(wallMs)}\n`));
}
