import { availableParallelism } from 'node:os';
import { defineConfig } from 'vitest/config';
import { BaseSequencer, type TestSpecification } from 'vitest/node';
import { Verdict } from './test/verdict.ts';

/** The longest first, so that no core idles at the end: vitest knows how long files take only from an earlier run. */
class LongestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const sorted = await super.sort(files);
    // Whole clusters live in test/chaos/.
    const rank = ({ moduleId }: TestSpecification) =>
      (moduleId.endsWith('.long.test.ts') ? 0 : 2) + (moduleId.includes('/test/chaos/') ? 0 : 1);
    return sorted.sort((a, b) => rank(a) - rank(b));
  }
}

export default defineConfig({
  test: {
    include: ['test/**/*.test.ts'],
    setupFiles: ['test/seed.ts'],
    // One more than two cores could keep busy: tests of real processes mostly wait.
    maxWorkers: Math.max(3, availableParallelism()),
    testTimeout: 60_000,
    hookTimeout: 60_000,
    // The default of one second is too short for a process to start on a busy machine.
    expect: { poll: { timeout: 20_000 } },
    sequence: { sequencer: LongestFirst },
    reporters: ['default', new Verdict()],
  },
});
