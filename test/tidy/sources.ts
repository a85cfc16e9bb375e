import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

export interface SourceFile {
  /** The path relative to the repository root, such as `src/core/cluster/raft/core.ts`. */
  readonly path: string;
  readonly lines: readonly string[];
}

/** Reads every `.ts` and `.tsx` file below a directory. */
export function sources(directory = 'src'): SourceFile[] {
  const root = join(import.meta.dirname, '../..');
  return readdirSync(join(root, directory), { recursive: true, encoding: 'utf8' })
    .filter((name) => /\.tsx?$/.test(name))
    .sort()
    .map((name) => ({
      path: `${directory}/${name}`,
      lines: readFileSync(join(root, directory, name), 'utf8').split('\n'),
    }));
}

/** The code of a line, without a trailing `//` comment and without the text of block comments and strings. */
export function codeOf(line: string): string {
  if (/^\s*(\*|\/\*)/.test(line)) return '';
  return line
    .replace(/\/\/.*$/, '')
    .replace(/'(?:[^'\\]|\\.)*'/g, "''")
    .replace(/`[^`$]*`/g, '``');
}
