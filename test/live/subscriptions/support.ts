// A module that loads on demand would race virtual time.
import '../../../src/core/client/security.ts';
import { expect } from 'vitest';
import { SimCluster } from '../../../chaos/cluster/sim-cluster.ts';
import { SimWorld } from '../../../chaos/sim/world.ts';
import { ClientMachine } from '../../../chaos/workloads/client-machine.ts';
import { errorDefinition } from '../../../src/core/protocol/errors/errors.ts';
import {
  FROM,
  GrantCredit,
  type PushedPartition,
  type PushMessage,
  Subscribe,
  type SubscribeRequest,
} from '../../../src/core/protocol/messages/subscribe.ts';
import { splitBatches, verifyBatch } from '../../../src/core/protocol/records/record-batch.ts';
import { decodeRecords } from '../../../src/core/protocol/records/record-decoder.ts';
import type { NodeConfigInput } from '../../../src/core/server/config/config.ts';
import { RpcClient, type RpcClientOptions } from '../../../src/core/transport/rpc/rpc-client.ts';

export const TOPIC = 'events';
export const keysOf = (...texts: string[]): Uint8Array[] => texts.map((text) => Buffer.from(text));

/** A subscriber that speaks the protocol directly, and records all that it is sent, even duplicates. */
export class RawReader {
  readonly rpc: RpcClient;
  readonly values: string[] = [];
  readonly errors: string[] = [];
  readonly errorMessages: string[] = [];
  readonly first: PushedPartition[] = [];
  readonly last: PushedPartition[] = [];
  messages = 0;
  /** The bytes of records for which no credit was returned. */
  owedBytes = 0;

  constructor(options: RpcClientOptions) {
    this.rpc = new RpcClient({ ...options, onPush: (message) => this.#receive(message) });
  }

  async subscribe(request: Partial<SubscribeRequest> = {}): Promise<this> {
    await this.rpc.call(Subscribe, {
      subscriptionId: 1,
      topic: TOPIC,
      partitions: [],
      from: FROM.earliest,
      isolationLevel: 0,
      keys: [],
      keyPrefixes: [],
      creditBytes: 2 ** 30,
      ...request,
    });
    return this;
  }

  returnCredit(): Promise<void> {
    const creditBytes = this.owedBytes;
    this.owedBytes = 0;
    return this.rpc.send(GrantCredit, { subscriptionId: 1, creditBytes });
  }

  #receive(message: PushMessage): void {
    this.messages++;
    if (message.errorMessage) this.errorMessages.push(message.errorMessage);
    for (const { errorCode } of [message, ...message.partitions])
      if (errorCode !== 0) this.errors.push(errorDefinition(errorCode).name);
    for (const entry of message.partitions) {
      const first = this.first[entry.partition] ?? entry;
      this.first[entry.partition] = first;
      this.last[entry.partition] = entry;
      for (const batch of entry.records.flatMap(splitBatches)) {
        this.owedBytes += verifyBatch(batch).sizeBytes;
        for (const { offset, value } of decodeRecords(batch))
          if (offset >= first.nextOffset) this.values.push(Buffer.from(value ?? []).toString());
      }
    }
  }
}

export const INDEXED = { 'key.index.enable': 'true' };
/** The security settings that `endUser` requires. */
export const WITH_ACLS = { acls: true, superUsers: ['User:ANONYMOUS'] };

interface Options {
  readonly nodes?: number;
  readonly partitions?: number;
  readonly seed?: number;
  /** The protocol version of the last node, which then holds back the feature level. */
  readonly lastNodeVersion?: number;
  readonly topicConfig?: Record<string, string>;
  readonly config?: Partial<NodeConfigInput>;
}

async function start({
  nodes = 1,
  partitions = 1,
  seed = 1,
  lastNodeVersion,
  topicConfig = {},
  config = {},
}: Options = {}) {
  const world = new SimWorld({ seed });
  const cluster = new SimCluster(world, nodes, config);
  if (lastNodeVersion) cluster.member(nodes).config = { catalogueVersion: lastNodeVersion };
  cluster.startAll();
  await world.runUntil(() => cluster.isReady, 10_000);
  const machine = new ClientMachine(world, 'client', cluster.bootstrap);
  const { network: dialer, clock, timers, random } = machine.machine.platform;
  const client = machine.client();
  const admin = client.admin();
  const producer = client.producer();
  await world.settle(
    admin.createTopic({ name: TOPIC, partitions, replicationFactor: nodes, configs: topicConfig }),
  );
  return {
    world,
    cluster,
    client,
    admin,
    producer,
    random,
    sleep: (ms = 200) => machine.sleep(ms),
    leaderId: () => cluster.controller?.node?.store.image.topicByName(TOPIC)?.partitions[0]?.leader ?? -1,
    send: (key: string | null, value = String(key), partition = 0) =>
      producer.send({ topic: TOPIC, partition, key, value }),
    /** Connects a user who may read only the keys that start with its name and a slash. */
    endUser: async (username: string) => {
      const sasl = { username, password: 'a password' };
      await admin.setPassword(username, sasl.password);
      await admin.createAcls([
        {
          permission: 'allow',
          principal: 'User:*',
          operation: 'read',
          resource: 'topic',
          name: TOPIC,
          keys: '{sub}/*',
        },
      ]);
      const login = new ClientMachine(world, username, cluster.bootstrap, undefined, sasl).login();
      return new RawReader({
        dialer,
        clock,
        timers,
        clientId: username,
        url: cluster.bootstrap[0] ?? '',
        login,
      });
    },
    subscribe: (request?: Partial<SubscribeRequest>, nodeId = 1, clientId = 'reader') =>
      new RawReader({ dialer, clock, timers, clientId, url: cluster.bootstrap[nodeId - 1] ?? '' }).subscribe(
        request,
      ),
  };
}

/** Returns a test function that runs `body` against a simulated cluster. */
export const simulated =
  (body: (scene: Awaited<ReturnType<typeof start>>) => Promise<void>, options?: Options) => async () => {
    const scene = await start(options);
    await scene.world.settle(body(scene), 300_000);
    expect([...scene.world.nodes].flatMap(({ crashes }) => crashes)).toEqual([]);
  };
