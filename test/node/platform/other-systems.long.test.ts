/** Runs the built programs under the rules of macOS and Windows, which `support/simulated-system.cjs` enforces. */

import { spawn } from 'node:child_process';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { freeBasePort } from '../../../src/cli/cluster/free-ports.ts';
import { LocalCluster } from '../../../src/cli/cluster/local-cluster.ts';
import { Odradek } from '../../../src/client/node.ts';
import { runBin } from '../../cli/support/bin.ts';
import { runScript } from '../../core/platform/support/run-script.ts';
import { canSimulate, SYSTEMS, simulate } from '../../core/platform/support/simulated-system.ts';

const TIMEOUT = { timeout: 180_000 };

async function succeed(...call: Parameters<typeof runBin>): Promise<string> {
  const { status, stdout, stderr } = await runBin(...call);
  expect(status, stderr).toBe(0);
  return stdout;
}

async function laptop(nodes: number) {
  const dir = mkdtempSync(join(tmpdir(), 'odradek-laptop-'));
  const basePort = await freeBasePort(nodes + 1);
  const local = LocalCluster.create(dir, { nodes, basePort });
  onTestFinished(async () => {
    await Promise.all(local.nodes.map((node) => node.end('kill')));
    rmSync(dir, { recursive: true });
  });
  return {
    dir,
    local,
    sparePort: basePort + nodes + 1,
    cluster: (...args: string[]) => succeed('cluster', [...args, '--dir', dir]),
    logOf: (id: number) => readFileSync(local.node(id).logFile, 'utf8'),
  };
}

describe.skipIf(!canSimulate).each(SYSTEMS)('on %s (needs flock)', (system) => {
  test('a data directory is locked until its node dies, and a node stops gracefully', TIMEOUT, async () => {
    simulate(system);
    const { local, sparePort, cluster, logOf } = await laptop(1);
    await cluster('up');
    // The second node has another id, so that it exits even without the lock.
    const settings = [`dataDir=${local.node(1).dataDir}`, 'nodeId=2', `port=${sparePort}`];
    const sets = [...settings, `voters=2@127.0.0.1:${sparePort}`].flatMap((each) => ['--set', each]);
    expect((await runBin('odradek', ['start', ...sets])).stderr).toContain('is in use by another process');

    expect(await cluster('kill', '1')).toBe('Node 1 is killed.\n');
    for (const stops of [1, 2]) {
      await cluster('start', '1');
      expect(await cluster('status')).toContain(`ready     pid ${local.node(1).pid} `);
      expect(await cluster('down')).toBe('All nodes are stopped.\n');
      expect(logOf(1).match(/Stopped/g)).toHaveLength(stops);
    }
  });

  test('a program that has the stored id of a dead node is not signalled', TIMEOUT, async () => {
    const other = spawn('sleep', ['600']);
    onTestFinished(() => void other.kill());
    simulate(system);
    const { dir, local, cluster } = await laptop(1);
    await cluster('up');
    const pidFile = join(dir, 'node-1/pid');
    await local.node(1).end('kill');
    writeFileSync(pidFile, `${other.pid}`);
    expect(await cluster('kill', '1')).toBe('Node 1 was not running.\n');
    expect(await cluster('down')).toBe('No node was running.\n');
    await cluster('up');
    expect(await cluster('down')).toBe('All nodes are stopped.\n');
    expect(other.signalCode).toBeNull();
  });

  test('a streams application takes the first state directory that is not in use', () => {
    const dir = mkdtempSync(join(tmpdir(), 'odradek-state-'));
    onTestFinished(() => rmSync(dir, { recursive: true }));
    simulate(system);
    const { stdout, stderr } = runScript(`
      import { mkdirSync, readdirSync } from 'node:fs';
      import { lockDirectory } from './src/core/platform/disk/directory-lock.ts';
      import { LmdbTables } from './src/core/platform/disk/lmdb-tables.ts';
      const dir = ${JSON.stringify(dir)};
      // The native addon has to be the one for Linux.
      Object.defineProperty(process, 'platform', { value: 'linux' });
      await import('lmdb');
      Object.defineProperty(process, 'platform', { value: '${system}' });
      mkdirSync(dir + '/0');
      const unlock = await lockDirectory(dir + '/0');
      const used = () => ['0', '1'].filter((slot) => readdirSync(dir + '/' + slot).includes('data.mdb'));
      await LmdbTables.open(dir);
      console.log(used().join());
      unlock();
      await LmdbTables.open(dir);
      console.log(used().join());`);
    expect(stdout, stderr).toBe('1\n0,1\n');
  });
});

