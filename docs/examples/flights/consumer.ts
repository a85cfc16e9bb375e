/**
 * One of the three consumer processes that `run-demo.ts` starts. It takes its arguments as JSON, reports
 * progress over IPC and exits when its parent does.
 */

import { json, Odradek, string } from '../../../src/client/node.ts';
import { BATCH_SIZE, countDepartures } from './airports.ts';
import type { ConsumerArguments, ConsumerProgress } from './consumer-process.ts';
import type { Flight } from './flights.ts';
import { runRefunds } from './refunds.ts';

const REPORT_INTERVAL_MS = 50;

const { bootstrap, group, topic, name } = JSON.parse(process.argv[2] ?? '{}') as ConsumerArguments;
const stop = new AbortController();
process.on('disconnect', () => process.exit(0));
process.on('message', () => stop.abort());
// Ctrl-C signals the whole process group. Ignore it here, because the parent stops this process.
process.on('SIGINT', () => {});

const client = new Odradek({ edition: 2027, bootstrap, clientId: name });
const consumer = client.consumer({
  // If a consumer is killed during a coordinator failover, only the session timeout detects it.
  sessionTimeoutMs: 6_000,
  group,
  key: string,
  value: json<Flight>(),
  pollRecordsMax: BATCH_SIZE,
});
consumer.subscribe(topic);
stop.signal.addEventListener('abort', () => void consumer.close());

let tasks = 0;
const reporter = setInterval(() => {
  const progress: ConsumerProgress = {
    consumed: consumer.metrics().recordsConsumed,
    partitions: consumer.assignment().map(({ partition }) => partition),
    tasks,
  };
  process.send?.(progress);
}, REPORT_INTERVAL_MS);

try {
  const refunds = runRefunds(client, topic, stop.signal, (active) => {
    tasks = active;
  });
  await Promise.all([countDepartures(consumer), refunds]);
  clearInterval(reporter);
  await client.close();
} catch (error) {
  process.stderr.write(`${error instanceof Error ? error.message : error}\n`);
  process.exit(1);
}
process.disconnect?.();
