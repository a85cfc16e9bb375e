/** The parts of the queue benchmark that use each system's Node.js client. */
import { readFileSync } from 'node:fs';
import { percentile } from '../../../chaos/real/pauses.ts';
import { cpuSeconds } from '../compare/contender.ts';
import { untilQuiet } from '../compare/quiet.ts';
import type { Figures, Results } from './results.ts';
import {
  BULLMQ,
  JETSTREAM,
  ODRADEK,
  type QueueSystem,
  startBullMq,
  startJetStream,
  startOdradek,
} from './systems.ts';

export interface Trial {
  readonly nodes: number;
  readonly results: Results;
  /** Scales a number of jobs to the size of this run. */
  sized(jobs: number): number;
}

export const ROUNDS = 3;
export const QUIET_MS_MAX = 1_000;

/** The backlog of one round. Each system needs one to two seconds to finish it. */
const BACKLOG = { [ODRADEK]: 150_000, [BULLMQ]: 10_000, [JETSTREAM]: 40_000 };
const LATENCY = { warmUpJobs: 1_000, jobs: 120, pauseMs: 5 };
/** BullMQ gets a tenth of the delayed jobs, because it needs over a minute to add a million. */
const DELAYED = [
  [startOdradek, 1_000_000],
  [startBullMq, 100_000],
] as const;
const DUE_JOBS = 3_000;

/** One worker process finishes a backlog of jobs whose handler does nothing. */
export function throughput(trial: Trial): Promise<void> {
  return inTurns(trial, (system) => finishBacklog(system, trial));
}

/** Jobs are added one at a time to an idle queue. */
export function latency(trial: Trial): Promise<void> {
  return inTurns(trial, async (system, isWarmUp) => {
    const [jobs, pauseMs] = isWarmUp ? [trial.sized(LATENCY.warmUpJobs), 0] : [LATENCY.jobs, LATENCY.pauseMs];
    const latencies = await system.run('latency', jobs, pauseMs);
    return { latency: percentile(latencies, 0.5), latencyTail: percentile(latencies, 0.99) };
  });
}

/** Measures the cost of many delayed jobs for the nodes, and for the due and immediate jobs of the same queue. */
export async function delayed(trial: Trial): Promise<void> {
  const { nodes, results, sized } = trial;
  for (const [start, count] of DELAYED) {
    await using system = await start(nodes);
    const { name, cluster } = system;
    const finishOthers = async (row: 'before' | 'after') => {
      if (name !== ODRADEK) return;
      for (let round = row === 'before' ? 0 : 1; round <= ROUNDS; round++)
        results.add(name, { [row]: (await finishBacklog(system, trial)).finished }, round);
    };
    await finishOthers('before');
    const jobs = sized(count);
    const before = cluster.pids.map(residentMegabytes);
    const [addMs = 0] = await system.run('delay', jobs);
    const late = await system.run('lateness', sized(DUE_JOBS));
    if (Math.min(...late) < 0) throw new Error(`${name} delivered a job ${-Math.min(...late)} ms early`);
    results.add(name, {
      delayed: jobs,
      delayedAdded: (jobs * 1000) / addMs,
      memory: Math.max(...cluster.pids.map((pid, index) => residentMegabytes(pid) - (before[index] ?? 0))),
      lateness: percentile(late, 0.5),
      latenessMax: Math.max(...late),
    });
    await finishOthers('after');
  }
}

/** The systems alternate, so that a slow phase of the machine affects all of them. */
async function inTurns(
  { nodes, results }: Trial,
  measure: (system: QueueSystem, isWarmUp: boolean) => Promise<Figures>,
): Promise<void> {
  await using odradek = await startOdradek(nodes);
  await using bullMq = await startBullMq(nodes);
  await using jetStream = await startJetStream(nodes);
  for (let round = 0; round <= ROUNDS; round++) {
    for (const system of [odradek, bullMq, jetStream]) {
      await untilQuiet(QUIET_MS_MAX);
      results.add(system.name, await measure(system, round === 0), round);
    }
  }
}

async function finishBacklog(
  { name, cluster, clientPid, run }: QueueSystem,
  { sized }: Trial,
): Promise<Figures> {
  const jobs = sized(BACKLOG[name] ?? 0);
  const [addMs = 0] = await run('add', jobs);
  const pids = [...cluster.pids, clientPid];
  const entriesBefore = (await cluster.metadataEntries?.()) ?? 0;
  const cpuBefore = cpuSeconds({ pids });
  const [finishMs = 0] = await run('finish', jobs);
  const figures: Figures = {
    added: (jobs * 1000) / addMs,
    finished: (jobs * 1000) / finishMs,
    finishedPerCpu: jobs / (cpuSeconds({ pids }) - cpuBefore),
  };
  if (cluster.metadataEntries)
    figures.finishedEntries = (((await cluster.metadataEntries()) - entriesBefore) * 1000) / finishMs;
  return figures;
}

function residentMegabytes(pid: number): number {
  const kibibytes = /^VmRSS:\s+(\d+)/m.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1];
  return (Number(kibibytes) * 1024) / 1e6;
}
