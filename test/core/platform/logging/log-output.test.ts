import { spawnSync } from 'node:child_process';
import { closeSync, constants, existsSync, mkdtempSync, openSync, readSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { LogOutput } from '../../../../src/core/platform/logging/log-output.ts';
import { createLogger } from '../../../../src/core/platform/logging/logger.ts';
import { runScript } from '../support/run-script.ts';

let dir = '';
let pipe = '';
beforeEach(() => {
  dir = mkdtempSync(join(tmpdir(), 'odradek-output-'));
  pipe = join(dir, 'pipe');
  spawnSync('mkfifo', [pipe]);
});
afterEach(() => rmSync(dir, { recursive: true }));

const LOG_TWICE = `
  import { createLogger, prettyStream } from './src/core/platform/logging/logger.ts';
  for (const stream of [undefined, await prettyStream()]) {
    const logger = createLogger({ level: 'info', ...(stream && { stream }) });
    for (let i = 0; i < 3; i++) {
      logger.info({ i }, 'A line');
      await new Promise((resolve) => setImmediate(resolve));
    }
  }
  console.error('still here');`;

test.skipIf(!existsSync('/dev/full'))('logging to a full disk does not crash the process', () => {
  const full = openSync('/dev/full', 'w');
  expect(runScript(LOG_TWICE, ['pipe', full, 'pipe'])).toMatchObject({ status: 0, stderr: 'still here\n' });
  closeSync(full);
});

test('logging to a closed pipe does not crash the process', () => {
  const reader = openSync(pipe, constants.O_RDONLY | constants.O_NONBLOCK);
  const writer = openSync(pipe, 'w');
  closeSync(reader);
  expect(runScript(LOG_TWICE, ['pipe', writer, 'pipe'])).toMatchObject({ status: 0, stderr: 'still here\n' });
  closeSync(writer);
});

test('a stalled reader does not block the process, and dropped lines are reported', async () => {
  const both = openSync(pipe, constants.O_RDWR | constants.O_NONBLOCK);
  const logger = createLogger({ level: 'info', stream: new LogOutput(undefined, both) });
  const text = 'x'.repeat(10_000);
  const written = 200;
  for (let i = 0; i < written; i++) logger.info({ i, text }, 'A line');

  let log = '';
  const chunk = Buffer.alloc(1024 * 1024);
  const lines = () => log.split('\n').slice(0, -1);
  while (!lines().at(-1)?.includes('Log lines were lost')) {
    try {
      log += chunk.toString('utf8', 0, readSync(both, chunk));
    } catch {
      await new Promise((resolve) => setImmediate(resolve));
    }
  }
  const found = lines().map((line): { i?: number; lost?: number } => JSON.parse(line));
  const { lost = 0 } = found.at(-1) ?? {};
  expect(lost).toBeGreaterThan(0);
  expect(found.slice(0, -1).map(({ i }) => i)).toEqual(Array.from({ length: written - lost }, (_, i) => i));
  closeSync(both);
});
