/** The parts of the queue benchmark that show what an application sees, beside BullMQ. */
import { setTimeout as sleep } from 'node:timers/promises';
import { cpuSeconds } from '../compare/contender.ts';
import { untilQuiet } from '../compare/quiet.ts';
import { QUIET_MS_MAX, ROUNDS, type Trial } from './job-trials.ts';
import type { Figures } from './results.ts';
import { type QueueSystem, startBullMq, startOdradek } from './systems.ts';

/** The time for which the callers of one round add jobs. */
const ADDING_MS = 2_000;
/** The number of callers, which is also the worker's concurrency, and the rows without ids, with `id` and with `jobId`. */
const LOADS = [
  [50, 'many', 'manyWithId', 'manyWithJobId'],
  [1, 'single', 'singleWithId', 'singleWithJobId'],
] as const;
/** The window covers whole cycles of heartbeats, long polls and retention checks. */
const IDLE = { queues: 1_000, settleMs: 30_000, windowMs: 60_000 };

/** Callers await each `add` while a worker runs. The time counts from the first `add` to the last completion. */
export async function application({ nodes, results, sized }: Trial): Promise<void> {
  await using odradek = await startOdradek(nodes);
  await using bullMq = await startBullMq(nodes);
  for (let round = 0; round <= ROUNDS; round++) {
    for (const system of [odradek, bullMq]) {
      await untilQuiet(QUIET_MS_MAX);
      const figures: Figures = {};
      for (const [callers, plain, withId, withJobId] of LOADS) {
        const rate = async (option: string) => {
          const [jobs = 0, ms = 0] = await system.run('application', sized(ADDING_MS), callers, option);
          return (jobs * 1000) / ms;
        };
        figures[plain] = await rate('none');
        const unique = await rate('jobId');
        figures[withJobId] = unique;
        // `jobId` is the cheapest way to give a BullMQ job an id, so it is the peer of both options.
        figures[withId] = system === odradek ? await rate('id') : unique;
      }
      results.add(system.name, figures, round);
    }
  }
}

/** Each queue has run one job, and has a waiting worker. Both systems idle at the same time. */
export async function idle({ nodes, results, sized }: Trial): Promise<void> {
  await using odradek = await startOdradek(nodes);
  await using bullMq = await startBullMq(nodes);
  const systems = [odradek, bullMq];
  await Promise.all(systems.map((system) => system.run('idle', sized(IDLE.queues))));
  await sleep(IDLE.settleMs);
  await Promise.all(systems.map(async (system) => results.add(system.name, await idleCpu(system))));
}

async function idleCpu({ cluster, clientPid }: QueueSystem): Promise<Figures> {
  const read = () => [...cluster.pids, clientPid].map((pid) => cpuSeconds({ pids: [pid] }));
  const before = read();
  await sleep(IDLE.windowMs);
  const percents = read().map((seconds, at) => (100_000 * (seconds - (before[at] ?? 0))) / IDLE.windowMs);
  return { idleClient: percents.pop() ?? 0, idleNode: Math.max(...percents) };
}
