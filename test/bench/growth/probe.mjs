/**
 * Preloaded into every process of a trial. It appends a `Sample` of `trial.ts` to a shared file ten times per second,
 * so that processes which start or exit during a step count too.
 */
import { openSync, readSync, writeSync } from 'node:fs';
import { isMainThread } from 'node:worker_threads';

const TICK_MS = 10;
const SAMPLE_MS = 100;

if (isMainThread) {
  const samples = openSync(process.env.GROWTH_SAMPLES, 'a');
  const [thread, io] = ['/proc/thread-self/schedstat', '/proc/self/io'].map((path) => openSync(path, 'r'));
  const buffer = Buffer.alloc(24);
  let [cpuMs, readBytes, stallMs, threadMs] = [0, 0, 0, undefined];
  const firstNumber = (file) => {
    const length = readSync(file, buffer, 0, buffer.length, 0);
    readBytes += length;
    return Number(/\d+/.exec(buffer.toString('latin1', 0, length))[0]);
  };
  // The main thread's CPU time between two ticks, unlike the delay of a timer, does not depend on the machine's load.
  const tick = () => {
    const nowMs = firstNumber(thread) / 1e6;
    stallMs = Math.max(stallMs, nowMs - (threadMs ?? nowMs));
    threadMs = nowMs;
  };
  const sample = () => {
    const { user, system } = process.cpuUsage();
    const [cpu, read] = [(user + system) / 1000, firstNumber(io)];
    const costs = { cpuMs: cpu - cpuMs, readBytes: read - readBytes, stallMs };
    writeSync(samples, `${JSON.stringify({ pid: process.pid, memoryBytes: process.memoryUsage.rss(), ...costs })}\n`);
    [cpuMs, readBytes, stallMs] = [cpu, read, 0];
  };
  setInterval(tick, TICK_MS).unref();
  setInterval(sample, SAMPLE_MS).unref();
  process.on('exit', sample);
}
