/** Runs tests for `directed.ts`, with the replacement in `PLANTED_BUG` applied, if there is one. */
import { resolve } from 'node:path';
import { defineConfig, type Plugin } from 'vitest/config';
import type { Reporter, TestModule } from 'vitest/node';
import { PATIENCE, TEST_TIMEOUT_MS } from '../../test/patience.ts';
import type { TestRun } from './directed.ts';
import { plant, type Replacement } from './planted-bug.ts';

const ROOT = resolve(import.meta.dirname, '../..');
const bug = process.env.PLANTED_BUG ? (JSON.parse(process.env.PLANTED_BUG) as Replacement) : undefined;
const target = bug && resolve(ROOT, bug.file);
let isPlanted = false;

const planter: Plugin = {
  name: 'plant',
  enforce: 'pre',
  // The changed file must neither come from the cache nor be stored in it.
  configureVitest: ({ defineCacheKeyGenerator }) =>
    defineCacheKeyGenerator(({ id }) => (id === target ? false : undefined)),
  transform: (source, id) => {
    if (bug === undefined || id !== target) return undefined;
    isPlanted = true;
    return { code: plant(source, bug), map: null };
  },
};

const reporter: Reporter = {
  onTestRunEnd: (files: readonly TestModule[]) => {
    const run: TestRun = {
      isPlanted,
      fileErrors: files.flatMap((file) => file.errors().map(({ message }) => message)),
      tests: files.flatMap((file) =>
        [...file.children.allTests()].flatMap((test) => {
          const { state, errors } = test.result();
          if (state !== 'passed' && state !== 'failed') return [];
          const error = errors?.[0] && `${errors[0].name}: ${errors[0].message}`;
          return [{ file: file.relativeModuleId, name: test.fullName, error }];
        }),
      ),
    };
    console.log(`\ntest run: ${JSON.stringify(run)}`);
  },
};

export default defineConfig({
  root: ROOT,
  plugins: [planter],
  test: {
    include: ['test/**/*.test.ts'],
    setupFiles: ['test/seed.ts'],
    // A thread starts faster than a process, and the cache saves transforming the source for every bug.
    pool: 'threads',
    maxWorkers: 1,
    fsModuleCache: true,
    fsModuleCachePath: 'node_modules/.cache/odradek/planted-modules',
    testTimeout: TEST_TIMEOUT_MS,
    hookTimeout: TEST_TIMEOUT_MS,
    expect: { poll: PATIENCE },
    reporters: [reporter],
  },
});
