/** Settings that the process inherits from its parent: environment variables and resource limits. */
import { readFileSync } from 'node:fs';

/** Gives library code access to environment variables defined by other products, such as libpq's `PGHOST`. */
export const environment = (): NodeJS.ProcessEnv => process.env;

/**
 * Returns the file descriptor limit of this process, or undefined if it is unknown. Node.js raises the soft
 * limit to the hard limit at startup.
 */
export function openFilesMax(): number | undefined {
  try {
    const [, limit] = /^Max open files +(\d+)/m.exec(readFileSync('/proc/self/limits', 'latin1')) ?? [];
    return limit === undefined ? undefined : Number(limit);
  } catch {
    return undefined;
  }
}
