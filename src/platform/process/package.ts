import { existsSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';

const MANIFEST = 'package.json';

/** The folder of the installed package, or of the checkout. */
export const packageRoot = rootAbove(import.meta.dirname);

/** The nearest folder with a manifest: the build puts this module at another depth than `src/` has. */
function rootAbove(folder: string): string {
  const parent = dirname(folder);
  return existsSync(join(folder, MANIFEST)) || parent === folder ? folder : rootAbove(parent);
}

export function packageVersion(): string {
  try {
    return String(JSON.parse(readFileSync(join(packageRoot, MANIFEST), 'utf8')).version);
  } catch {
    // The code was bundled into something else.
    return 'unknown';
  }
}