describe.skipIf(!canSimulate)('on win32 (needs flock)', () => {
  test('a cluster compacts, tiers, expires, deletes, backs up and recovers', TIMEOUT, async () => {
    simulate('win32');
    const { dir, local, cluster, logOf } = await laptop(3);
    mkdirSync(join(dir, 'tier'));
    for (const [name, value] of Object.entries({
      TIERED_STORAGE_URL: join(dir, 'tier'),
      LIMITS_TIERED_UPLOAD_INTERVAL_MS: '100',
      LIMITS_RETENTION_CHECK_MS: '200',
      LIMITS_COMPACTION_CHECK_MS: '200',
      LIMITS_TRASH_DELAY_MS: '0',
      LIMITS_JOURNAL_BYTES_MAX: '65536',
      LIMITS_RAFT_SNAPSHOT_ENTRIES: '10',
    }))
      vi.stubEnv(`ODRADEK_${name}`, value);
    vi.stubEnv('ODRADEK_BOOTSTRAP', local.bootstrap);
    await cluster('up');
    const odradek = (line: string, input?: string) => succeed('odradek', line.split(' '), input);
    const client = new Odradek({ bootstrap: local.bootstrap });
    onTestFinished(() => client.close());
    const [admin, producer] = [client.admin(), client.producer({ deliveryTimeoutMs: 30_000 })];
    const topics = {
      compacted: {
        'cleanup.policy': 'compact',
        'key.index.enable': 'true',
        'min.cleanable.dirty.ratio': '0',
      },
      tiered: { 'remote.storage.enable': 'true', 'local.retention.ms': '1' },
      expiring: { 'retention.bytes': '2048' },
      deleted: { 'key.index.enable': 'true' },
    };
    const ids = new Map<string, string>();
    for (const [name, own] of Object.entries(topics)) {
      const configs = { 'segment.bytes': '4096', ...own };
      ids.set(name, await admin.createTopic({ name, partitions: 1, configs }));
    }
    const numbers = Array.from({ length: 60 }, (_, index) => `${index}`);
    for (const number of numbers)
      await Promise.all(
        Object.keys(topics).map((topic) =>
          producer.send({ topic, key: number.slice(-1), value: number.padEnd(300) }),
        ),
      );
    // Files of this size are freed gradually on other systems.
    await admin.createTopic({ name: 'large', partitions: 1 });
    for (const key of 'abc') await producer.send({ topic: 'large', key, value: key.repeat(900_000) });
    await admin.deleteTopics(['deleted', 'large']);

    const events = [
      'Compacted a log',
      'Deleting segments past retention',
      'Removed a log',
      'Saved a snapshot',
    ];
    for (const { id, dataDir } of local.nodes) {
      for (const event of events) await expect.poll(() => logOf(id)).toContain(event);
      const trash = () =>
        readdirSync(dataDir, { recursive: true }).filter((name) => name.includes('.trash/'));
      await expect.poll(trash).toEqual([]);
    }
    await expect.poll(() => logOf(1)).toMatch(new RegExp(`${ids.get('tiered')}.*Deleting segments`));
    await odradek(`backup create ${join(dir, 'backups')}`);
    await odradek(`backup verify ${join(dir, 'backups')}`);

    await cluster('kill', '1');
    await cluster('start', '1');
    await cluster('down');
    await cluster('up');
    const read = async (topic: string) =>
      (await odradek(`consume ${topic} --from earliest --exit-at-end --format %v\\n`)).match(/\d+/g) ?? [];
    expect(await read('tiered')).toEqual(numbers);
    const compacted = await read('compacted');
    expect(compacted.length).toBeLessThan(numbers.length);
    expect(compacted.slice(-10)).toEqual(numbers.slice(-10));
    for (const { id } of local.nodes) expect(logOf(id)).not.toMatch(/win32 rejects/);
  });

  test('a temporary file can be used after it has lost its name', () => {
    simulate('win32');
    const { stdout, stderr } = runScript(`
      import { ScratchFile } from './src/connectors/sinks/files/scratch-file.ts';
      const file = await ScratchFile.create();
      await file.append(Buffer.from('tea'));
      console.log(String(await file.readAt(0, 3)));`);
    expect(stdout, stderr).toBe('tea\n');
  });

  test('a crash during a disk call has the crash status', () => {
    simulate('win32');
    const { status } = runScript(`
      import { exitImmediately } from './src/core/platform/process/crash.ts';
      import { beginCall } from './src/core/platform/disk/disk-calls.ts';
      beginCall('a file');
      exitImmediately(134);`);
    expect(status).toBe(134);
  });
});
