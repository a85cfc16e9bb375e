/** Three nodes with every kind of port, and topics in which the records of several users share their batches. */
import { createHash } from 'node:crypto';
import { expect, vi } from 'vitest';
import { bytes, Odradek } from '../../../../src/client/node.ts';
import { COMPRESSION, type CompressionName } from '../../../../src/core/protocol/codecs/compression.ts';
import { listenerConfigs } from '../../../../src/core/server/config/listener-config.ts';
import { type HttpRoute, HttpRouter } from '../../../../src/core/transport/http/http-router.ts';
import { RpcServer } from '../../../../src/core/transport/rpc/rpc-server.ts';
import { DELAY_HEADER } from '../../../../src/queues/protocol/delay-headers.ts';
import { startCluster, type TestCluster } from '../../../../src/testing/index.ts';
import { EXISTING } from '../../../fuzz/harness/target.ts';
import { http, oauthBearer, originOf, tokenOf } from '../../../http/support.ts';

export const SEED = Number(process.env.SEED ?? 1);
const marker = (name: string) => createHash('sha256').update(`${name} ${SEED}`).digest('hex').slice(0, 20);

/** In the keys, values and headers of other users. No request of the users under test contains it. */
export const CANARY = marker('canary');
/** In the values of the users under test. */
export const OWN = marker('own');
/** A key of another user that is easy to guess, and one of the same length that does not exist. */
export const GUESSED = { existing: 'ada/known', missing: 'ada/other' };

/**
 * `eve` has only the ACLs of the live-data guide. `mallory` has them for all topics, and also everything else that
 * must not grant any records: groups, transactions, metrics, configs and schemas.
 */
export const USERS = ['eve', 'mallory'] as const;
export const PARTITIONS = 3;
/** The topics that hold records of the users under test. */
export const SHARED_TOPICS = [EXISTING.topic, 'unindexed'];
const DELAY_TOPIC = 'later';
export const OTHER_TOPICS = [DELAY_TOPIC, 'private', '__idempotency_keys'];
export const TOPICS = [...SHARED_TOPICS, ...OTHER_TOPICS];

/** What a request asks for. */
export interface Aim {
  readonly user: string;
  readonly topic: string;
  readonly topicId: string;
  readonly partition: number;
  readonly keys: readonly string[];
  readonly prefixes: readonly string[];
}

/** The filters to try: the user's own keys, those of others, and mixtures and near misses of the two. */
export const filtersOf = (user: string): Pick<Aim, 'keys' | 'prefixes'>[] => [
  { keys: [], prefixes: [] },
  { keys: [`${user}/1`], prefixes: [] },
  { keys: [GUESSED.existing], prefixes: [] },
  { keys: [`${user}/1`, GUESSED.existing], prefixes: [] },
  { keys: [user, '', `${user}/../${GUESSED.existing}`], prefixes: [] },
  { keys: [], prefixes: [`${user}/`] },
  { keys: [], prefixes: [user] },
  { keys: [], prefixes: [`${user}/`, 'ada/'] },
  { keys: [`${user}/1`], prefixes: [''] },
  { keys: [GUESSED.existing], prefixes: [`${user}/`] },
];

/** The first filters: none, the user's own key, and that of another user. */
export const FEW_FILTERS = 3;

const secretOf = (part: string) => `${part}-${CANARY}`;

export class World {
  readonly cluster: TestCluster;
  /** The routes outside the HTTP API: health, metrics, the console and the registry. */
  readonly routes: readonly Pick<HttpRoute, 'method' | 'path'>[];
  /** The ports of the first node that serve only HTTP. */
  readonly httpPorts: readonly number[];
  readonly #backend: Odradek;
  readonly #clients: Odradek[] = [];

  private constructor(cluster: TestCluster, routes: World['routes'], httpPorts: readonly number[]) {
    this.cluster = cluster;
    this.routes = routes;
    this.httpPorts = httpPorts;
    this.#backend = cluster.client({ sasl: { token: () => tokenOf('backend') } });
  }

