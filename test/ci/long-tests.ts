/** Lists the test files, and keeps their durations in `durations.json`. Paths are relative to the project root. */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import type { Durations } from './selection.ts';

const DURATIONS_FILE = 'test/ci/durations.json';

export const longTestFiles = (): string[] => testFiles().filter((file) => file.endsWith('.long.test.ts'));

export function testFiles(): string[] {
  return readdirSync('test', { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.test.ts'))
    .map((name) => `test/${name.replaceAll('\\', '/')}`)
    .sort();
}

export function readDurations(): Durations {
  return JSON.parse(readFileSync(DURATIONS_FILE, 'utf8')) as Durations;
}

/** Stores new measurements, and drops the durations of files that no longer exist. */
export function recordDurations(measured: Durations): void {
  const all = { ...readDurations(), ...measured };
  const entries = testFiles().map((file) => [file, all[file]]);
  writeFileSync(DURATIONS_FILE, `${JSON.stringify(Object.fromEntries(entries), undefined, 2)}\n`);
}
