import { afterAll, beforeAll, expect, test } from 'vitest';
import { WebSocket } from 'ws';
import { Odradek } from '../../../src/client/node.ts';
import type { Logger } from '../../../src/core/platform/ports.ts';
import { CreateTopics } from '../../../src/core/protocol/messages/create-topics.ts';
import { DescribeCluster } from '../../../src/core/protocol/messages/describe-cluster.ts';
import { FindCoordinator } from '../../../src/core/protocol/messages/find-coordinator.ts';
import { Metadata } from '../../../src/core/protocol/messages/metadata.ts';
import { Produce } from '../../../src/core/protocol/messages/produce.ts';
import { nodeConfig } from '../../../src/core/server/config/config-check.ts';
import { Listeners } from '../../../src/core/server/listeners/listeners.ts';
import type { RpcServer } from '../../../src/core/transport/rpc/rpc-server.ts';
import { EMPTY_IMAGE } from '../../../src/node/metadata.ts';
import { ClusterNode } from '../../../src/testing/cluster-node.ts';
import { type HeldPort, holdFreePort } from '../../../src/testing/node-sockets.ts';
import { openStorage } from '../../../src/testing/node-storage.ts';
import { SkippedTime } from '../../../src/testing/test-clock.ts';
import { TcpProxy } from '../../browser/support/tcp-proxy.ts';
import { batch, metadataOf, produceOf } from './support/kafka-listener.ts';
import { KafkaPeer } from './support/kafka-peer.ts';

const HOST = '127.0.0.1';
const LISTENERS = ['ws', 'kafka', 'external', 'web'] as const;
const IDS = [1, 2, 3];

/** A node, the ports that it listens on, and the proxies through which the world outside reaches it. */
interface Member {
  readonly id: number;
  readonly held: Readonly<Record<(typeof LISTENERS)[number], HeldPort>>;
  readonly external: TcpProxy;
  readonly web: TcpProxy;
}

const silent: Logger = { debug() {}, info() {}, warn() {}, error() {}, child: () => silent };
const peers: KafkaPeer[] = [];
let members: Member[] = [];
let nodes: ClusterNode[] = [];

beforeAll(async () => {
  members = await Promise.all(IDS.map(createMember));
  const storage = await openStorage({});
  const voters = members.map(({ id, held }) => `${id}@${HOST}:${held.ws.port}`);
  nodes = members.map(({ id, held, external, web }) => {
    const config = nodeConfig({
      nodeId: id,
      dataDir: storage.of(id).dir,
      host: HOST,
      port: held.ws.port,
      voters,
      kafka: { port: held.kafka.port },
      listeners: {
        external: {
          encoding: 'kafka',
          port: held.external.port,
          advertisedHost: 'localhost',
          advertisedPort: external.port,
        },
        web: { encoding: 'websocket', port: held.web.port, advertisedPort: web.port },
      },
    });
    const ports = LISTENERS.map((name) => held[name]);
    return new ClusterNode({
      advance: new SkippedTime(),
      config,
      ports,
      storage: storage.of(id),
      logger: silent,
      startTimeoutMs: 10_000,
    });
  });
  await Promise.all(nodes.map((node) => node.start()));
});

afterAll(async () => {
  for (const peer of peers) peer.close();
  await Promise.all(nodes.map((node) => node.dispose()));
  await Promise.all(members.flatMap(({ external, web }) => [external.close(), web.close()]));
});

async function createMember(id: number): Promise<Member> {
  const [ws, kafka, external, web] = await Promise.all(LISTENERS.map(() => holdFreePort(HOST)));
  if (!ws || !kafka || !external || !web) throw new Error('a port is missing');
  return {
    id,
    held: { ws, kafka, external, web },
    external: await TcpProxy.to(external.port),
    web: await TcpProxy.to(web.port),
  };
}

function peerAt(host: string, port: number): KafkaPeer {
  const peer = new KafkaPeer(`${host}:${port}`);
  peers.push(peer);
  return peer;
}

