import { expect } from 'vitest';
import { SimCluster } from '../../../chaos/cluster/sim-cluster.ts';
import { SimWorld } from '../../../chaos/sim/world.ts';
import { ClientMachine } from '../../../chaos/workloads/client-machine.ts';
import { KafkaError } from '../../../src/core/protocol/errors/errors.ts';
import {
  type FoundRecord,
  findLast,
  findNewest,
  type KeyLookup,
} from '../../../src/core/protocol/keys/key-lookup.ts';
import {
  LookupKeys,
  type LookupKeysRequest,
  type LookupPage,
} from '../../../src/core/protocol/messages/lookup-keys.ts';
import { splitBatches, verifyBatch } from '../../../src/core/protocol/records/record-batch.ts';
import { decodeRecords } from '../../../src/core/protocol/records/record-decoder.ts';
import type { NodeConfigInput } from '../../../src/core/server/config/config.ts';
import { RpcClient } from '../../../src/core/transport/rpc/rpc-client.ts';

export const TOPIC = 'rows';
export const bytesOf = (...texts: string[]): Uint8Array[] => texts.map((text) => Buffer.from(text));

const textOf = (record: Pick<FoundRecord, 'value'> | undefined) =>
  record && (record.value ? Buffer.from(record.value).toString() : null);

export function valuesIn({ records }: LookupPage): (string | null | undefined)[] {
  const batches = records.flatMap(splitBatches);
  for (const batch of batches) expect(verifyBatch(batch).producerId).toBe(-1);
  return batches.flatMap((batch) => decodeRecords(batch)).map(textOf);
}

const DEFAULTS = {
  topic: TOPIC,
  partitions: [],
  keys: [],
  keyPrefixes: [],
  isBackward: false,
  newestOnly: false,
  isolationLevel: 1,
  skipsOpenTransactions: false,
  maxRecords: 1000,
  maxBytes: 2 ** 20,
};

interface Options {
  readonly nodes?: number;
  readonly partitions?: number;
  readonly topicConfig?: Record<string, string>;
  readonly config?: Partial<NodeConfigInput>;
}

async function start({ nodes = 1, partitions = 1, topicConfig = {}, config = {} }: Options) {
  const world = new SimWorld({ seed: 1 });
  const cluster = new SimCluster(world, nodes, config);
  cluster.startAll();
  await world.runUntil(() => cluster.isReady, 10_000);
  const machine = new ClientMachine(world, 'client', cluster.bootstrap);
  const { network: dialer, clock, timers } = machine.machine.platform;
  const client = machine.client();
  const admin = client.admin();
  const producer = client.producer();
  await world.settle(
    admin.createTopic({ name: TOPIC, partitions, replicationFactor: nodes, configs: topicConfig }),
  );
  const rpcs = cluster.bootstrap.map(
    (url) => new RpcClient({ dialer, clock, timers, clientId: 'reader', url }),
  );
  const requests: LookupKeysRequest[] = [];
  const call = (request: LookupKeysRequest, nodeId: number) => {
    requests.push(request);
    return (rpcs[nodeId - 1] as RpcClient).call(LookupKeys, request);
  };
  const lookupAt = (nodeId: number, isolationLevel = 1): KeyLookup => ({
    topic: TOPIC,
    isolationLevel,
    send: (request) => call(request, nodeId),
    async onFailure(error, failures) {
      if (failures > 100 || (error instanceof KafkaError && !error.retriable)) throw error;
      await machine.sleep(100);
    },
  });
  return {
    world,
    cluster,
    client,
    admin,
    producer,
    requests,
    sleep: (ms: number) => machine.sleep(ms),
    leaderId: () => cluster.controller?.node?.store.image.topicByName(TOPIC)?.partitions[0]?.leader ?? -1,
    send: (key: string | null, value: string | null, partition = 0, timestamp?: number) =>
      producer.send({ topic: TOPIC, partition, key, value, ...(timestamp && { timestamp }) }),
    /** Returns the values of the newest records: null for a tombstone, and undefined for an unknown key. */
    get: async (keys: string[], nodeId = 1, isolationLevel = 1) =>
      (await findNewest(lookupAt(nodeId, isolationLevel), bytesOf(...keys))).map(textOf),
    last: async (key: string, count: number, nodeId = 1) =>
      (await findLast(lookupAt(nodeId), Buffer.from(key), count)).map(textOf),
    /** Sends one forward request, and returns its first page. */
    page: async (request: Partial<LookupKeysRequest>, nodeId = 1) =>
      (await call({ ...DEFAULTS, ...request }, nodeId)).partitions[0] as LookupPage,
    call: (request: Partial<LookupKeysRequest>, nodeId = 1) => call({ ...DEFAULTS, ...request }, nodeId),
  };
}

/** Returns a test function that runs `body` against a simulated cluster. */
export const simulated =
  (options: Options, body: (scene: Awaited<ReturnType<typeof start>>) => Promise<void>) => async () => {
    const scene = await start(options);
    await scene.world.settle(body(scene), 600_000);
    expect([...scene.world.nodes].flatMap(({ crashes }) => crashes)).toEqual([]);
  };
