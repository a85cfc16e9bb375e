/** Selects the files that `make test` runs. `make test-rest` runs all others that are not long. */
import type { Durations } from './selection.ts';

/** A file whose recorded duration exceeds this is left out. */
const QUICK_SECONDS_MAX = 0.3;

/** These run however long they take: the stored formats, simulated clusters and a real failover. */
export const ALWAYS_QUICK: readonly string[] = [
  'test/stored-data/stored-data.test.ts',
  'test/core/alone/plans.test.ts',
  'test/core/alone/failover.test.ts',
];

/** Returns a test file's directory of test/, or of test/core/. */
export const layerOfTest = (file: string): string => /^test\/((core\/)?[^/]+)/.exec(file)?.[1] ?? '';

/** Also selects each file without a recorded duration, and the fastest file of each layer. */
export function quickFiles(files: readonly string[], durations: Durations): string[] {
  const secondsOf = (file: string): number => durations[file] ?? 0;
  const slowestFirst = files.toSorted((a, b) => secondsOf(b) - secondsOf(a));
  const fastest = new Set(new Map(slowestFirst.map((file) => [layerOfTest(file), file])).values());
  return files.filter(
    (file) => secondsOf(file) <= QUICK_SECONDS_MAX || ALWAYS_QUICK.includes(file) || fastest.has(file),
  );
}
