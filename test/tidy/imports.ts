/** Extracts the import graph from source text. */

import { posix } from 'node:path';

export interface Import {
  /** The number of the line that contains the module path. */
  readonly line: number;
  /** The path relative to the repository root, such as `src/core/cluster/raft/core.ts`. */
  readonly target: string;
}

const IMPORT = /(?:\bfrom|^\s*import|\bimport\()\s*'(\.{1,2}\/[^']+)'/;

export function importsOf(path: string, lines: readonly string[]): Import[] {
  return lines.flatMap((text, index) => {
    if (/^\s*(\*|\/[*/])/.test(text)) return [];
    const [, name] = IMPORT.exec(text) ?? [];
    return name === undefined ? [] : [{ line: index + 1, target: posix.join(posix.dirname(path), name) }];
  });
}

/** Returns the import cycles that a depth-first search finds. */
export function cyclesOf(imports: ReadonlyMap<string, readonly string[]>): string[][] {
  const cycles: string[][] = [];
  const done = new Set<string>();
  const walk = (file: string, chain: readonly string[]): void => {
    const start = chain.indexOf(file);
    if (start >= 0) cycles.push([...chain.slice(start), file]);
    if (start >= 0 || done.has(file)) return;
    for (const target of imports.get(file) ?? []) walk(target, [...chain, file]);
    done.add(file);
  };
  for (const file of imports.keys()) walk(file, []);
  return cycles;
}
