/** Counts what another Node.js process allocates, schedules and asks of the kernel. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { text } from 'node:stream/consumers';
import { pathToFileURL } from 'node:url';

type Work = () => Promise<unknown>;

/** Makes the Node.js processes that start from now on countable. */
export function preloadCounters(): void {
  const dir = mkdtempSync(join(tmpdir(), 'odradek-counters-'));
  process.on('exit', () => rmSync(dir, { recursive: true, force: true }));
  const preload = `--import=${pathToFileURL(resolve('test/bench/floor/counters.mjs'))}`;
  process.env.COUNTERS_DIR = dir;
  process.env.NODE_OPTIONS = `${process.env.NODE_OPTIONS ?? ''} ${preload}`;
}

/** Returns the counts of one counter of `counters.mjs` while `work` runs. */
export async function countInside(pid: number, counter: 'heap' | 'tasks', work: Work): Promise<number[]> {
  const socket = connect(`${process.env.COUNTERS_DIR}/${pid}`);
  socket.write(counter);
  await once(socket, 'readable');
  await work();
  return JSON.parse(await text(socket.end()));
}

/** Returns the system calls of all threads while `work` runs, by name. */
export async function countSystemCalls(pid: number, work: Work): Promise<Map<string, number>> {
  const strace = spawn('strace', ['--summary-only', '--summary-columns=calls,name', '-f', '-p', `${pid}`]);
  await once(strace, 'spawn');
  // The first output says that strace has attached.
  await once(strace.stderr, 'readable');
  await work();
  strace.kill('SIGINT');
  const rows = [...(await text(strace.stderr)).matchAll(/^ *(\d+) (?!total)(\w+)$/gm)];
  return new Map(rows.map(([, calls, name = '']) => [name, Number(calls)]));
}
