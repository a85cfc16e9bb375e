/**
 * Writes topics.json with an earlier release: `node record.mjs CHECKOUT`, on a Node.js that runs TypeScript. The
 * application stops with open windows and unprocessed records in its repartition topics.
 */
import { writeFileSync } from 'node:fs';
import { define, TOPICS } from './topology.ts';

const from = (path) => import(`${process.argv[2]}/${path}.ts`);
const { SimWorld } = await from('chaos/sim/world');
const { SimCluster } = await from('chaos/cluster/sim-cluster');
const { OdradekClient, string } = await from('src/client/index');
const library = await from('src/streams/index');

const world = new SimWorld({ seed: 1 });
const cluster = new SimCluster(world, 1, { topicDefaults: { replicationFactor: 1, minInsyncReplicas: 1 } });
cluster.startAll();
await world.runUntil(() => cluster.isReady, 60_000);
const { network, clock, timers, random } = world.node('program').platform;
const client = new OdradekClient({ bootstrap: cluster.bootstrap }, { dialer: network, clock, timers, random });
const run = (promise) => world.settle(promise, 60_000);
const admin = client.admin();
const producer = client.producer();
const send = (topic, key, value, timestamp) => run(producer.send({ topic, key, value: JSON.stringify(value), timestamp }));
await run(admin.createTopics(TOPICS.map((name) => ({ name, partitions: 2 }))));

const app = library.streams(client, { applicationId: 'app' });
define(app, library);
const running = app.run();
await send('customers', '1', 'Ada', 1);
await send('customers', '2', 'Bob', 1);
for (let i = 0; i < 6; i++) await send('orders', `o${i}`, { customer: 1 + (i % 2), cents: 10 + i }, 100 + i);
await world.run(world.nowMs + 5_000);
app.on('commit', ({ records }) => records > 0 && app.close());
await send('orders', 'o6', { customer: 1, cents: 100 }, 200);
await run(running);
await world.run(world.nowMs + 1_000);

const topics = {};
const offsetsOf = {};
for (const { name } of await run(admin.listTopics())) {
  const consumer = client.consumer({ from: 'earliest', key: string, value: string, isolationLevel: 'read_committed' });
  topics[name] = [];
  const read = async () => {
    await consumer.assign(name);
    for await (const { partition, offset, key, value, timestamp } of consumer.untilEnd()) {
      topics[name].push([partition, key, value, timestamp]);
      offsetsOf[`${name}/${partition}`] = [...(offsetsOf[`${name}/${partition}`] ?? []), offset];
    }
  };
  await run(read());
}
// The copy of a topic has no transaction markers, so its offsets are lower. Of a changelog offset, only 0 is special.
const offsets = (await run(admin.fetchOffsets('app'))).map(({ topic, partition, offset, metadata }) => ({
  topic,
  partition,
  offset: (offsetsOf[`${topic}/${partition}`] ?? []).filter((each) => each < offset).length,
  metadata: metadata.replace(/:[1-9]\d*(?= |$)/g, ':1'),
}));
writeFileSync(new URL('topics.json', import.meta.url), JSON.stringify({ topics, offsets }));
process.exit();
