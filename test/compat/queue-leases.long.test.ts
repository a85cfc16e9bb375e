/** Running jobs keep their leases while real node processes are stopped, killed and suspended. */
import { spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import { expect, onTestFinished, test } from 'vitest';
import { leaderOf, startCluster } from './support.ts';

function startWorker(bootstrap: string, concurrency: number, mode = 'wait') {
  const args = ['test/compat/share/slow-worker.mjs', bootstrap, `${concurrency}`, mode];
  const child = spawn(process.execPath, args, { stdio: ['pipe', 'pipe', 'inherit'] });
  onTestFinished(() => {
    child.stdin.end();
    child.kill('SIGKILL');
  });
  const log: Record<string, string[]> = { started: [], completed: [], lost: [] };
  createInterface({ input: child.stdout }).on('line', (line) => {
    const [event = '', job = ''] = line.split(' ');
    log[event]?.push(job);
  });
  return { child, log, finishJobs: () => child.stdin.end() };
}

test('jobs run once through node failures, and move when their worker is killed', async () => {
  const cluster = await startCluster();
  onTestFinished(() => cluster.stop());
  const { bootstrap, client, local } = cluster;
  const queue = client.queue<string>('reports');
  await queue.configure({ attempts: 2, orderBy: 'key', lockDurationMs: 600_000 });
  const start = async (names: string[], mode?: string) => {
    await queue.addMany(names.map((value) => ({ value, key: value })));
    const worker = startWorker(bootstrap, names.length, mode);
    await expect.poll(() => worker.log.started?.length).toBe(names.length);
    return worker;
  };
  const named = (prefix: string, length: number) => Array.from({ length }, (_, i) => `${prefix}${i}`);
  const blocked = await start(['blocked'], 'block');
  const suspended = await start(['suspended']);
  suspended.child.kill('SIGSTOP');
  const healthy = await start(named('healthy', 10));
  const doomed = await start(named('doomed', 40));
  const spare = startWorker(bootstrap, 100);

  // A probe is the newest job, so a leader that had dropped a lease would deliver that job first.
  const probes: string[] = [];
  const probe = async () => {
    await queue.add(`probe${probes.length}`);
    probes.push(`probe${probes.length}#1`);
    await expect.poll(() => spare.log.started?.at(-1)).toBe(probes.at(-1));
    expect(spare.log.started).toEqual(probes);
  };
  const inSync = async () => (await client.admin().describeTopics(['reports']))[0]?.partitions[0]?.isr.length;
  await probe();
  for (const node of local.nodes) {
    await node.end('stop');
    await local.start(node.id);
    await expect.poll(inSync).toBe(3);
  }
  await probe();
  for (const signal of ['SIGKILL', 'SIGSTOP']) {
    const node = await leaderOf(cluster, 'reports');
    await (signal === 'SIGKILL' ? node.end('kill') : node.signal('SIGSTOP'));
    try {
      await probe();
    } finally {
      node.signal('SIGCONT');
    }
    await local.start(node.id);
    await expect.poll(inSync).toBe(3);
  }

  doomed.child.kill('SIGKILL');
  const moved = named('doomed', 40).map((name) => `${name}#2`);
  // The simulated tests check the bound of five seconds. Here it suffices that no lock has to expire.
  await expect.poll(() => spare.log.started?.toSorted()).toEqual([...probes, ...moved].sort());
  suspended.child.kill('SIGCONT');
  for (const { log, finishJobs } of [blocked, suspended, healthy, spare]) {
    finishJobs();
    await expect.poll(() => log.completed?.toSorted()).toEqual(log.started?.toSorted());
    expect(log.lost).toEqual([]);
  }
  expect([blocked, suspended, healthy].map(({ log }) => log.started?.length)).toEqual([1, 1, 10]);
  expect(await queue.describe()).toMatchObject({ waiting: 0, running: 0, dead: 0 });
});
