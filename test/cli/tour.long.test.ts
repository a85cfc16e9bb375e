import { execFile, spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { freeBasePort } from '../../src/cli/cluster/free-ports.ts';
import { KAFKA_PORT_OFFSET, REGISTRY_PORT_OFFSET } from '../../src/cli/cluster/ports.ts';
import { root, runBin } from './support/bin.ts';
import { clientExample, shownOutput, tourCommands } from './support/readme.ts';

// Runs the README's quick start and the tour, on free ports and in a temporary directory.
const hasKcat = spawnSync('kcat', ['-V']).status === 0;

let dir = '';
let basePort = 0;

beforeAll(async () => {
  dir = mkdtempSync(join(tmpdir(), 'odradek-tour-'));
  basePort = await freeBasePort(3);
  mkdirSync(join(dir, 'node_modules'));
  symlinkSync(root, join(dir, 'node_modules/odradek'));
});

afterAll(async () => {
  await runBin('cluster', ['down', '--dir', dir]);
  rmSync(dir, { recursive: true, force: true, maxRetries: 10 });
});

/** Runs a line of the tour in a shell, redirected to this test's cluster. */
async function run(line: string): Promise<string> {
  const shell = `
    set -o pipefail
    cluster() { "$NODE" bin/cluster "$@" --dir '${dir}' --base-port ${basePort}; }
    odradek() { "$NODE" bin/odradek "$@" --bootstrap ws://127.0.0.1:${basePort + 1}; }
    ${line
      .replaceAll('bin/', '')
      .replaceAll('127.0.0.1:9091', `127.0.0.1:${basePort + KAFKA_PORT_OFFSET + 1}`)
      .replaceAll('127.0.0.1:8081', `127.0.0.1:${basePort + REGISTRY_PORT_OFFSET + 1}`)}
    status=$?; wait; exit $status`;
  const { stdout } = await promisify(execFile)('bash', ['-c', shell], {
    cwd: root,
    env: { ...process.env, NODE: process.execPath },
  });
  return stdout;
}

test('the README and the tour work as described', async () => {
  const said = new Map<string, string>();
  const isRun = (line: string) => !line.startsWith('make ') && (hasKcat || !/kcat|numbers/.test(line));
  for (const line of tourCommands().filter(isRun)) {
    said.set(line, (said.get(line) ?? '') + (await run(line)));
    if (line !== 'bin/cluster start 2') continue;
    expect(await runClientExample()).toBe('en hello 0\n');
    expect(await runClientExample()).toBe('en hello 1\n');
  }
  const of = (start: string) => [...said].find(([line]) => line.includes(start))?.[1] ?? '';
  expect(of('cluster up')).toContain('3 nodes are ready');
  expect(of('topics create')).toBe(shownOutput('topics create'));
  // Records of different partitions arrive in any order.
  const sorted = (output: string) => output.split('\n').sort();
  expect(sorted(of('consume flights --group'))).toEqual(sorted(shownOutput('consume flights')));
  expect(of('groups describe')).toContain('lag 0');
  expect(of('kill 2')).toContain('"records":1000000');
  expect(Number(of('wc -l'))).toBe(1_000_003);
  if (hasKcat) {
    expect(of('consume numbers')).toBe('1000\n');
    expect(of('kcat -b 127.0.0.1:9091 -C')).toBe('1000\n1001\n');
  }
  expect(of('user-value/versions --json')).toBe('{"id":1}');
  expect(of('versions/latest')).toContain('"subject":"user-value","version":1');
  expect(of('cluster down')).toBe('All nodes are stopped.\n');
}, 120_000);

/** Runs the README's client example as written, except for the port. */
async function runClientExample(): Promise<string> {
  const file = join(dir, 'example.mjs');
  writeFileSync(file, clientExample().replace('127.0.0.1:7001', `127.0.0.1:${basePort + 1}`));
  const running = promisify(execFile)(process.execPath, [file]);
  running.child.stdout?.once('data', () => running.child.kill('SIGINT'));
  const { stdout, stderr } = await running;
  return stdout + stderr;
}
