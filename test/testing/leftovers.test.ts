import { execFile } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';

const script = join(import.meta.dirname, 'support/leftovers.mjs');

test('a stopped cluster leaks no resources, so the process exits by itself', async () => {
  // Use a private temporary directory, because other tests create clusters concurrently.
  const directory = await mkdtemp(join(tmpdir(), 'odradek-leftovers-'));
  try {
    const { stdout, stderr } = await promisify(execFile)(process.execPath, [script], {
      env: { ...process.env, TMPDIR: directory },
      timeout: 240_000,
    });
    const results = stdout
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line) as { name: string; left: string[] });
    expect(results.length).toBe(8);
    expect(results.filter(({ left }) => left.length > 0)).toEqual([]);
    expect(stderr).toBe('');
  } finally {
    await rm(directory, { recursive: true });
  }
});
