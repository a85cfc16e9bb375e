import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';

const root = join(import.meta.dirname, '../..');
const examples = 'docs/examples/testing';

/**
 * Runs a test runner in a child process, without the environment variables that would tie it to this test
 * run.
 */
async function run(...args: string[]): Promise<string> {
  const env = Object.fromEntries(
    Object.entries(process.env).filter(
      ([name]) => !/^(VITEST|TEST$|TINYPOOL|NODE_ENV|NODE_OPTIONS|JEST)/.test(name),
    ),
  );
  const { stdout, stderr } = await promisify(execFile)(process.execPath, args, {
    cwd: root,
    env: { ...env, NO_COLOR: '1' },
    timeout: 50_000,
  });
  return stdout + stderr;
}

test('the example for node:test runs', async () => {
  expect(await run('--test', `${examples}/node-test/`)).toMatch(/ pass 1\n. fail 0/);
});

test('the examples for Vitest run, one of them under fake timers', async () => {
  const output = await run('node_modules/vitest/vitest.mjs', 'run', '--root', `${examples}/vitest`);
  expect(output).toMatch(/Tests +2 passed \(2\)/);
});

test('the examples for Jest run, with kafkajs as the client and under fake timers', async () => {
  const config = `${examples}/jest/jest.config.js`;
  const output = await run('--experimental-vm-modules', 'node_modules/jest/bin/jest.js', '--config', config);
  expect(output).toMatch(/Tests: +2 passed, 2 total/);
});
