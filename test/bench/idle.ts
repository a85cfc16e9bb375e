/**
 * `make bench ONLY=idle [NODES=30] [PARTITIONS=600] [BEFORE=path]`: measures what a cluster costs while no
 * client uses it. `BEFORE` is another built checkout to compare with.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { markdownTable } from '../../docs/generate/markdown.ts';
import { Odradek } from '../../src/client/node.ts';
import { figureText } from './compare/table.ts';
import { COST_TITLES, clusterOf, costsOf, countRequests } from './node-costs.ts';
import { buildsBefore, numberSetting } from './settings.ts';

/** Lets the nodes finish compiling and write their checkpoints. */
const SETTLE_SECONDS = 15;
const SECONDS = 30;

const nodes = numberSetting('NODES', 30);
const partitions = numberSetting('PARTITIONS', 600);
const rows: string[][] = [];
for (const checkout of ['.', ...buildsBefore()]) {
  const { cluster, pids } = await clusterOf(checkout, nodes);
  const client = new Odradek({ bootstrap: cluster.bootstrap });
  await client.admin().createTopic({ name: 'idle', partitions });
  const records = Array.from({ length: partitions }, (_, partition) => ({
    topic: 'idle',
    partition,
    value: 'x',
  }));
  await client.producer().sendMany(records);
  await client.close();
  await sleep(SETTLE_SECONDS * 1000);
  const costs = await costsOf(pids, () => sleep(SECONDS * 1000));
  // Count the requests afterwards, because the first scrape starts a node's event loop monitor.
  const requests = await countRequests(cluster);
  await sleep(SECONDS * 1000);
  rows.push([checkout, ...costs.map((cost) => figureText(cost / SECONDS)), await requests(SECONDS)]);
  await cluster.down();
}
console.log(`${nodes} idle nodes with ${partitions} partitions, per second:\n`);
console.log(markdownTable(['Build', ...COST_TITLES, 'Requests'], rows));
