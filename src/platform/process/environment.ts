import { readFileSync } from 'node:fs';
/** For variables that belong to another product's conventions, such as libpq's, which apply in programs as on the command line. */
export const environment = (): NodeJS.ProcessEnv => process.env;

/**
 * Returns how many files and connections this process may have open at a time. Node.js raises that at its start as far as
 * the system lets it. Undefined where the system does not tell.
 */
export function openFilesMax(): number | undefined {
  try {
    const [, limit] = /^Max open files +(\d+)/m.exec(readFileSync('/proc/self/limits', 'latin1')) ?? [];
    return limit === undefined ? undefined : Number(limit);
  } catch {
    return undefined;
  }
}
