/**
 * `make bench ONLY=queues [PARTS=application,idle,throughput,latency,share,delayed] [NODES=1,3] [SCALE=1]`: compares queues
 * with BullMQ, NATS JetStream and Apache Kafka's share groups, using jobs of 100 bytes. Requires Java, Maven,
 * Go and micromamba; the first two parts require only micromamba. `SCALE` multiplies the numbers of jobs.
 *
 * Odradek and Valkey sync every write to disk. JetStream and Kafka use their defaults, which do not. With
 * three nodes, Valkey replicates asynchronously, and the other systems wait for their replicas.
 */
import { application, idle } from './queues/application-trials.ts';
import { delayed, latency, type Trial, throughput } from './queues/job-trials.ts';
import { Results } from './queues/results.ts';
import { share } from './queues/share-trial.ts';
import { settings } from './settings.ts';

const PARTS: Readonly<Record<string, (trial: Trial) => Promise<void>>> = {
  application,
  idle,
  throughput,
  latency,
  share,
  delayed,
};

const values = settings(['parts', 'nodes', 'scale']);
const parts = values.parts ? values.parts.split(',') : Object.keys(PARTS);
const sizes = (values.nodes || '1,3').split(',').map(Number);
const scale = Number(values.scale || 1);
if (
  !(parts.every((part) => part in PARTS) && sizes.every((nodes) => nodes === 1 || nodes === 3) && scale > 0)
) {
  console.error(
    `PARTS is a list of ${Object.keys(PARTS).join(', ')}. NODES is 1, 3 or 1,3. SCALE is above 0.`,
  );
  process.exit(2);
}
// The servers are stopped by exit handlers, which a signal would skip.
for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => process.exit(130));

for (const nodes of sizes) {
  const results = new Results();
  for (const part of parts) await PARTS[part]?.({ nodes, results, sized: (jobs) => Math.ceil(jobs * scale) });
  const table = results.table(nodes === 1 ? 'One node' : 'Three nodes');
  console.log(`\n${table}\n\n${results.verdicts().join('\n')}\n`);
}
