/** Starts clusters of any build, and reads from /proc what their processes cost. */
import { execFile } from 'node:child_process';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { promisify } from 'node:util';
import type { LocalCluster } from '../../src/cli/cluster/local-cluster.ts';
import { temporaryCluster } from './temporary-cluster.ts';

export const COST_TITLES: readonly string[] = ['CPU, ms', 'Wake-ups', 'Read and write calls'];

/** Starts a temporary cluster with the `bin/cluster` of a built checkout. */
export async function clusterOf(
  checkout: string,
  nodes: number,
): Promise<{ cluster: LocalCluster; dir: string; pids: number[] }> {
  const { cluster, dir } = await temporaryCluster([], nodes);
  // The nodes are stopped by an exit handler, which a signal would skip.
  for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => process.exit(130));
  await promisify(execFile)(process.execPath, [
    ...process.execArgv,
    resolve(checkout, 'bin/cluster'),
    'up',
    '--dir',
    dir,
  ]);
  return { cluster, dir, pids: cluster.nodes.flatMap(({ pid }) => pid ?? []) };
}

/** Returns what all threads of the processes cost while `work` runs, in the order of `COST_TITLES`. */
export async function costsOf(pids: readonly number[], work: () => Promise<unknown>): Promise<number[]> {
  const before = totals(pids);
  await work();
  return totals(pids).map((total, index) => total - (before[index] ?? 0));
}

function totals(pids: readonly number[]): number[] {
  const threads = pids.flatMap((pid) =>
    readdirSync(`/proc/${pid}/task`).map((id) => `/proc/${pid}/task/${id}`),
  );
  const sum = (file: string, pattern: RegExp) =>
    threads
      .flatMap((thread) => [...readFileSync(`${thread}/${file}`, 'utf8').matchAll(pattern)])
      .reduce((total, [, count]) => total + Number(count), 0);
  return [
    sum('schedstat', /^(\d+)/g) / 1e6,
    sum('status', /^voluntary_ctxt_switches:\s+(\d+)/gm),
    sum('io', /^sysc[rw]: (\d+)/gm),
  ];
}

/** Starts counting the requests that the nodes serve. The returned function lists them by API, divided by `per`. */
export async function countRequests(cluster: LocalCluster): Promise<(per: number) => Promise<string>> {
  const counts = new Map<string, number>();
  const add = async (sign: number) => {
    const scrapes = cluster.nodes.map(async ({ url }) =>
      (await fetch(`${url.replace('ws', 'http')}/metrics`)).text(),
    );
    const text = (await Promise.all(scrapes)).join('\n');
    for (const [, api = '', count] of text.matchAll(/^odradek_requests_total\{api="(\w+)".* (\d+)$/gm))
      counts.set(api, (counts.get(api) ?? 0) + sign * Number(count));
  };
  await add(-1);
  return async (per) => {
    await add(1);
    const frequent = [...counts].filter(([, count]) => count / per >= 0.01);
    return frequent.map(([api, count]) => `${api} ${(count / per).toFixed(2)}`).join(', ');
  };
}

/** Returns the CPU time of those processes that still run. Linux counts it in hundredths of a second. */
export function cpuSeconds(pids: readonly number[]): number {
  let ticks = 0;
  for (const file of pids.map((pid) => `/proc/${pid}/stat`).filter(existsSync)) {
    const [user, system] = readFileSync(file, 'utf8')
      .replace(/^.*\) /, '')
      .split(' ')
      .slice(11);
    ticks += Number(user) + Number(system);
  }
  return ticks / 100;
}

/** Returns the resident memory of a process: the current size (`VmRSS`) or the peak (`VmHWM`). */
export function memoryBytes(pid: number, field: 'VmRSS' | 'VmHWM'): number {
  const status = readFileSync(`/proc/${pid}/status`, 'utf8');
  return Number(new RegExp(`^${field}:\\s+(\\d+)`, 'm').exec(status)?.[1]) * 1024;
}
