/** Sends small but expensive requests to a process with a heap of 1 GiB. */
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, expect, test } from 'vitest';
import { freeBasePort } from '../../src/cli/cluster/free-ports.ts';
import { NodeProcess } from '../../src/cli/cluster/node-process.ts';
import { KAFKA_PORT_OFFSET } from '../../src/cli/cluster/ports.ts';
import { Odradek } from '../../src/client/node.ts';
import { nodeClock } from '../../src/core/platform/time/clock.ts';
import { nodeTimers } from '../../src/core/platform/time/timers.ts';
import { ZERO_UUID } from '../../src/core/protocol/bytes/uuid.ts';
import { ConsumerGroupHeartbeat } from '../../src/core/protocol/messages/consumer-group-heartbeat.ts';
import { DescribeConfigs } from '../../src/core/protocol/messages/describe-configs.ts';
import { ListOffsets } from '../../src/core/protocol/messages/list-offsets.ts';
import { ListTransactions } from '../../src/core/protocol/messages/list-transactions.ts';
import { Metadata } from '../../src/core/protocol/messages/metadata.ts';
import { OffsetFetch } from '../../src/core/protocol/messages/offset-fetch.ts';
import { RpcClient } from '../../src/core/transport/rpc/rpc-client.ts';
import { WsDialer } from '../../src/core/transport/websocket/ws-dialer.ts';
import { errorName } from '../core/server/support/kafka-listener.ts';
import { KafkaPeer } from '../core/server/support/kafka-peer.ts';

const dir = mkdtempSync(join(tmpdir(), 'odradek-request-cost-'));
const TOPICS = Array.from({ length: 30 }, (_, index) => `topic-${index}`);
let node: NodeProcess;
let kafkaPort: number;
let own: RpcClient;
const peers: KafkaPeer[] = [];

function peer(): KafkaPeer {
  const opened = new KafkaPeer(`127.0.0.1:${kafkaPort}`);
  peers.push(opened);
  return opened;
}

beforeAll(async () => {
  const port = (await freeBasePort(1)) + 1;
  kafkaPort = port + KAFKA_PORT_OFFSET;
  const place = { port, kafkaPort, env: { NODE_OPTIONS: '--max-old-space-size=1024' } };
  const settings = [
    `voters=1@127.0.0.1:${port}`,
    'topicDefaults.replicationFactor=1',
    'limits.responseBytesMax=64KiB',
  ];
  node = new NodeProcess(1, dir, place, settings);
  await node.spawn();
  await node.untilReady(Date.now() + 50_000);
  const client = new Odradek({ bootstrap: [node.url] });
  await client.admin().createTopic({ name: 't', partitions: 100 });
  for (const name of TOPICS) await client.admin().createTopic({ name });
  await client.close();
  own = new RpcClient({
    dialer: new WsDialer(),
    clock: nodeClock,
    timers: nodeTimers,
    url: node.url,
    clientId: 'test',
  });
});

afterEach(() => {
  for (const each of peers.splice(0)) each.close();
});

afterAll(async () => {
  own?.close();
  await node?.end('kill');
  rmSync(dir, { recursive: true, force: true });
});

const metric = async (line: string) =>
  (await (await fetch(`${node.url.replace('ws', 'http')}/metrics`)).text()).includes(line);

test('a topic that is named 100,000 times is described once', async () => {
  const request = {
    topics: new Array(100_000).fill({ topicId: ZERO_UUID, name: 't' }),
    allowAutoTopicCreation: false,
  };
  for (const { topics } of [await peer().call(Metadata, 1, request), await own.call(Metadata, request)])
    expect(topics.map(({ name, partitions }) => [name, partitions.length])).toEqual([['t', 100]]);
});

test('a topic repeated by id with different names is described once', async () => {
  const [known] = (
    await own.call(Metadata, { topics: [{ topicId: ZERO_UUID, name: 't' }], allowAutoTopicCreation: false })
  ).topics;
  const topics = Array.from({ length: 10_000 }, (_, index) => ({
    topicId: known?.topicId ?? '',
    name: `${index}`,
  }));
  await expect(own.call(Metadata, { topics, allowAutoTopicCreation: false })).rejects.toThrow(
    'repeats an item',
  );
});

