import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { runBin } from './support/bin.ts';

// A node that cannot start must print a one-line reason and exit with status 1.
let dir = '';
beforeEach(() => {
  dir = mkdtempSync(join(tmpdir(), 'odradek-start-'));
});
afterEach(() => rmSync(dir, { recursive: true }));

function start(dataDir: string, ...settings: string[]) {
  const all = ['nodeId=1', 'port=0', 'voters=1@127.0.0.1:7001', `dataDir=${dataDir}`, ...settings];
  return runBin('odradek', ['start', ...all.flatMap((setting) => ['--set', setting])]);
}

test('a data directory that cannot be created', async () => {
  const file = join(dir, 'file');
  writeFileSync(file, '');
  const folders = [file, join(file, 'data'), ...(process.platform === 'linux' ? ['/proc/nope/data'] : [])];
  for (const directory of folders) {
    const { status, stderr } = await start(directory);
    expect({ directory, status }).toEqual({ directory, status: 1 });
    expect(stderr).toMatch(/^odradek: the data directory \S+ cannot be used: .+\n$/);
    expect(stderr).toContain(directory);
  }
});

test('a port that is already in use', async () => {
  const other = createServer();
  const port = await new Promise((resolve) => {
    other.listen(0, '127.0.0.1', () => {
      const address = other.address();
      resolve(typeof address === 'object' && address?.port);
    });
  });
  const { status, stderr } = await start(join(dir, 'data'), `port=${port}`);
  expect(status).toBe(1);
  expect(stderr).toBe(
    `odradek: port ${port} is in use by another process; stop that process, or choose another port with --set port=N\n`,
  );
  other.close();
});

test('an address that does not belong to this machine', async () => {
  // This address is reserved for documentation, so binding to it fails.
  const { status, stderr } = await start(join(dir, 'data'), 'host=192.0.2.1');
  expect(status).toBe(1);
  expect(stderr).toMatch(/^odradek: .*192\.0\.2\.1.*; host must be an address of this machine, .+\n$/);
});