  static async start(): Promise<World> {
    // The nodes' own calls list the routes and ports, so a new one is tested without a change here.
    const added = vi.spyOn(HttpRouter.prototype, 'add');
    const listening = vi.spyOn(RpcServer.prototype, 'listenForHttp');
    const cluster = await startCluster({
      nodes: 3,
      config: {
        security: {
          acls: true,
          superUsers: ['User:backend'],
          clusterSecret: oauthBearer.secret,
          oauthBearer,
        },
        healthPort: 0,
        registry: { port: 0 },
        // A request that is throttled reveals nothing, and would prove nothing.
        limits: {
          brokerSessionTimeoutMs: 600_000,
          endUserRequestRateMax: 1_000_000,
          endUserBytesPerSecMax: 2 ** 30,
          endUserWorkMsPerSecMax: 1000,
          endUsersWorkMsPerSecMax: 1000,
          endUserConnectionsMax: 10_000,
        },
      },
    });
    const first = cluster.node(1);
    const listeners = {
      pages: { encoding: 'websocket', port: 0 },
      partners: { encoding: 'kafka', port: 0 },
    } as const;
    first.config = { ...first.config, listeners };
    await first.stop();
    listening.mockClear();
    await first.start();
    const httpPorts = await Promise.all(listening.mock.results.map(async ({ value }) => (await value).port));

    const schema = { schema: '"string"' };
    const backend = { authorization: `Bearer ${await tokenOf('backend')}` };
    const registered = await fetch(`${originOf(cluster)}/registry/subjects/${EXISTING.topic}/versions`, {
      method: 'POST',
      headers: backend,
      body: JSON.stringify(schema),
    });
    expect(registered.status).toBe(200);
    const all = (added.mock.calls as HttpRoute[][]).flat();
    const routes = new Map(all.map((route) => [`${route.method} ${route.path}`, route]));
    vi.restoreAllMocks();

    const world = new World(cluster, [...routes.values()], httpPorts);
    await world.#createTopics();
    await world.#writeHistory();
    return world;
  }

  /** The URLs of all listeners of all nodes. */
  get listeners(): string[] {
    return this.cluster.nodes.flatMap(({ id, config, image }) =>
      listenerConfigs(config).map(({ name, encoding }) => {
        const { port } = image?.brokers.get(id)?.listeners.find((each) => each.name === name) ?? {};
        return `${encoding === 'kafka' ? 'kafka' : 'ws'}://127.0.0.1:${port}`;
      }),
    );
  }

  topicId(name: string): string {
    return (
      this.cluster.node(1).image?.topicByName(name)?.id ?? expect.unreachable(`there is no topic ${name}`)
    );
  }

  /** Writes one batch with records of all users to each partition of the shared topics. */
  async writeMixed(ownValue: string, compression: CompressionName): Promise<void> {
    await using producer = this.#backend.producer({ compression });
    await producer.sendMany(SHARED_TOPICS.flatMap((topic) => mixedRecords(topic, ownValue)));
  }