test('a partition repeated with different values is rejected', async () => {
  const partitions = [-1, -2].map((timestamp) => ({ partitionIndex: 0, currentLeaderEpoch: -1, timestamp }));
  const request = { replicaId: -1, isolationLevel: 0, topics: [{ name: 't', partitions }] };
  const { topics } = await peer().call(ListOffsets, 5, request);
  expect(topics[0]?.partitions.map(({ errorCode }) => errorName(errorCode))).toContain('INVALID_REQUEST');
});

test('patterns that expand to millions of instructions are rejected', async () => {
  const list = {
    stateFilters: [],
    producerIdFilters: [],
    durationFilter: -1,
    transactionalIdPattern: 'a{1000}'.repeat(1390),
  };
  expect(errorName((await peer().call(ListTransactions, 2, list)).errorCode)).toBe(
    'INVALID_REGULAR_EXPRESSION',
  );
  for (let index = 0; index < 21; index++) {
    const response = await peer().call(ConsumerGroupHeartbeat, 1, {
      groupId: `group-${index}`,
      memberId: 'member',
      memberEpoch: 0,
      instanceId: null,
      rackId: null,
      rebalanceTimeoutMs: 60_000,
      subscribedTopicNames: null,
      subscribedTopicRegex: `${index}${'a{1000}'.repeat(580)}`,
      serverAssignor: null,
      topicPartitions: [],
    });
    expect(errorName(response.errorCode)).toBe('INVALID_REGULAR_EXPRESSION');
    expect(response.errorMessage).toContain('limits.regexSizeMax');
  }
});

test('lists that are each within their limit count together', async () => {
  const topic = {
    name: 't',
    topicId: ZERO_UUID,
    partitionIndexes: Array.from({ length: 1000 }, (_, index) => index),
  };
  const request = {
    groups: [{ groupId: 'g', memberId: null, memberEpoch: -1, topics: new Array(201).fill(topic) }],
    requireStable: false,
  };
  await expect(own.call(OffsetFetch, request)).rejects.toThrow('200000 entries (limits.requestEntriesMax)');
  await expect(peer().call(OffsetFetch, 8, request)).rejects.toThrow('closed by the broker');
  expect(readFileSync(node.logFile, 'utf8')).toContain('limits.requestEntriesMax');
  expect(await metric('odradek_request_limit_rejections_total{limit="requestEntriesMax"} 2')).toBe(true);
});

test('long strings count against the entry limit', async () => {
  const topics = new Array(700).fill({ topicId: ZERO_UUID, name: 'x'.repeat(32_000) });
  await expect(own.call(Metadata, { topics, allowAutoTopicCreation: false })).rejects.toThrow(
    'limits.requestEntriesMax',
  );
});

test('an overlong topic name counts once per partition, because errors could repeat it', async () => {
  const partitions = Array.from({ length: 10_000 }, (_, partitionIndex) => ({
    partitionIndex,
    currentLeaderEpoch: -1,
    timestamp: -1,
  }));
  const request = { replicaId: -1, isolationLevel: 0, topics: [{ name: 'x'.repeat(32_000), partitions }] };
  await expect(own.call(ListOffsets, request)).rejects.toThrow('limits.requestEntriesMax');
});

test('a response beyond the limit is replaced by an error that names it', async () => {
  const resources = TOPICS.map((resourceName) => ({
    resourceType: 2,
    resourceName,
    configurationKeys: null,
  }));
  const request = { resources, includeSynonyms: true, includeDocumentation: true };
  await expect(own.call(DescribeConfigs, request)).rejects.toThrow('limits.responseBytesMax');
  const { results } = await peer().call(DescribeConfigs, 4, request);
  expect(results[0]?.errorMessage).toContain('limits.responseBytesMax');
});
