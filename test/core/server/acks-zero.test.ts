/** A producer with `acks=0` that closes cleanly loses no record. */
import { Kafka, logLevel, Partitioners } from 'kafkajs';
import { expect, onTestFinished, test } from 'vitest';
import { SimCluster } from '../../../chaos/cluster/sim-cluster.ts';
import { SimWorld } from '../../../chaos/sim/world.ts';
import { ClientMachine } from '../../../chaos/workloads/client-machine.ts';
import { string } from '../../../src/client/index.ts';
import { encodeRequest } from '../../../src/core/protocol/encoding/codec.ts';
import { Produce } from '../../../src/core/protocol/messages/produce.ts';
import { OLDEST_PROTOCOL_VERSION } from '../../../src/core/protocol/protocol-version.ts';
import { WsDialer } from '../../../src/core/transport/websocket/ws-dialer.ts';
import { startCluster, type TestCluster } from '../../../src/testing/index.ts';
import { hasKcat, run } from '../../compat/support.ts';
import { batch, produceOf } from './support/kafka-listener.ts';
import { KafkaPeer } from './support/kafka-peer.ts';

const SIZES = [200, 2000];
const valuesOf = (count: number) => Array.from({ length: count }, (_, index) => `record ${index}`);

async function start(options: Parameters<typeof startCluster>[0] = {}) {
  const cluster = await startCluster(options);
  onTestFinished(() => cluster.stop());
  const topic = { name: 't', partitions: 1, replicationFactor: 1, configs: { 'retention.ms': '-1' } };
  await cluster.client().admin().createTopic(topic);
  return cluster;
}

async function expectStored(cluster: TestCluster, values: readonly string[]) {
  const consumer = cluster.client().consumer({ value: string });
  await consumer.assign([{ topic: 't', partition: 0 }]);
  await consumer.seekToBeginning();
  const stored: unknown[] = [];
  const read = async () => stored.push(...(await consumer.poll(100)).map(({ value }) => value));
  await expect.poll(read, { timeout: 15_000, interval: 1 }).toBe(values.length);
  expect(stored).toEqual(values);
}

function sendRaw(cluster: TestCluster, values: readonly string[]): Promise<void> {
  const peer = new KafkaPeer(cluster.node(1).kafkaAddress);
  for (const value of values) peer.send(Produce, 9, produceOf('t', [batch([value])], 0));
  peer.end();
  return peer.closed;
}

test('a client sends more requests than the receive buffer holds', async () => {
  const cluster = await start();
  await sendRaw(cluster, valuesOf(2000));
  await expectStored(cluster, valuesOf(2000));
});

// kcat sometimes exits with an unread Metadata response. Its kernel then resets the connection and discards what it has
// not sent, so the requests must fit in the node's receive buffer, which holds about 1,000 of them.
test.skipIf(!hasKcat)('kcat sends 200 requests (needs kcat)', async () => {
  const count = 200;
  const cluster = await start();
  const settings = ['acks=0', 'linger.ms=0', 'batch.num.messages=1'].flatMap((each) => ['-X', each]);
  const args = ['-b', cluster.node(1).kafkaAddress, '-P', '-t', 't', '-p', '0', ...settings];
  expect(await run('kcat', args, `${valuesOf(count).join('\n')}\n`)).toMatchObject({ status: 0 });
  await expectStored(cluster, valuesOf(count));
});

test.each(SIZES)('kafkajs sends %i requests', async (count) => {
  const cluster = await start();
  const kafka = new Kafka({ brokers: [cluster.node(1).kafkaAddress], logLevel: logLevel.NOTHING });
  const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner });
  await producer.connect();
  for (const value of valuesOf(count)) await producer.send({ topic: 't', acks: 0, messages: [{ value }] });
  await producer.disconnect();
  await expectStored(cluster, valuesOf(count));
});

test.each(SIZES)('an Odradek producer sends %i requests', async (count) => {
  const cluster = await start();
  const client = cluster.client();
  const producer = client.producer({ acks: 0, lingerMs: 0, value: string });
  for (const value of valuesOf(count)) await producer.send({ topic: 't', value });
  await client.close();
  await expectStored(cluster, valuesOf(count));
});

test('a process may exit once its producer has closed, however slowly the node reads', async () => {
  const world = new SimWorld({ seed: 1 });
  const nodes = new SimCluster(world, 1);
  nodes.startAll();
  await world.runUntil(() => nodes.isReady, 10_000);
  const admin = new ClientMachine(world, 'admin', nodes.bootstrap).client().admin();
  await world.settle(admin.createTopic({ name: 't', partitions: 1, replicationFactor: 1 }));
  await world.settle(admin.alterQuotas({ clientId: 'app' }, { producer_byte_rate: 2000 }));
  const machine = new ClientMachine(world, 'app', nodes.bootstrap);
  const producer = machine.client().producer({ acks: 0, lingerMs: 0, value: string });
  for (const value of valuesOf(200)) await world.settle(producer.send({ topic: 't', value }));
  await world.settle(producer.close());
  machine.machine.processCrash();
  await world.run(world.nowMs + 30_000);
  const ends = await world.settle(admin.listOffsets([{ topic: 't', partition: 0 }], 'latest'));
  expect(ends).toMatchObject([{ offset: 200 }]);
});

test('a connection that another node proxies loses nothing', async () => {
  const cluster = await start({ nodes: 3 });
  const { id = '', partitions = [] } = cluster.node(1).image?.topicByName('t') ?? {};
  const leaderId = partitions[0]?.leader ?? -1;
  const url = `${cluster.node((leaderId % 3) + 1).url}/?node=${leaderId}`;
  const connection = new WsDialer().connect(
    url,
    { messageBytesMax: 2 ** 20, connectTimeoutMs: 30_000 },
    {
      onOpen: () => {
        for (const value of valuesOf(200)) {
          const topicData = [{ topicId: id, partitionData: [{ index: 0, records: [batch([value])] }] }];
          const request = { ...produceOf('t', [], 0), topicData };
          connection.send(
            encodeRequest(Produce, Produce.maxVersion, 1, 'c', request, OLDEST_PROTOCOL_VERSION),
          );
        }
        connection.close();
      },
      onMessage: () => {},
      onClose: () => {},
    },
  );
  await expectStored(cluster, valuesOf(200));
});

test('a quota delays the requests of a closed connection, and keeps their order', async () => {
  const cluster = await start();
  await cluster.client().admin().alterQuotas({ clientId: 'peer' }, { producer_byte_rate: 20_000 });
  await sendRaw(cluster, valuesOf(600));
  await expectStored(cluster, valuesOf(600));
});

test('a graceful shutdown finishes the requests first', async () => {
  const cluster = await start();
  await cluster.client().admin().alterQuotas({ clientId: 'peer' }, { producer_byte_rate: 20_000 });
  await sendRaw(cluster, valuesOf(350));
  await cluster.node(1).stop();
  await cluster.node(1).start();
  await expectStored(cluster, valuesOf(350));
});
