/**
 * `make bench ONLY=reads [BEFORE=path] [SCALE=1]`: measures the CPU time for which a node serves records of 1 KiB from
 * the page cache to kcat: to one reader, and to four that read the same records at the same time. `BEFORE` is another
 * built checkout to compare with. The nodes take turns, and each figure is the median of the rounds.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { percentile } from '../../chaos/real/pauses.ts';
import { markdownTable } from '../../docs/generate/markdown.ts';
import { Odradek } from '../../src/client/node.ts';
import { figureText } from './compare/table.ts';
import { clusterOf, costsOf } from './node-costs.ts';
import { settings } from './settings.ts';

const options = settings(['before', 'scale']);

const VALUE = Buffer.alloc(1024, 'x');
/** The batches and the partitions per node are those of `make compare`. */
const RECORDS_PER_BATCH = 60;
const PARTITIONS = 2;
const RECORDS = PARTITIONS * RECORDS_PER_BATCH * Math.ceil(3000 * Number(options.scale || 1));
const WARM_UPS = 2;
const ROUNDS = 5;
const LONG_QUEUE = ['-X', 'queued.max.messages.kbytes=1048576', '-X', 'queued.min.messages=1000000'];
const topic = 'reads';

async function filledNode(checkout: string) {
  const { cluster, pids } = await clusterOf(checkout, 1);
  await using client = new Odradek({ bootstrap: cluster.bootstrap });
  await client.admin().createTopic({ name: topic, partitions: PARTITIONS, configs: { flush: 'os' } });
  const producer = client.producer({ compression: 'none' });
  for (let sent = 0; sent < RECORDS; sent += PARTITIONS * RECORDS_PER_BATCH)
    await Promise.all(
      Array.from({ length: PARTITIONS * RECORDS_PER_BATCH }, (_, index) =>
        producer.send({ topic, partition: index % PARTITIONS, value: VALUE }),
      ),
    );
  return { checkout, pids, bootstrap: cluster.kafkaBootstrap };
}

async function readAll(bootstrap: string): Promise<void> {
  const args = ['-b', bootstrap, '-C', '-q', '-t', topic, '-o', 'beginning', '-c', `${RECORDS}`];
  const kcat = spawn('kcat', [...args, ...LONG_QUEUE], { stdio: ['ignore', 'ignore', 'inherit'] });
  const [code] = await once(kcat, 'exit');
  if (code !== 0) throw new Error(`kcat exited with ${code}`);
}

const nodes = await Promise.all(['.', ...(options.before ? [options.before] : [])].map(filledNode));
const rows: string[][] = [];
for (const readers of [1, 4]) {
  const rounds = nodes.map((): number[][] => []);
  for (let round = readers === 1 ? -WARM_UPS : 0; round < ROUNDS; round++)
    for (const [index, { pids, bootstrap }] of nodes.entries()) {
      const costs = await costsOf(pids, () =>
        Promise.all(Array.from({ length: readers }, () => readAll(bootstrap))),
      );
      if (round >= 0)
        rounds[index]?.push(costs.map((cost) => cost / ((readers * RECORDS * VALUE.length) / 1e6)));
    }
  for (const [index, { checkout }] of nodes.entries()) {
    const median = (column: number) =>
      percentile(rounds[index]?.map((costs) => costs[column] ?? 0) ?? [], 0.5);
    rows.push([checkout, `${readers}`, ...[0, 1, 2].map((column) => figureText(median(column)))]);
  }
}
console.log(
  markdownTable(['Checkout', 'Readers', 'CPU, s/GB', 'Wake-ups/MB', 'Read and write calls/MB'], rows),
);
process.exit();
