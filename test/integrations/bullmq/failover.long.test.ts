/** Three real processes, of which the owner of a queue's jobs is killed under load, twice. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import { freeBasePort } from '../../../src/cli/cluster/free-ports.ts';
import { Odradek } from '../../../src/client/node.ts';
import { silentLogger } from '../../../src/core/client/cluster/rpc.ts';
import { spawnCommand } from '../../matrix/events/commands.ts';
import { bullMqOn } from './support.ts';

const IDS = [1, 2, 3];
const CALLERS = 8;
const JOBS_PER_PHASE = 200;
const ascending = (numbers: readonly number[]) => numbers.toSorted((a, b) => a - b);

async function startProcesses() {
  const dir = mkdtempSync(join(tmpdir(), 'odradek-bullmq-'));
  onTestFinished(() => rmSync(dir, { recursive: true, force: true, maxRetries: 10 }));
  const basePort = await freeBasePort(IDS.length);
  const addressOf = (id: number) => `127.0.0.1:${basePort + id}`;
  const startNode = (nodeId: number) => {
    const file = join(dir, `${nodeId}.json`);
    const voters = IDS.map((id) => `${id}@${addressOf(id)}`);
    writeFileSync(
      file,
      JSON.stringify({ nodeId, voters, port: basePort + nodeId, dataDir: join(dir, `${nodeId}`) }),
    );
    return spawnCommand(['start', '--config', file]);
  };
  const statusOf = (id: number) =>
    fetch(`http://${addressOf(id)}/insyncz`).then(({ status }) => status, String);
  const nodes = IDS.map(startNode);
  // Hooks run in reverse order, so the restarted nodes too outlive the workers that wait for them.
  onTestFinished(async () => void (await Promise.all(nodes.map((node) => node.end('SIGKILL')))));
  return {
    bootstrap: IDS.map((id) => `ws://${addressOf(id)}`).join(','),
    untilInSync: () => expect.poll(() => Promise.all(IDS.map(statusOf))).toEqual(IDS.map(() => 200)),
    kill: (id: number) => nodes[id - 1].end('SIGKILL'),
    restart(id: number) {
      nodes[id - 1] = startNode(id);
    },
  };
}

test('no job is lost, added twice or run again, and no event is missing', async () => {
  const { bootstrap, untilInSync, kill, restart } = await startProcesses();
  await untilInSync();
  const options = { bootstrap, logger: silentLogger };
  const client = new Odradek(options);
  onTestFinished(() => client.close());
  const bull = bullMqOn(() => options);
  const [queue, flows] = [bull.queue('mails'), bull.flows()];
  const [runs, childRuns, announced]: number[][] = [[], [], []];
  // No lock expires during the test, so a second run could only come from a lost claim or result.
  const limits = { concurrency: 8, lockDuration: 600_000 };
  bull.worker('parts', async ({ data: { n } }) => childRuns.push(n), limits);
  for (const name of ['first', 'second'])
    bull.worker('mails', async ({ data: { n } }) => runs.push(n) && n, { ...limits, name });
  bull.events('mails').on('completed', ({ returnvalue }) => announced.push(Number(returnvalue)));

  // The jobs have no ids of their own, so a repeated call would add a second one.
  const isFlow = (n: number) => n % 5 === 0;
  const children = (n: number) => [{ name: 'render', queueName: 'parts', data: { n } }];
  const add = (n: number) =>
    isFlow(n)
      ? flows.add({ name: 'send', queueName: 'mails', data: { n }, children: children(n) })
      : queue.add('send', { n }, { delay: n % 5 === 1 ? 100 : 0 });
  let [count, isDone] = [0, false];
  const load = Promise.all(
    Array.from({ length: CALLERS }, async () => {
      // The callers wait for the workers, so that there is no backlog to outlast the test.
      while (!isDone) await (count - announced.length < JOBS_PER_PHASE ? add(count++) : sleep(5));
    }),
  );
  const untilProgress = () => {
    const goal = announced.length + JOBS_PER_PHASE;
    return Promise.race([load, expect.poll(() => announced.length).toBeGreaterThan(goal)]);
  };
  try {
    for (let kills = 0; kills < 2; kills++) {
      await untilProgress();
      const [{ partitions }] = await client.admin().describeTopics(['mails.status']);
      const owner = partitions[0].leader as number;
      await kill(owner);
      await untilProgress();
      restart(owner);
      await untilInSync();
    }
  } finally {
    isDone = true;
    await load;
  }

  const all = Array.from({ length: count }, (_, n) => n);
  await expect.poll(() => announced.length).toBeGreaterThanOrEqual(count);
  const counts = await queue.getJobCounts();
  expect(Object.entries(counts).filter(([, jobs]) => jobs > 0)).toEqual([['completed', count]]);
  expect(ascending(runs)).toEqual(all);
  expect(ascending(childRuns)).toEqual(all.filter(isFlow));
  expect(ascending(announced)).toEqual(all);
});
