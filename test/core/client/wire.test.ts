import { expect, test } from 'vitest';
// The admin client loads this on demand, which virtual time does not wait for.
import '../../../src/client/admin/operations.ts';
import { json, OdradekClient, string } from '../../../src/client/index.ts';
import { ERROR_CODE } from '../../../src/core/protocol/errors/errors.ts';
import { ConsumerGroupHeartbeat } from '../../../src/core/protocol/messages/consumer-group-heartbeat.ts';
import { CreateTopics, type CreateTopicsRequest } from '../../../src/core/protocol/messages/create-topics.ts';
import { ElectLeaders, type ElectLeadersRequest } from '../../../src/core/protocol/messages/elect-leaders.ts';
import { Fetch } from '../../../src/core/protocol/messages/fetch.ts';
import { FindCoordinator } from '../../../src/core/protocol/messages/find-coordinator.ts';
import { InitProducerId } from '../../../src/core/protocol/messages/init-producer-id.ts';
import { ListOffsets } from '../../../src/core/protocol/messages/list-offsets.ts';
import { Metadata } from '../../../src/core/protocol/messages/metadata.ts';
import { OffsetCommit } from '../../../src/core/protocol/messages/offset-commit.ts';
import { OffsetFetch } from '../../../src/core/protocol/messages/offset-fetch.ts';
import { Produce } from '../../../src/core/protocol/messages/produce.ts';
import { type Route, route } from '../../../src/core/transport/rpc/rpc-route.ts';
import { RpcServer } from '../../../src/core/transport/rpc/rpc-server.ts';
import { declaredApis } from '../protocol/support/declared-apis.ts';
import { FakeCluster } from './support/fake-cluster.ts';

const served = [
  Metadata,
  InitProducerId,
  Produce,
  Fetch,
  ListOffsets,
  FindCoordinator,
  ConsumerGroupHeartbeat,
  OffsetCommit,
  OffsetFetch,
].map(({ key }) => key);

/** Serves the fake cluster over the real wire protocol, with one RpcServer per node on the simulated network. */
async function serve(
  fake: FakeCluster,
  extra: (nodeId: number) => readonly Route[] = () => [],
): Promise<void> {
  const { network, clock, timers, logger } = fake.world.node('node').platform;
  for (const nodeId of [1, 2, 3]) {
    const routes = served.map((key): Route => {
      const api = declaredApis.get(key);
      if (api === undefined) throw new Error(`no API ${key}`);
      return route(api, (request) => fake.handle(nodeId, api.name, request));
    });
    const server = new RpcServer({ network, clock, timers, logger, routes: [...routes, ...extra(nodeId)] });
    await server.listen({ host: 'node', port: nodeId });
  }
}

function client(fake: FakeCluster): OdradekClient {
  const { network, clock, timers, random, logger } = fake.world.node('client').platform;
  return new OdradekClient(
    { bootstrap: 'ws://node:1, ws://node:2' },
    { dialer: network, clock, timers, random, logger },
  );
}

interface Flight {
  readonly origin: string;
  readonly delay: number;
}

test('produces, consumes and commits over real frames', async () => {
  const fake = new FakeCluster(1);
  fake.addTopic('flights', 3);
  await serve(fake);
  const odradek = client(fake);
  const producer = odradek.producer({ key: string, value: json<Flight>() });
  const flights = Array.from({ length: 200 }, (_, i) => ({ origin: `A${i % 7}`, delay: i }));
  const run = async () => {
    await producer.sendMany(
      flights.map((value) => ({ topic: 'flights', key: value.origin, value, headers: { source: 'test' } })),
    );
    const consumer = odradek.consumer({
      group: 'g',
      key: string,
      value: json<Flight>(),
      autoOffsetReset: 'earliest',
    });
    consumer.subscribe('flights');
    const seen: number[] = [];
    for await (const { key, value, headers } of consumer) {
      expect(value?.origin).toBe(key);
      expect(headers.map(({ key: name }) => name)).toEqual(['source']);
      seen.push(value?.delay ?? -1);
      if (seen.length === flights.length) break;
    }
    return seen.sort((a, b) => a - b);
  };
  expect(await fake.world.settle(run())).toEqual(flights.map(({ delay }) => delay));
  await fake.world.settle(odradek.close());
  expect(fake.coordinator.members.size).toBe(0);
  expect(() => odradek.producer()).toThrow(/closed/);
});

