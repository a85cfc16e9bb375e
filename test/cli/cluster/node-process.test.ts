import { spawn } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, onTestFinished, test } from 'vitest';
import { freeBasePort } from '../../../src/cli/cluster/free-ports.ts';
import { LocalCluster } from '../../../src/cli/cluster/local-cluster.ts';
import { NodeProcess } from '../../../src/cli/cluster/node-process.ts';
import { KAFKA_PORT_OFFSET } from '../../../src/cli/cluster/ports.ts';

let dir = '';
beforeEach(() => {
  dir = mkdtempSync(join(tmpdir(), 'odradek-pid-'));
  mkdirSync(join(dir, 'node-1'));
});
afterEach(() => rmSync(dir, { recursive: true }));

const node = () => new NodeProcess(1, dir, { port: 1, kafkaPort: 2 }, []);
const writePid = (text: string) => writeFileSync(join(dir, 'node-1', 'pid'), text);

test('a missing or invalid pid file means that no process is running', async () => {
  expect(node().pid).toBeNull();
  for (const text of ['', '0', '-1', 'abc', '1.5', '99999999']) {
    writePid(text);
    expect(node().pid, text).toBeNull();
  }
  expect(await node().end('kill')).toBe(false);
  expect(await node().status()).toEqual({
    id: 1,
    pid: null,
    state: 'stopped',
    listeners: [],
    waitingFor: null,
  });
});

test('a process that reused the pid is not mistaken for the node or killed', async () => {
  writePid(String(process.pid));
  expect(node().pid).toBeNull();
  expect(await node().end('kill')).toBe(false);
  node().signal('SIGKILL');
});

test('a process with the data directory of the node is recognized and can be killed', async () => {
  const child = spawn(
    process.execPath,
    ['-e', 'setInterval(() => {}, 1000)', '--', `dataDir=${join(dir, 'node-1', 'data')}`],
    { stdio: 'ignore' },
  );
  await new Promise((spawned) => child.once('spawn', spawned));
  writePid(String(child.pid));
  // The kernel shows the new command line only after exec.
  await expect.poll(() => node().pid).toBe(child.pid);
  const ended = new Promise((exited) => child.once('exit', (_code, signal) => exited(signal)));
  expect(await node().end('kill')).toBe(true);
  expect(await ended).toBe('SIGKILL');
  expect(node().pid).toBeNull();
});

test('a node that is started twice at the same time runs once', async () => {
  const port = (await freeBasePort(1)) + 1;
  const within = [process.execPath, '-e', 'setInterval(() => {}, 1000)', '--'];
  const started = new NodeProcess(1, dir, { port, kafkaPort: port + KAFKA_PORT_OFFSET, within }, []);
  onTestFinished(async () => void (await started.end('kill')));
  const first = started.spawn();
  expect(started.spawn()).toBe(first);
  await first;
  const { pid } = started;
  await started.spawn();
  expect(started.pid).toBe(pid);
  // Waiting for a node must also work without its log file.
  rmSync(started.logFile);
  await expect(started.untilReady(Date.now())).rejects.toThrow('is not ready');
  await expect(started.untilReady(Date.now() + 50)).rejects.toThrow('is not ready');
  expect(await started.end('kill')).toBe(true);
});

test.runIf(existsSync('/proc/self/cmdline'))(
  'a node that shows no command line yet is not started a second time',
  async () => {
    const port = (await freeBasePort(1)) + 1;
    const within = [process.execPath, '-e', 'process.title = "loading"; setInterval(() => {}, 1000)', '--'];
    const started = new NodeProcess(1, dir, { port, kafkaPort: port + KAFKA_PORT_OFFSET, within }, []);
    onTestFinished(async () => void (await started.end('kill')));
    await started.spawn();
    const { pid } = started;
    await expect.poll(() => readFileSync(`/proc/${pid}/cmdline`, 'utf8')).toMatch(/^loading/);
    await started.spawn();
    expect(started.pid).toBe(pid);
    expect(await started.end('kill')).toBe(true);
    expect(started.pid).toBeNull();
  },
);

test('a cluster keeps the layout that it was created with', () => {
  expect(LocalCluster.create(dir, { nodes: 2, basePort: 500 }).bootstrap).toBe(
    'ws://127.0.0.1:501,ws://127.0.0.1:502',
  );
  expect(LocalCluster.open(dir, { nodes: 2, basePort: 500 }).kafkaBootstrap).toBe(
    '127.0.0.1:2591,127.0.0.1:2592',
  );
  expect(LocalCluster.open(dir, { nodes: 3, basePort: 900 }).nodes).toHaveLength(2);
  expect(() => LocalCluster.open(dir, { nodes: 3, basePort: 900 }).node(3)).toThrow('nodes 1 to 2');
});