test('external and internal Kafka clients reach every node at its advertised address', async () => {
  const outside = peerAt('localhost', members[0]?.external.port ?? 0);
  const inside = peerAt(HOST, members[0]?.held.kafka.port ?? 0);
  const topic = { name: 't', numPartitions: -1, replicationFactor: -1, configs: [] };
  const assignments = IDS.map((id, partitionIndex) => ({ partitionIndex, brokerIds: [id] }));
  const request = { topics: [{ ...topic, assignments }], timeoutMs: 5000, validateOnly: false };
  expect((await outside.call(CreateTopics, 5, request)).topics[0]).toMatchObject({ errorCode: 0 });

  const seenOutside = members.map(({ id, external }) => ({
    nodeId: id,
    host: 'localhost',
    port: external.port,
  }));
  const seenInside = members.map(({ id, held }) => ({ nodeId: id, host: HOST, port: held.kafka.port }));
  for (const [peer, seen] of [
    [outside, seenOutside],
    [inside, seenInside],
  ] as const) {
    expect((await peer.call(Metadata, 12, metadataOf('t'))).brokers).toMatchObject(seen);
    const described = await peer.call(DescribeCluster, 1, { includeFencedBrokers: false, endpointType: 1 });
    expect(described.brokers.map(({ brokerId: nodeId, host, port }) => ({ nodeId, host, port }))).toEqual(
      seen,
    );
    const { nodeId, host, port } = await peer.call(FindCoordinator, 3, {
      key: 'g',
      keyType: 0,
      coordinatorKeys: [],
    });
    expect(seen).toContainEqual({ nodeId, host, port });
  }

  // Partition N - 1 is on node N alone.
  const [first] = seenOutside;
  for (const { nodeId, host, port } of seenOutside) {
    const produced = await peerAt(host, port).call(Produce, 10, produceTo(nodeId - 1));
    expect(produced.responses[0]?.partitionResponses).toMatchObject([{ errorCode: 0 }]);
    // The leader hint uses the address of the same listener (KIP-951).
    const elsewhere = await peerAt(host, port).call(Produce, 10, produceTo(0));
    expect(elsewhere.nodeEndpoints).toMatchObject(nodeId === 1 ? [] : [first]);
  }
});

function produceTo(index: number) {
  const request = produceOf('t', [batch(['one'])]);
  const topicData = request.topicData.map((topic) => ({
    ...topic,
    partitionData: topic.partitionData.map((each) => ({ ...each, index })),
  }));
  return { ...request, topicData };
}

test('an external Odradek client reaches every node through a WebSocket listener', async () => {
  const client = new Odradek({ bootstrap: `ws://${HOST}:${members[2]?.web.port}` });
  const { brokers } = await client.admin().describeCluster();
  expect(brokers.map(({ port }) => port)).toEqual(members.map(({ web }) => web.port));
  for (const partition of [0, 1, 2]) await client.producer().send({ topic: 't', partition, value: 'two' });
  await client.close();
});

test('a page served by any node may connect to all nodes, and a foreign page to none', async () => {
  const connect = (origin: string) =>
    new Promise<number>((resolve, reject) => {
      const ws = new WebSocket(`ws://${HOST}:${members[0]?.held.ws.port}`, { origin });
      ws.on('open', () => resolve(101)).on('error', reject);
      ws.on('unexpected-response', (_, { statusCode = 0 }) => resolve(statusCode));
      ws.on('open', () => ws.close());
    });
  const port = members[1]?.held.ws.port ?? 0;
  expect(await connect(`http://${HOST}:${port}`)).toBe(101);
  expect(await connect(`http://localhost:${port}`)).toBe(101);
  expect(await connect(`http://${HOST}:1`)).toBe(403);
  expect(await connect(`http://example.org:${port}`)).toBe(403);
});

test("a warning is logged when a broker registers without one of this node's listeners", () => {
  const lines: object[] = [];
  const logger: Logger = { ...silent, warn: (fields) => void lines.push(fields) };
  const listeners = { external: { encoding: 'kafka', port: 9094 } } as const;
  const config = nodeConfig({ nodeId: 1, dataDir: 'd', voters: ['1@h:1'], listeners });
  const own = new Listeners({} as RpcServer, config, { logger });
  const at = (name: string) => ({ name, host: 'h', port: 1 });
  const registered = (brokerId: number, names: string[]) =>
    ({
      type: 'RegisterBroker',
      brokerId,
      brokerEpoch: brokerId,
      incarnationId: 'i',
      directoryId: 'd',
      rack: null,
      cleanShutdown: true,
      listeners: names.map(at),
    }) as const;
  const before = EMPTY_IMAGE.apply([registered(1, ['ws', 'external'])], 1);
  own.compare(EMPTY_IMAGE, before);
  expect(lines).toEqual([]);
  const after = before.apply([registered(2, ['ws', 'kafka'])], 2);
  own.compare(before, after);
  own.compare(after, after);
  expect(lines).toEqual([{ brokerId: 2, listeners: ['external'] }]);
});
