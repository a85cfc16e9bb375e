import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { runScript } from './support/run-script.ts';

// To open a pipe that nobody writes to takes for ever, as does any call to a disk that hangs.
let dir = '';
beforeEach(() => {
  dir = mkdtempSync(join(tmpdir(), 'odradek-crash-'));
  spawnSync('mkfifo', [join(dir, 'pipe')]);
});
afterEach(() => rmSync(dir, { recursive: true }));

const endWhileDiskHangs = (end: string) =>
  runScript(`
    import { open } from 'node:fs/promises';
    import { endAtOnce, exitProcess } from './src/platform/process/crash.ts';
    import { underWay } from './src/platform/disk/disk-calls.ts';
    process.on('SIGTERM', () => {});
    void underWay('the pipe', open(${JSON.stringify(join(dir, 'pipe'))}, 'r'));
    await ${end};`);

test('a second signal and a crash end the process while its disk hangs', () => {
  expect(endWhileDiskHangs('endAtOnce(143)').signal).toBe('SIGTERM');
  expect(endWhileDiskHangs('endAtOnce(134)').signal).toBe('SIGABRT');
});

test('a node that stops in good order while its disk hangs has ended itself, and says why', () => {
  const { signal, stderr } = endWhileDiskHangs('exitProcess(0)');
  expect(signal).toBe('SIGABRT');
  expect(stderr).toMatch(/the disk has not answered for \d+ ms \(the pipe\)/);
});

test('a disk that answers in the end changes no status', () => {
  const { status } = runScript(`
    import { exitProcess } from './src/platform/process/crash.ts';
    import { underWay } from './src/platform/disk/disk-calls.ts';
    void underWay('a file', new Promise((resolve) => setTimeout(resolve, 50)));
    await exitProcess(1);`);
  expect(status).toBe(1);
});

test('an error that nobody caught is a crash, also where nobody reads of it', () => {
  const { status, stderr } = runScript(`
    import { crashOnUncaught } from './src/platform/process/crash.ts';
    crashOnUncaught();
    process.stderr.emit('error', new Error('EPIPE'));
    setTimeout(() => { throw new Error('planted'); });
    setTimeout(() => process.exit(0), 60_000);`);
  expect(status).toBe(134);
  expect(stderr).toMatch(/^odradek: nobody caught this: Error: planted\n +at /);
});
