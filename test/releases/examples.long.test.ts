/** Runs the example tests of each release, unchanged, against today's package. test/package runs the other examples. */

import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { TEST_TIMEOUT_MS } from '../patience.ts';
import { checkOut, hasCommit, installToday, node, SLOW, sameAsNewer } from './checkout.ts';
import { RELEASES } from './releases.ts';

const TESTING = 'docs/examples/testing';

for (const release of RELEASES) {
  test.runIf(hasCommit(release))(
    `the tests of ${release} for node:test, Vitest and Jest pass`,
    SLOW,
    async () => {
      const dir = checkOut(release);
      installToday(dir);
      const files = readdirSync(join(dir, TESTING), { recursive: true }).map((name) => `${TESTING}/${name}`);
      expect(files).toContain(`${TESTING}/totals.js`);
      if (sameAsNewer(release)(files)) return;
      const timeout = `--testTimeout=${TEST_TIMEOUT_MS}`;
      const hooks = `--hookTimeout=${TEST_TIMEOUT_MS}`;
      const jest = ['node_modules/jest/bin/jest.js', '--config', `${TESTING}/jest/jest.config.js`, timeout];
      const vitest = ['node_modules/vitest/vitest.mjs', 'run', '--root', `${TESTING}/vitest`, timeout, hooks];
      expect(await node(dir, '--test', `${TESTING}/node-test/totals.test.js`)).toMatch(/pass [1-9]/);
      expect(await node(dir, ...vitest)).toMatch(/Tests +(\d+) passed \(\1\)/);
      expect(await node(dir, '--experimental-vm-modules', ...jest)).toMatch(/Tests: +(\d+) passed, \1 total/);
    },
  );
}
