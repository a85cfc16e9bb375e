import { execFile } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';

const directory = resolve(import.meta.dirname, '../../docs/examples');
const LINES_MAX = 90;
/** These examples need external systems. shop.long.test.ts and test/compat/mqtt.long.test.ts cover them. */
const NEED_OTHERS = ['mqtt-gateway.mjs', 'shop.mjs'];

const pages = readdirSync(directory).filter((name) => name.endsWith('.mjs'));

test.each(pages.filter((name) => !NEED_OTHERS.includes(name)))(
  '%s passes its own assertions',
  async (name) => {
    const { stdout } = await promisify(execFile)(process.execPath, [join(directory, name)], {
      timeout: 100_000,
    });
    expect(stdout.trim().split('\n').length).toBeGreaterThan(2);
  },
  120_000,
);

test.each(pages)('%s is short, and the README lists its command', (name) => {
  expect(readFileSync(join(directory, name), 'utf8').split('\n').length - 1).toBeLessThanOrEqual(LINES_MAX);
  expect(readFileSync(join(directory, 'README.md'), 'utf8')).toContain(`node docs/examples/${name}`);
});