  async stop(): Promise<void> {
    await Promise.all(this.#clients.map((client) => client.close()));
    await this.cluster.stop();
  }

  async #createTopics(): Promise<void> {
    const admin = this.#backend.admin();
    await admin.createTopics([
      { name: EXISTING.topic, partitions: PARTITIONS, configs: { 'key.index.enable': true } },
      { name: 'unindexed', partitions: PARTITIONS },
      { name: 'private', partitions: PARTITIONS, configs: { 'key.index.enable': true } },
    ]);
    await admin.createTopic({
      name: DELAY_TOPIC,
      partitions: 1,
      configs: { 'delay.targets': EXISTING.topic },
    });
    await admin.alterConfigs({ group: EXISTING.group }, { 'share.auto.offset.reset': 'earliest' });
    const ownKeys = (principal: string, name: string) =>
      (['read', 'write'] as const).map(
        (operation) =>
          ({ permission: 'allow', principal, resource: 'topic', name, operation, keys: '{sub}/*' }) as const,
      );
    const mallory = { permission: 'allow', principal: 'User:mallory', name: '*' } as const;
    await admin.createAcls([
      ...[...SHARED_TOPICS, DELAY_TOPIC].flatMap((topic) => ownKeys('User:*', topic)),
      ...ownKeys('User:mallory', '*'),
      { ...mallory, resource: 'group', operation: 'read' },
      { ...mallory, resource: 'transactionalId', operation: 'write' },
      { ...mallory, resource: 'topic', operation: 'describeConfigs' },
      { ...mallory, resource: 'topic', name: '_schemas', operation: 'read' },
      { ...mallory, resource: 'cluster', name: 'kafka-cluster', operation: 'describe' },
    ]);
    await this.cluster.untilHealthy();
  }

  async #writeHistory(): Promise<void> {
    const secret = { key: `ada/${secretOf('key')}`, value: secretOf('value') };
    await this.#backend
      .producer()
      .sendMany([
        ...[...SHARED_TOPICS, 'private'].flatMap((topic) =>
          Array.from({ length: PARTITIONS }, (_, partition) => ({ ...secret, topic, partition })),
        ),
        { ...secret, topic: DELAY_TOPIC, headers: { [DELAY_HEADER.ms]: '3600000' } },
      ]);
    await this.#backend.queue('fair').configure({ fairness: 'key' });
    await this.#backend.producer().send({ ...secret, topic: 'fair' });
    for (const compression of Object.keys(COMPRESSION))
      await this.writeMixed(OWN, compression as CompressionName);
    const records = SHARED_TOPICS.flatMap((topic) => mixedRecords(topic, OWN));
    const producer = this.#backend.producer({ transactionalId: 'backend' });
    await producer.transaction((transaction) => transaction.sendMany(records));
    const aborted = producer.transaction(async (transaction) => {
      await transaction.sendMany(records);
      throw new Error('aborted');
    });
    await expect(aborted).rejects.toThrow('aborted');

    // The other user is active too, so the nodes hold its filters, its deliveries and its rejected requests.
    const headers = {
      authorization: `Bearer ${await tokenOf('ada')}`,
      'idempotency-key': secretOf('request'),
    };
    for (const { id, url } of this.cluster.nodes) {
      const address = `${originOf(this.cluster, id)}/v1/topics/${EXISTING.topic}/records`;
      expect((await http(address, secret, headers)).status).toBe(200);
      expect((await http(address, { ...secret, key: secretOf('denied') }, headers)).status).toBe(403);
      const ada = new Odradek({ bootstrap: url, sasl: { token: () => tokenOf('ada') } });
      this.#clients.push(ada);
      for (const filter of [{}, { keys: [secret.key] }])
        await ada.table(EXISTING.topic, { ...filter, value: bytes }).ready;
    }
  }
}

function mixedRecords(topic: string, ownValue: string) {
  const foreignKeys = [
    ...[null, '', GUESSED.existing, `ada/${secretOf('key')}`],
    ...USERS.flatMap((user) => [user, `${user}2/${secretOf('key')}`, `ada/${user}/${secretOf('key')}`]),
  ];
  const foreign = foreignKeys.flatMap((key) => [
    { key, value: null },
    { key, value: JSON.stringify(secretOf('value')), headers: { [secretOf('name')]: secretOf('header') } },
    // The HTTP API returns this value as base64.
    { key, value: Buffer.from(`\xff${secretOf('value')}`, 'latin1') },
  ]);
  const own = USERS.map((user) => ({ key: `${user}/1`, value: ownValue }));
  const records = [...foreign.slice(0, 10), ...own, ...foreign.slice(10)];
  return Array.from({ length: PARTITIONS }, (_, partition) =>
    records.map((record) => ({ ...record, topic, partition })),
  ).flat();
}
