/**
 * `make bench ONLY=backlog [PARTS=memory,ids,failover,small,large] [APIS=jobId,BullMQ] [SCALE=1]`: measures what a backlog
 * of waiting jobs costs. `SCALE` multiplies the numbers of jobs. The part `memory` runs beside Valkey, and requires
 * micromamba. The parts `small` and `large` give the node the heap of a 1 GiB container, and need 25 GB of disk.
 */
import { readFileSync, rmSync } from 'node:fs';
import type { LocalCluster } from '../../src/cli/cluster/local-cluster.ts';
import type { NodeProcess } from '../../src/cli/cluster/node-process.ts';
import { Odradek } from '../../src/client/node.ts';
import { cpuSeconds } from './compare/contender.ts';
import { figureText } from './compare/table.ts';
import { type QueueSystem, startBullMq, startBullMqOnOdradek, startOdradek } from './queues/systems.ts';
import { settings } from './settings.ts';

const APIS = { jobId: startOdradek, BullMQ: startBullMqOnOdradek };
type Api = keyof typeof APIS;
const SMALL_BYTES = 60;
const values = settings(['parts', 'apis', 'scale']);
const apis = (values.apis ? values.apis.split(',') : Object.keys(APIS)) as Api[];
const sized = (jobs: number) => Math.ceil(jobs * Number(values.scale || 1));

const localOf = ({ cluster }: QueueSystem) => cluster.local as LocalCluster;
const pidOf = ({ cluster }: QueueSystem) => cluster.local?.node(1).pid ?? cluster.pids.at(-1);
const megabytes = (system: QueueSystem, field: 'VmRSS' | 'VmHWM') =>
  Number(new RegExp(`${field}:\\s+(\\d+)`).exec(readFileSync(`/proc/${pidOf(system)}/status`, 'utf8'))?.[1]) *
  0.001024;

function report(title: string, figures: Record<string, number | undefined>): void {
  const texts = Object.entries(figures).flatMap(([name, figure]) =>
    figure === undefined ? [] : `${name}: ${figureText(figure)}`,
  );
  console.log(`${title}\n  ${texts.join('\n  ')}`);
}

/** Returns the longest delay of the event loop on these nodes since the previous call. */
async function longestTurnMs(nodes: readonly NodeProcess[] = []): Promise<number | undefined> {
  const delays = nodes.map(async ({ port }) => {
    const text = await (await fetch(`http://127.0.0.1:${port}/metrics`)).text();
    return 1000 * Number(/^odradek_event_loop_delay_seconds{percentile="100"} (\S+)/m.exec(text)?.[1]);
  });
  return nodes.length === 0 ? undefined : Math.max(...(await Promise.all(delays)));
}

async function timeMs(run: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now();
  await run();
  return performance.now() - startMs;
}

async function fill(system: QueueSystem, jobs: number, bytes = SMALL_BYTES): Promise<void> {
  const step = Math.ceil(100e6 / (bytes + 400));
  for (let added = 0; added < jobs; added += step)
    await system.run('backlog', Math.min(step, jobs - added), bytes);
}

/** Adds a backlog, kills and starts the server, and checks that it has every job. */
async function hold(title: string, system: QueueSystem, jobs: number, bytes: number): Promise<void> {
  const { cluster } = system;
  await fill(system, 1);
  await longestTurnMs(cluster.local?.nodes);
  const idle = megabytes(system, 'VmRSS');
  const addingMs = await timeMs(() => fill(system, jobs, bytes));
  report(`${title}: ${jobs} jobs of ${bytes} bytes`, {
    'jobs/s': (1000 * jobs) / addingMs,
    'server CPU per job, µs': (1e6 * cpuSeconds(cluster)) / jobs,
    'resident MB above idle': megabytes(system, 'VmRSS') - idle,
    'peak resident MB': megabytes(system, 'VmHWM'),
    'longest turn, ms': await longestTurnMs(cluster.local?.nodes),
    'kill to the next add, ms': await timeMs(async () => {
      await cluster.restart?.();
      await fill(system, 1);
    }),
    'resident MB above idle after that': megabytes(system, 'VmRSS') - idle,
  });
  const [waiting] = await system.run('waiting');
  if (waiting !== jobs + 2) throw new Error(`${waiting} of ${jobs + 2} jobs are waiting`);
}

async function withNodes(
  api: Api,
  nodes: number,
  use: (system: QueueSystem) => Promise<void>,
): Promise<void> {
  const system = await APIS[api](nodes);
  try {
    await use(system);
  } finally {
    await system[Symbol.asyncDispose]();
    for (const { dataDir } of localOf(system).nodes) rmSync(dataDir, { recursive: true });
  }
}

async function onSmallNode(jobs: number, bytes: number): Promise<void> {
  const { env } = process;
  process.env = { ...env, NODE_OPTIONS: '--max-old-space-size=512' };
  for (const api of apis) await withNodes(api, 1, (system) => hold(api, system, sized(jobs), bytes));
  process.env = env;
}

async function failOver(system: QueueSystem, title: string): Promise<void> {
  const local = localOf(system);
  await using client = new Odradek({ bootstrap: local.bootstrap });
  const partition = async () => (await client.admin().describeTopics(['jobs.status']))[0]?.partitions[0];
  const owner = local.node((await partition())?.leader ?? -1);
  const { controllerId } = await client.admin().describeCluster();
  await longestTurnMs(local.nodes);
  owner.signal('SIGKILL');
  report(`${title}${controllerId === owner.id ? ', whose owner is also the controller' : ''}`, {
    'kill to the next add, ms': await timeMs(() => fill(system, 1)),
    'longest turn, ms': await longestTurnMs(local.nodes.filter((node) => node !== owner)),
  });
}

const PARTS: Readonly<Record<string, () => Promise<void>>> = {
  async memory() {
    for (const api of apis) await withNodes(api, 1, (system) => hold(api, system, sized(1e6), SMALL_BYTES));
    await using valkey = await startBullMq(1);
    await hold(valkey.name, valkey, sized(1e6), SMALL_BYTES);
  },
  /** Random ids spread the writes over all pages of the job store's trees. */
  async ids() {
    const [warmUp, jobs] = [sized(40_000), sized(120_000)];
    for (const api of apis)
      for (const order of ['ascending', 'random'])
        await withNodes(api, 1, async (system) => {
          const add = (count: number) => system.run('backlog', count, 200, Number(order === 'random'));
          await add(warmUp);
          const before = cpuSeconds(system.cluster);
          await add(jobs);
          report(`${api}: ${jobs} jobs with ${order} ids`, {
            'server CPU per job, µs': (1e6 * (cpuSeconds(system.cluster) - before)) / jobs,
            'peak resident MB': megabytes(system, 'VmHWM'),
          });
        });
  },
  async failover() {
    for (const api of apis)
      for (const jobs of [sized(1e4), sized(1e6)])
        await withNodes(api, 3, async (system) => {
          await fill(system, jobs);
          await failOver(system, `${api}: a failover with ${jobs} jobs`);
        });
  },
  small: () => onSmallNode(1e7, SMALL_BYTES),
  large: () => onSmallNode(5e5, 20_000),
};

// The servers are stopped by exit handlers, which a signal would skip.
for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => process.exit(130));
for (const name of values.parts ? values.parts.split(',') : Object.keys(PARTS)) {
  const part = PARTS[name];
  if (!part) throw new Error(`PARTS is a list of ${Object.keys(PARTS).join(', ')}`);
  await part();
}
