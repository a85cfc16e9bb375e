import { readdirSync, readFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { join, relative } from 'node:path';
import { defineConfig, type Plugin } from 'vitest/config';
import { BaseSequencer, type TestSpecification } from 'vitest/node';
import durations from './test/ci/durations.json' with { type: 'json' };
import { quickFiles } from './test/ci/quick-tests.ts';
import type { Durations } from './test/ci/selection.ts';
import { WITHOUT_FEATURES } from './test/core/alone/replaced-files.ts';
import { PATIENCE, TEST_TIMEOUT_MS } from './test/patience.ts';
import { Verdict } from './test/verdict.ts';

/** Matches tests that replace modules or globals, measure the process, or depend on its codecs or disk queues. */
const USES_PROCESS_STATE =
  /vi\.(mock|doMock|stub|useFake|resetModules)|\b(set|has)Codec|setCrc32c|process\.(env\.\w+ =|chdir|memoryUsage|cpuUsage|getActive|on)|\/proc\/self|globalThis|largestAllocation|zstd|no codec|platform\/disk\/(disk-calls|removal|direct-appends)|node:v8/;

const files = readdirSync(join(import.meta.dirname, 'test'), { recursive: true, encoding: 'utf8' })
  .filter((name) => name.endsWith('.test.ts'))
  .map((name) => `test/${name.replaceAll('\\', '/')}`);

/** Importing the source again for every file would cost a third of the run, so only these get their own process. */
const isIsolated = (file: string): boolean =>
  file.endsWith('.long.test.ts') ||
  USES_PROCESS_STATE.test(readFileSync(join(import.meta.dirname, file), 'utf8'));

/** `make test` uses the mode `quick`, and `make test-rest` the mode `rest`. `make check` runs test/tidy. */
function filesOf(mode: string): string[] {
  if (mode !== 'quick' && mode !== 'rest') return files;
  const short = files.filter((file) => !file.endsWith('.long.test.ts') && !file.startsWith('test/tidy/'));
  const quick = new Set(quickFiles(short, durations));
  return short.filter((file) => quick.has(file) === (mode === 'quick'));
}

function leftOut(): string {
  const rest = filesOf('rest');
  const minutes = rest.reduce((sum, file) => sum + ((durations as Durations)[file] ?? 0), 0) / 60 / 3;
  const long = files.filter((file) => file.endsWith('.long.test.ts'));
  return (
    `Left out: ${rest.length} slower files, which "make test-rest" runs in about ${Math.ceil(minutes)} minutes, ` +
    `and ${long.length} long files, which "make test-all" also runs.`
  );
}

/** The mode `core` takes the features out of every node. */
const withoutFeatures: Plugin = {
  name: 'without-features',
  enforce: 'pre',
  load: (id) => WITHOUT_FEATURES.get(id),
};

/**
 * Starts slow files first, so that no core is idle at the end. Each project's files stay together, because a worker
 * is reused only if the next file belongs to the same project.
 */
class LongestFirst extends BaseSequencer {
  override async sort(specifications: TestSpecification[]): Promise<TestSpecification[]> {
    const sorted = await super.sort(specifications);
    const rank = ({ moduleId, project }: TestSpecification) =>
      (project.name === 'isolated' ? 0 : 2) + (moduleId.endsWith('.long.test.ts') ? 0 : 1);
    const seconds = ({ moduleId }: TestSpecification) =>
      (durations as Durations)[relative(import.meta.dirname, moduleId)] ?? 0;
    return sorted.sort((a, b) => rank(a) - rank(b) || seconds(b) - seconds(a));
  }
}

export default defineConfig(({ mode }) => ({
  test: {
    projects: [true, false].map((isolate) => ({
      extends: true,
      plugins: mode === 'core' ? [withoutFeatures] : [],
      test: {
        name: isolate ? 'isolated' : 'shared',
        include: filesOf(mode).filter((file) => isIsolated(file) === isolate),
        isolate,
      },
    })),
    setupFiles: ['test/seed.ts', 'test/child-processes.ts', 'test/restore-spies.ts'],
    env: { STATE_DIRECTORY: join(import.meta.dirname, 'node_modules/.cache/streams') },
    // Three workers even on two cores, because tests of real processes mostly wait.
    maxWorkers: Math.max(3, availableParallelism()),
    // Every core has a worker, so V8's helper threads only add work. A large nursery saves collections.
    execArgv: ['--single-threaded', '--min-semi-space-size=32', '--max-semi-space-size=32'],
    testTimeout: TEST_TIMEOUT_MS,
    hookTimeout: TEST_TIMEOUT_MS,
    expect: { poll: PATIENCE },
    sequence: { sequencer: LongestFirst },
    reporters: ['default', new Verdict(mode === 'quick' ? leftOut() : undefined)],
  },
}));
