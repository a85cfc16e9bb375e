/** Settings that the process inherits from its parent: environment variables and resource limits. */
import { readFileSync } from 'node:fs';
import { homedir } from 'node:os';

/** Gives library code access to environment variables defined by other products, such as libpq's `PGHOST`. */
export const environment = (): NodeJS.ProcessEnv => process.env;

/** Expands a leading `~` to the home directory. Shells do not expand it in quotes or in --config=~/node.yaml. */
export function expandHome(path: string): string {
  return /^~(?=$|[/\\])/.test(path) ? homedir() + path.slice(1) : path;
}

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
