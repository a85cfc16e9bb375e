import { existsSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';

const MANIFEST = 'package.json';

/** The root directory of the installed package or source checkout. */
export const packageRoot = rootAbove(import.meta.dirname);

/**
 * Searches upwards for package.json, since this module is at different depths in `src/` and in the build
 * output.
 */
function rootAbove(directory: string): string {
  const parent = dirname(directory);
  return existsSync(join(directory, MANIFEST)) || parent === directory ? directory : rootAbove(parent);
}

export function packageVersion(): string {
  try {
    return String(JSON.parse(readFileSync(join(packageRoot, MANIFEST), 'utf8')).version);
  } catch {
    // package.json is missing if this code has been bundled into another application.
    return 'unknown';
  }
}
