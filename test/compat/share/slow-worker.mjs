/**
 * Works on the queue `reports`, and prints each event with its job. A job runs until stdin is closed. With
 * `block`, the handler blocks the event loop while it waits.
 */
import { spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { writeSync } from 'node:fs';
import { Odradek } from 'odradek';

const [bootstrap, concurrency, mode] = process.argv.slice(2);
const print = (event, job) => writeSync(1, `${event} ${job.value}#${job.attempt}\n`);
const released = mode === 'block' ? undefined : once(process.stdin.resume(), 'end');

const worker = new Odradek({ bootstrap }).queue('reports').work(
  (job) => {
    print('started', job);
    return released ?? spawnSync('cat', { stdio: 'inherit' });
  },
  { concurrency: Number(concurrency) },
);
for (const event of ['completed', 'lost']) worker.on(event, ({ job }) => print(event, job));
