/**
 * Works on the queue of flights. A late flight fails its first attempt, and a very late one is rejected. The
 * worker prints `handled N JSON` before it acknowledges a job, and `confirmed N` once that is confirmed.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { Odradek, UnrecoverableError } from 'odradek';

const [bootstrap, retriedDelay, rejectedDelay] = process.argv.slice(2);
const print = (line) => new Promise((resolve) => process.stdout.write(`${line}\n`, resolve));

const worker = new Odradek({ bootstrap }).queue('flights').work(
  async ({ value: flight, attempt }) => {
    await sleep(20);
    if (flight.delay >= Number(rejectedDelay)) throw new UnrecoverableError('far too late');
    if (flight.delay >= Number(retriedDelay) && attempt === 1) throw new Error('late');
    await print(`handled ${flight.n} ${JSON.stringify(flight)}`);
  },
  { concurrency: 50 },
);
worker.on('completed', ({ job }) => print(`confirmed ${job.value.n}`));
// These events are expected. Without a listener, the worker would log them.
for (const event of ['failed', 'lost']) worker.on(event, () => {});
process.stdin.on('end', () => process.exit()).resume();
