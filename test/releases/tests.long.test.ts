/** Runs the public-API tests of each release against today's package. Only the steps in `RACES` are changed. */

import { readFileSync, writeFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import { expect, test } from 'vitest';
import type { JsonTestResults } from 'vitest/node';
import { PATIENCE, TEST_TIMEOUT_MS } from '../patience.ts';
import {
  builtRelease,
  checkOut,
  exportedValues,
  hasCommit,
  installToday,
  node,
  SLOW,
  sameAsNewer,
} from './checkout.ts';
import { publicTests, redirectSources } from './public-tests.ts';
import { CORRECTIONS, RACES, RACING_RELEASES, RELEASES } from './releases.ts';

const PARTS = ['client', 'cli', 'docs', 'nest', 'schema', 'streams', 'testing'];

/** Runs test files, and returns every test. A file that fails outside its tests counts as one failed test. */
async function run(dir: string, include: readonly string[]) {
  const config = {
    include,
    setupFiles: ['test/seed.ts'],
    maxWorkers: 3,
    testTimeout: TEST_TIMEOUT_MS,
    hookTimeout: TEST_TIMEOUT_MS,
    expect: { poll: PATIENCE },
    reporters: [['json', { outputFile: 'results.json' }], 'dot'],
    // Node.js loads the package, as it would an installed one.
    server: { deps: { external: ['/dist/'] } },
  };
  writeFileSync(join(dir, 'vitest.config.ts'), `export default ${JSON.stringify({ test: config })};`);
  const output = await node(dir, 'node_modules/vitest/vitest.mjs', 'run').catch((error) => error.message);
  expect(output).not.toMatch(/Unhandled (Errors|Rejection)/);
  const { testResults }: JsonTestResults = JSON.parse(readFileSync(join(dir, 'results.json'), 'utf8'));
  expect(testResults).toHaveLength(include.length);
  return testResults.flatMap(({ name: path, message, assertionResults }) => {
    const file = relative(dir, path);
    const tests = assertionResults.map(({ fullName: name, status, failureMessages }) => ({
      file,
      name,
      status,
      error: failureMessages?.join('\n'),
    }));
    return message ? [...tests, { file, name: '', status: 'failed', error: message }] : tests;
  });
}

function removeRaces(dir: string) {
  for (const { file, step, replacement } of RACES) {
    const text = readFileSync(join(dir, file), 'utf8');
    expect(text).toContain(step);
    writeFileSync(join(dir, file), text.replace(step, replacement));
  }
}

for (const release of RELEASES)
  test.runIf(hasCommit(release))(
    `the public-API tests of ${release} pass, except for corrected results`,
    SLOW,
    async () => {
      const dir = checkOut(release);
      const exports = await exportedValues(await builtRelease(release));
      const all = publicTests(dir, exports);
      // A change of the layout must not empty the selection unnoticed.
      for (const part of PARTS) expect(all.map(({ file }) => file).join()).toContain(`/${part}`);
      const isSame = sameAsNewer(release);
      // The tests of the docs run the programs of the guides, which they do not import.
      const tests = all.filter(({ file, files }) => file.startsWith('test/docs/') || !isSame(files));
      installToday(dir);
      redirectSources(dir, tests, exports);
      if (RACING_RELEASES.includes(release)) removeRaces(dir);

      const results = await run(
        dir,
        tests.map(({ file }) => file),
      );
      const failed = results.filter(({ status }) => status === 'failed');
      const corrections = CORRECTIONS.filter((correction) => correction.release === release);
      const correctionOf = (result: (typeof failed)[number]) =>
        corrections.find(({ file, name }) => file === result.file && name.test(result.name));
      const passed = results.filter(({ status }) => status === 'passed');
      console.info(`${release}: ${passed.length} of ${results.length} tests in ${tests.length} files passed`);
      expect(failed.filter((result) => !correctionOf(result))).toEqual([]);
      expect(new Set(failed.map(correctionOf)), 'every correction is needed').toEqual(new Set(corrections));
      expect(passed.length).toBeGreaterThanOrEqual(tests.length);
    },
  );
