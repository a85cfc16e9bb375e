import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { freeBasePort } from '../../../src/cli/cluster/free-ports.ts';
import { LocalCluster, settleEdition } from '../../../src/cli/cluster/local-cluster.ts';
import { UsageError } from '../../../src/cli/run.ts';
import { runBin } from '../support/bin.ts';

// `bin/cluster up` either starts a working cluster or stops every process that it started.
let dir = '';
let basePort = 0;
beforeEach(async () => {
  dir = mkdtempSync(join(tmpdir(), 'odradek-up-'));
  basePort = await freeBasePort(3);
});
afterEach(async () => {
  await cluster().down();
  rmSync(dir, { recursive: true, maxRetries: 10 });
});

const cluster = () => LocalCluster.open(dir, { nodes: 3, basePort });
const up = () => runBin('cluster', ['up', '--dir', dir, '--base-port', `${basePort}`]);
const pids = () => cluster().nodes.map(({ pid }) => pid);

test('a port that is already in use', async () => {
  const other = createServer();
  await new Promise<void>((listening) => other.listen(basePort + 2, '127.0.0.1', listening));
  const { status, stderr } = await up();
  expect(status).toBe(1);
  expect(stderr).toContain(`port ${basePort + 2}, which node 2 needs, is in use by another process`);
  expect(pids()).toEqual([null, null, null]);
  other.close();
});

test('a node that cannot start says why', async () => {
  mkdirSync(join(dir, 'node-3'));
  writeFileSync(join(dir, 'node-3/data'), 'a file in the way');
  const { status, stderr } = await up();
  expect(status).toBe(1);
  expect(stderr).toMatch(
    /^cluster: node 3 exited during startup:\n(.*\n)*odradek: the data directory .+ cannot be used/,
  );
  expect(pids()).toEqual([null, null, null]);
});

test('an interruption', async () => {
  await expect(cluster().up(AbortSignal.abort())).rejects.toThrow(/^interrupted/);
  expect(pids()).toEqual([null, null, null]);
});

test.each([
  [21, null],
  [24, 2027],
])('a directory that has run at feature level %i keeps the edition %s', async (level, edition) => {
  const start = async (env: Record<string, string> = {}) => {
    for (const [name, value] of Object.entries(env)) vi.stubEnv(name, value);
    const { status, stderr } = await runBin('cluster', ['up', '--dir', dir]).finally(vi.unstubAllEnvs);
    expect(status, stderr).toBe(0);
    const log = readFileSync(cluster().node(1).logFile, 'utf8');
    await cluster().down();
    rmSync(cluster().node(1).logFile);
    return log.includes('This node has no edition') ? null : 2027;
  };
  const writeOldLayout = () =>
    writeFileSync(join(dir, 'cluster.json'), JSON.stringify({ nodes: 1, basePort }));
  writeOldLayout();
  await start({ ODRADEK_CATALOGUE_VERSION: `${level}` });
  writeOldLayout();

  expect(await start()).toBe(edition);
  if (edition) return;
  // The first start has raised the feature level.
  expect(await start()).toBeNull();
  expect(await start({ ODRADEK_EDITION: '2027' })).toBe(2027);
  expect(await settleEdition(dir, undefined)).toBe(2027);
});

test('options that differ from the stored layout are rejected', () => {
  LocalCluster.create(dir, { basePort: 500 });
  expect(LocalCluster.create(dir, {}).bootstrap).toContain('ws://127.0.0.1:503');
  expect(LocalCluster.create(dir, { nodes: 3, basePort: 500, kafkaBasePort: 2590 }).nodes).toHaveLength(3);
  for (const other of [{ basePort: 7000 }, { nodes: 5 }, { kafkaBasePort: 9000 }])
    expect(() => LocalCluster.create(dir, other), JSON.stringify(other)).toThrow(UsageError);
  expect(() => LocalCluster.create(dir, { basePort: 7000 })).toThrow(
    'was created with --base-port 500, not 7000',
  );
});