test('acks 0 over real frames', async () => {
  const fake = new FakeCluster(1);
  const topic = fake.addTopic('t', 1);
  await serve(fake);
  const odradek = client(fake);
  const producer = odradek.producer({ acks: 0 });
  expect(await fake.world.settle(producer.send({ topic: 't', value: 'v' }))).toMatchObject({ offset: -1 });
  await fake.world.run(fake.nowMs + 1000);
  expect(topic.partitions[0]?.values()).toEqual(['v']);
  await fake.world.settle(odradek.close());
});

test('an admin change whose response was lost is not mistaken for a conflict', async () => {
  const fake = new FakeCluster(1);
  let attempts = 0;
  await serve(fake, () => [
    route(CreateTopics, async ({ topics }: CreateTopicsRequest) => {
      attempts++;
      const name = topics[0]?.name ?? '';
      const exists = fake.topics.has(name);
      const topic = fake.topics.get(name) ?? fake.addTopic(name, 1);
      // Never respond to the first attempt.
      if (attempts === 1) await new Promise(() => {});
      const errorCode = exists ? ERROR_CODE.TOPIC_ALREADY_EXISTS : ERROR_CODE.NONE;
      return {
        throttleTimeMs: 0,
        topics: [
          {
            name,
            topicId: topic.topicId,
            errorCode,
            errorMessage: null,
            numPartitions: 1,
            replicationFactor: 1,
          },
        ],
      };
    }),
  ]);
  const odradek = client(fake);
  const admin = odradek.admin();
  expect(await fake.world.settle(admin.createTopic({ name: 'new' }))).toBe(fake.topics.get('new')?.topicId);
  expect(attempts).toBe(2);
  await expect(fake.world.settle(admin.createTopic({ name: 'new' }))).rejects.toMatchObject({
    code: 'TOPIC_ALREADY_EXISTS',
  });
  expect((await fake.world.settle(admin.listTopics())).map(({ name }) => name)).toEqual(['new']);
  await expect(fake.world.settle(admin.describeTopics(['none']))).rejects.toMatchObject({
    code: 'UNKNOWN_TOPIC_OR_PARTITION',
  });
  await fake.world.settle(odradek.close());
});

test('an unclean election whose response was lost is not retried', async () => {
  const fake = new FakeCluster(1);
  const requested: number[] = [];
  await serve(fake, () => [
    route(ElectLeaders, async ({ electionType }: ElectLeadersRequest) => {
      requested.push(electionType);
      // Never respond to the first request of each election type.
      if (requested.filter((each) => each === electionType).length === 1) await new Promise(() => {});
      return { throttleTimeMs: 0, errorCode: ERROR_CODE.NONE, replicaElectionResults: [] };
    }),
  ]);
  const odradek = client(fake);
  const admin = odradek.admin();
  expect(await fake.world.settle(admin.electLeaders())).toEqual([]);
  await expect(fake.world.settle(admin.electLeaders(null, { unclean: true }))).rejects.toMatchObject({
    code: 'REQUEST_TIMED_OUT',
  });
  expect(requested).toEqual([0, 0, 1]);
  await fake.world.settle(odradek.close());
});

test('an unclean election that no node accepted is retried', async () => {
  const fake = new FakeCluster(1);
  const odradek = client(fake);
  const elected = odradek.admin().electLeaders(null, { unclean: true });
  await fake.world.run(1000);
  await serve(fake, () => [
    route(ElectLeaders, () => ({
      throttleTimeMs: 0,
      errorCode: ERROR_CODE.NONE,
      replicaElectionResults: [],
    })),
  ]);
  expect(await fake.world.settle(elected)).toEqual([]);
  await fake.world.settle(odradek.close());
});

test('an invalid bootstrap address is rejected and named in the error', () => {
  const fake = new FakeCluster(1);
  const { network: dialer, clock, timers, random } = fake.world.node('client').platform;
  const ports = { dialer, clock, timers, random };
  expect(() => new OdradekClient({ bootstrap: 'localhost:7001' }, ports)).toThrow(
    /"localhost:7001" is not ws:/,
  );
  expect(() => new OdradekClient({ bootstrap: [] }, ports)).toThrow(/bootstrap/);
});
