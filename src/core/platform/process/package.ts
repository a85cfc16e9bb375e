import { existsSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';

const MANIFEST = 'package.json';

/** The root directory of the installed package or source checkout. An application's CommonJS bundle has no `import.meta`. */
export const packageRoot = rootAbove(import.meta.dirname ?? '.');

/**
 * Searches upwards for package.json, since this module is at different depths in `src/` and in the build
 * output.
 */
function rootAbove(directory: string): string {
  const parent = dirname(directory);
  return existsSync(join(directory, MANIFEST)) || parent === directory ? directory : rootAbove(parent);
}

/** Returns `unknown` in an application's bundle, where package.json is missing or belongs to the application. */
export function packageVersion(): string {
  try {
    const { name, version } = JSON.parse(readFileSync(join(packageRoot, MANIFEST), 'utf8'));
    return name === 'odradek' ? String(version) : 'unknown';
  } catch {
    return 'unknown';
  }
}
