/**
 * `make bench ONLY=sends [RECORDS=1000] [BEFORE=path]`: measures awaited sends of single records with default
 * options, beside NATS JetStream. Both have three replicas and sync every write. `BEFORE` is another built
 * checkout to compare with. Requires Go.
 */
import { createRequire } from 'node:module';
import { resolve } from 'node:path';
import { percentile } from '../../chaos/real/pauses.ts';
import { markdownTable } from '../../docs/generate/markdown.ts';
import { NATS_VERSION, Nats, natsClientProject } from '../counterparts/nats.ts';
import { figureText } from './compare/table.ts';
import { COST_TITLES, clusterOf, costsOf, countRequests } from './node-costs.ts';
import { buildsBefore, numberSetting } from './settings.ts';

const NODES = 3;
const VALUE = 'x'.repeat(100);
/** After 8,000 requests, much of a node's code is still not optimized. */
const WARM_UPS = 20;
const ROUNDS = 5;

interface Sender {
  readonly name: string;
  readonly pids: readonly number[];
  readonly rounds: number[][];
  send(): Promise<unknown>;
  requests?(per: number): Promise<string>;
}

const records = numberSetting('RECORDS', 1_000);
const senders: Sender[] = [];
for (const checkout of ['.', ...buildsBefore()]) senders.push(await odradek(checkout));
const peer = await jetStream();
senders.push(peer);

for (let round = -WARM_UPS; round < ROUNDS; round++) {
  for (const { pids, send, rounds } of senders) {
    const times: number[] = [];
    const costs = await costsOf(pids, async () => {
      while (times.length < records) {
        const startMs = performance.now();
        await send();
        times.push(performance.now() - startMs);
      }
    });
    if (round >= 0)
      rounds.push([percentile(times, 0.99), percentile(times, 0.5), ...costs.map((cost) => cost / records)]);
  }
}

const titles = ['p99, ms', 'Median, ms', ...COST_TITLES];
const medians = ({ rounds }: Sender) =>
  titles.map((_, column) =>
    percentile(
      rounds.map((round) => round[column] ?? 0),
      0.5,
    ),
  );
const rows = senders.map((sender) => [sender.name, ...medians(sender).map(figureText)]);
const ratios = medians(senders[0] ?? peer).map((figure, column) =>
  figureText(figure / (medians(peer)[column] ?? 0)),
);
console.log(
  markdownTable(['Per send, all nodes', ...titles], [...rows, ['Odradek relative to NATS', ...ratios]]),
);
for (const { name, requests } of senders)
  if (requests) console.log(`${name}, requests per send: ${await requests(records * (WARM_UPS + ROUNDS))}`);
process.exit();

async function odradek(checkout: string): Promise<Sender> {
  const { cluster, pids } = await clusterOf(checkout, NODES);
  const { Odradek }: typeof import('../../src/client/node.ts') = await import(
    resolve(checkout, 'dist/client/node.js')
  );
  const client = new Odradek({ bootstrap: cluster.bootstrap });
  await client.admin().createTopic({ name: 'sends', partitions: 1 });
  const producer = client.producer();
  return {
    name: checkout === '.' ? 'Odradek' : checkout,
    pids,
    rounds: [],
    send: () => producer.send({ topic: 'sends', value: VALUE }),
    requests: await countRequests(cluster),
  };
}

async function jetStream(): Promise<Sender> {
  const load = createRequire(resolve(natsClientProject(), 'package.json'));
  const { connect } = load('@nats-io/transport-node');
  const { jetstream, jetstreamManager } = load('@nats-io/jetstream');
  const { urls, pids } = await Nats.start(NODES, 'always');
  const manager = await jetstreamManager(await connect({ servers: urls }));
  const { cluster } = await manager.streams.add({ name: 'sends', subjects: ['sends'], num_replicas: NODES });
  // Connect to the stream's leader, as the Odradek client does. Any other node would add a hop.
  const client = jetstream(await connect({ servers: urls[Number(cluster.leader.replace('node-', ''))] }));
  return {
    name: `NATS JetStream ${NATS_VERSION}`,
    pids,
    rounds: [],
    send: () => client.publish('sends', VALUE),
  };
}
