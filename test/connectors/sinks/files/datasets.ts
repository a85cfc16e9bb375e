/** pyarrow and DuckDB as independent readers of the directories that a sink wrote. */

import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { pythonWith } from '../../../compat/client-packages.ts';
import type { MemoryObjectStore } from './support.ts';

const withArrow = pythonWith('pyarrow', '27.0.0', 'pyarrow');
const withDuckDb = pythonWith('duckdb', '2.0.1', 'duckdb');

export const hasReaders = withArrow !== undefined && withDuckDb !== undefined;

export interface Dataset {
  readonly error?: string;
  readonly types: Readonly<Record<string, string>>;
  readonly rows: readonly Readonly<Record<string, unknown>>[];
}

/** Reads each object store as one dataset, with default options. `read-datasets.py` describes the values. */
export function datasetsOf(
  objectStores: readonly MemoryObjectStore[],
): Record<'pyarrow' | 'duckdb', Dataset>[] {
  const root = mkdtempSync(join(tmpdir(), 'odradek-datasets-'));
  try {
    for (const [index, { files }] of objectStores.entries())
      for (const [name, { bytes }] of files) {
        const path = join(root, String(index), name);
        mkdirSync(dirname(path), { recursive: true });
        writeFileSync(path, bytes);
      }
    const args = ['test/connectors/sinks/files/read-datasets.py', root, join(withDuckDb ?? '', '../..')];
    const read = JSON.parse(execFileSync(withArrow ?? '', args, { encoding: 'utf8', maxBuffer: 1e9 }));
    return objectStores.map((_, index) => read[index]);
  } finally {
    rmSync(root, { recursive: true, force: true });
  }
}
