import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { Progress } from './progress.ts';

test('an interrupted run keeps its passed and failed stages, and a finished run keeps none', () => {
  const directory = mkdtempSync(join(tmpdir(), 'odradek-progress-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const open = () => new Progress(join(directory, 'new', 'run.json'));
  const rest = { passed: 1, skipped: 0, seconds: 1, notes: [], files: [], repeats: [] };
  const results = [0, 1].map((failed) => ({ ...rest, title: 'a', command: `exit ${failed}`, failed }));
  for (const result of results) open().add(result);
  expect(results.map((result) => open().resultOf(result))).toEqual(results);
  expect(open().resultOf({ title: 'a, repeated alone', command: 'exit 1' })).toBeUndefined();
  open().remove();
  expect(open().resultOf(results[0])).toBeUndefined();
});
