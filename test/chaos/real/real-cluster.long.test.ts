import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { LOG_MESSAGE } from '../../../chaos/log-messages.ts';
import { RealCluster } from '../../../chaos/real/nemesis/real-cluster.ts';
import type { Odradek, Producer } from '../../../src/client/node.ts';

const TOPIC = 'tried';
const dir = mkdtempSync(join(tmpdir(), 'odradek-real-cluster-'));
let cluster: RealCluster;
let client: Odradek;
let producer: Producer<string, string>;

beforeAll(async () => {
  cluster = await RealCluster.start({ dir });
  client = await cluster.client('client');
  await client.admin().createTopic({ name: TOPIC, partitions: 1, replicationFactor: 3 });
  producer = client.producer<string, string>({ lingerMs: 0, deliveryTimeoutMs: 20_000 });
  await producer.send({ topic: TOPIC, value: 'first' });
});

afterAll(async () => {
  await client?.close();
  await cluster?.end();
  rmSync(dir, { recursive: true, force: true });
});

const partition = async () => (await client.admin().describeTopics([TOPIC]))[0]?.partitions[0];

/** Produces until the leader changes, and returns the new leader. */
async function untilLedElsewhere(old: number | undefined): Promise<number | undefined> {
  for (;;) {
    await producer.send({ topic: TOPIC, value: 'more' });
    const leader = (await partition())?.leader;
    if (leader !== old) return leader;
  }
}

async function untilHealthy(): Promise<void> {
  await cluster.heal();
  while ((await partition())?.isr.length !== 3) await producer.send({ topic: TOPIC, value: 'more' });
}

test('a killed leader is replaced without waiting for its session to expire', async () => {
  // The session outlasts the test, so only refused connections can reveal that the leader is dead.
  const settings = ['limits.brokerSessionTimeoutMs=600000'];
  const patient = await RealCluster.start({ dir: join(dir, 'long-session'), settings });
  onTestFinished(() => patient.end());
  await using writer = await patient.client('writer');
  const admin = writer.admin();
  await admin.createTopic({ name: TOPIC, partitions: 3, replicationFactor: 3 });
  const partitions = async () => (await admin.describeTopics([TOPIC]))[0]?.partitions ?? [];
  // Spare the controller, whose death a Raft election would reveal anyway.
  const { controllerId } = await admin.describeCluster();
  const target = (await partitions()).find(({ leader }) => leader !== controllerId);
  if (target?.leader === undefined) throw new Error('the controller leads every partition');
  const sender = writer.producer({ lingerMs: 0, deliveryTimeoutMs: 20_000 });
  const send = () => sender.send({ topic: TOPIC, partition: target.partition, value: 'record' });

  await send();
  await patient.node(target.leader).kill();
  await expect(send()).resolves.toMatchObject({ offset: 1 });
});

test('an isolated leader is replaced, and rejoins the ISR', async () => {
  const leader = (await partition())?.leader;
  cluster.links.isolate(`node-${leader}`);
  expect(await untilLedElsewhere(leader)).not.toBe(leader);
  await untilHealthy();
});

test('half-open connections are detected', async () => {
  const links = [...cluster.links.to('node-1'), ...cluster.links.from('node-1')];
  for (const link of links) link.halfOpen();
  const count = () => links.reduce((sum, { halfOpenConnections }) => sum + halfOpenConnections, 0);
  expect(count()).toBeGreaterThan(0);
  while (count() > 0) await producer.send({ topic: TOPIC, value: 'more' });
  await untilHealthy();
});

test('a node exits when fsync fails, and rejoins the ISR after a restart', async () => {
  const leader = (await partition())?.leader ?? 0;
  cluster.node(leader).setDisk([{ operation: 'sync', path: '.', chance: 1, error: 'EIO' }]);
  while (cluster.node(leader).isRunning) await producer.send({ topic: TOPIC, value: 'more' });
  expect(readFileSync(cluster.node(leader).logFile, 'utf8')).toContain(LOG_MESSAGE.diskErrorExit);
  await untilHealthy();
});

test('a paused leader is replaced, and rejoins the ISR', async () => {
  const leader = (await partition())?.leader ?? 0;
  cluster.node(leader).pause();
  await untilLedElsewhere(leader);
  await untilHealthy();
});
