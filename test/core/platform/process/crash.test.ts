import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { runScript } from '../support/run-script.ts';

// Opening a FIFO without a writer blocks forever, which simulates a hung disk.
let dir = '';
beforeEach(() => {
  dir = mkdtempSync(join(tmpdir(), 'odradek-crash-'));
  spawnSync('mkfifo', [join(dir, 'pipe')]);
});
afterEach(() => rmSync(dir, { recursive: true }));

const endWhileDiskHangs = (end: string) =>
  runScript(`
    import { open } from 'node:fs/promises';
    import { exitImmediately, exitProcess } from './src/core/platform/process/crash.ts';
    import { trackCall } from './src/core/platform/disk/disk-calls.ts';
    process.on('SIGTERM', () => {});
    void trackCall('the pipe', open(${JSON.stringify(join(dir, 'pipe'))}, 'r'));
    await ${end};`);

test('a second signal or a crash exits the process while its disk hangs', () => {
  expect(endWhileDiskHangs('exitImmediately(143)').signal).toBe('SIGTERM');
  expect(endWhileDiskHangs('exitImmediately(134)').signal).toBe('SIGABRT');
});

test('a graceful shutdown with a hung disk exits with the crash status and prints the cause', () => {
  const { signal, stderr } = endWhileDiskHangs('exitProcess(0)');
  expect(signal).toBe('SIGABRT');
  expect(stderr).toMatch(/the disk has not responded for \d+ ms \(the pipe\)/);
});

test('a slow disk does not change the exit status', () => {
  const { status } = runScript(`
    import { exitProcess } from './src/core/platform/process/crash.ts';
    import { trackCall } from './src/core/platform/disk/disk-calls.ts';
    void trackCall('a file', new Promise((resolve) => setTimeout(resolve, 50)));
    await exitProcess(1);`);
  expect(status).toBe(1);
});

test('an uncaught exception is a crash, even if stderr is not read', () => {
  const { status, stderr } = runScript(`
    import { crashOnUncaught } from './src/core/platform/process/crash.ts';
    crashOnUncaught();
    process.stderr.emit('error', new Error('EPIPE'));
    setTimeout(() => { throw new Error('planted'); });
    setTimeout(() => process.exit(0), 60_000);`);
  expect(status).toBe(134);
  expect(stderr).toMatch(/^odradek: uncaught exception: Error: planted\n +at /);
});
