/** The connection layer. `parts/table.test.ts` runs every part of the client on it. */

import '../../../src/client/admin/operations.ts';
import '../../../src/queues/client/engine.ts';
import '../../../src/core/client/security.ts';
import { describe, expect, test } from 'vitest';
import { SimCluster } from '../../../chaos/cluster/sim-cluster.ts';
import { type ClientOptions, OdradekClient } from '../../../src/client/index.ts';
import { NodeDirectory } from '../../../src/core/client/cluster/node-directory.ts';
import { silentLogger } from '../../../src/core/client/cluster/rpc.ts';
import { nodeDigests } from '../../../src/core/platform/crypto/digests.ts';
import type { Dialer } from '../../../src/core/platform/ports.ts';
import { Metadata, NO_TOPICS } from '../../../src/core/protocol/messages/metadata.ts';
import type { NodeConfigInput } from '../../../src/core/server/config/config.ts';
import { simulated } from '../../core/client/support/simulated.ts';

/** A cluster with a topic that has a partition on each node, and an application whose hosts can be redirected. */
async function scene(nodes: 1 | 3, config: Partial<NodeConfigInput> = {}) {
  const sim = await simulated(nodes, 1, { topicDefaults: { replicationFactor: nodes }, ...config });
  const admin = sim.program('operator').client.admin();
  await sim.run(admin.createTopic({ name: 't', partitions: nodes, replicationFactor: nodes }));
  const hosts: Record<string, string> = {};
  const warnings: string[] = [];
  const connect = (options: Partial<ClientOptions> = {}) => {
    const { network, clock, timers, random } = sim.world.node('app').platform;
    const dialer: Dialer = {
      connect: (url, ...rest) =>
        network.connect(
          url.replace(/(?<=\/\/)\w+/, (host) => hosts[host] ?? host),
          ...rest,
        ),
    };
    const logger = { ...silentLogger, warn: (_: object, message: string) => warnings.push(message) };
    return new OdradekClient(
      { bootstrap: 'ws://n1:7001', ...options },
      { dialer, clock, timers, random, logger, digests: nodeDigests },
    );
  };
  const write = (client: OdradekClient) =>
    sim.run(
      client
        .producer()
        .sendMany(sim.cluster.nodes.map((_, partition) => ({ topic: 't', partition, value: '' }))),
    );
  const ends = async () => {
    const partitions = sim.cluster.nodes.map((_, partition) => ({ topic: 't', partition }));
    return (await sim.run(admin.listOffsets(partitions, 'latest'))).map(({ offset }) => offset);
  };
  const startOther = async () => {
    const other = new SimCluster(sim.world, 3, config, 'other');
    other.startAll();
    await sim.world.runUntil(() => other.isReady, 60_000);
    await sim.run(
      sim.program('developer', other.bootstrap).client.admin().createTopic({ name: 't', partitions: 3 }),
    );
  };
  return { ...sim, admin, hosts, warnings, connect, write, ends, startOther };
}

describe.each([
  ['current nodes', {}],
  ['nodes of protocol version 22', { catalogueVersion: 22 }],
])('with %s', (_, config) => {
  test.each([
    ['anonymous', {}],
    ['password', { sasl: { username: 'app', password: 'secret' } }],
  ])('a tunnel bypasses another cluster (%s)', async (_, login) => {
    const { admin, run, hosts, connect, write, ends, startOther, warnings } = await scene(3, config);
    await run(admin.setPassword('app', 'secret'));
    await startOther();
    Object.assign(hosts, { tunnel: 'n1', n1: 'other1', n2: 'other2', n3: 'other3' });
    await write(connect({ bootstrap: 'ws://tunnel:7001', ...login }));
    expect(await ends()).toEqual([1, 1, 1]);
    expect(warnings).toEqual([expect.stringContaining('connects through ws://tunnel:7001?node=')]);
  });

  test('clusterId admits only that cluster', async () => {
    const { admin, run, hosts, connect, startOther, world, cluster } = await scene(1, config);
    const { clusterId } = await run(admin.describeCluster());
    await expect(
      run(connect({ clusterId: 'staging' }).admin().createTopic({ name: 'x' })),
    ).rejects.toMatchObject({
      code: 'INCONSISTENT_CLUSTER_ID',
      message: `ws://n1:7001 leads to the cluster ${clusterId}, not staging (clusterId)`,
    });
    expect(cluster.controller?.node?.store.image.topicByName('x')).toBeUndefined();
    const client = connect({ clusterId });
    await run(client.ping());
    await startOther();
    hosts.n1 = 'other1';
    world.network.resetConnections('app', 'n1');
    await expect(run(client.ping())).rejects.toThrow('(clusterId)');
    hosts.n1 = 'n1';
    await run(client.ping());
  });
});

test('a client returns to an advertised address once it is reachable', async () => {
  const { world, connect, write, wait, ends } = await scene(3);
  const client = connect();
  const urls = () => [...client.internalCluster().nodes.links].map(({ url }) => url).sort();
  world.network.cut('app', 'n2');
  await write(client);
  expect(urls()).toContain('ws://n1:7001?node=2');
  world.network.heal();
  await wait(10_000);
  await write(client);
  expect(urls()).toEqual(['ws://n1:7001', 'ws://n2:7001', 'ws://n3:7001']);
  expect(await ends()).toEqual([2, 2, 2]);
});

test('a client that starts while a node restarts does not stay behind a proxy', async () => {
  const { cluster, connect, run, wait, write, warnings } = await scene(3);
  const client = connect();
  await run(client.ping());
  cluster.kill(cluster.member(2), 'process');
  await expect(run(client.internalCluster().send(2, Metadata, NO_TOPICS))).rejects.toThrow('ws://n2:7001');
  cluster.start(cluster.member(2));
  await wait(5_000);
  await write(client);
  const inner = client.internalCluster();
  await run(inner.retry(Number.POSITIVE_INFINITY, () => inner.send(2, Metadata, NO_TOPICS)));
  expect([inner.nodes.urlOf(2), warnings]).toEqual(['ws://n2:7001', []]);
});

test('the return to an advertised address does not repeat a running job', async () => {
  const { world, connect, run, wait } = await scene(3);
  world.network.cut('app', ['n2', 'n3']);
  const queue = connect().queue('q', { partitions: 3 });
  await run(queue.addMany(Array.from({ length: 12 }, (_, value) => ({ value, key: `${value}` }))));
  let started = 0;
  queue.work(() => new Promise(() => started++), { concurrency: 30 });
  await wait(10_000);
  expect(started).toBe(12);
  world.network.heal();
  await wait(40_000);
  expect(started).toBe(12);
});

test('a client stays with its cluster if another takes over the address of its bootstrap node', async () => {
  const { connect, startOther, run, write, hosts, world, ends, wait } = await scene(3);
  await startOther();
  const client = connect();
  await run(client.ping());
  const { clusterId } = client.status();
  hosts.n1 = 'other1';
  world.network.resetConnections('app', 'n1');
  await wait(2_000);
  expect(await run(client.admin().describeCluster())).toMatchObject({ clusterId });
  delete hosts.n1;
  await write(client);
  expect(await ends()).toEqual([1, 1, 1]);
});

test('bootstrap addresses of two clusters do not make a client alternate', async () => {
  const { connect, startOther, run, write } = await scene(3);
  await startOther();
  const client = connect({ bootstrap: 'ws://n1:7001,ws://other1:7001' });
  await write(client);
  const ids = new Set();
  for (let count = 0; count < 20; count++) ids.add((await run(client.admin().describeCluster())).clusterId);
  expect(ids.size).toBe(1);
});

test.each([
  [undefined, 0],
  [2027, 1],
])('an idle client with the edition %s reopens %i connections', async (edition, links) => {
  const { world, connect, run, wait, warnings } = await scene(1);
  const client = connect({ edition });
  await run(client.ping());
  world.network.resetConnections('app', 'n1');
  await wait(10_000);
  expect([client.internalCluster().nodes.links.size, warnings]).toEqual([links, []]);
});

test('an idle client learns of a node that has joined, without a request', async () => {
  const { cluster, connect, run, wait } = await scene(3);
  cluster.kill(cluster.member(3), 'process');
  await wait(15_000);
  const client = connect();
  await run(client.ping());
  const { requests } = client.metrics();
  expect(client.internalCluster().nodes.nodeIds).toEqual([1, 2]);
  cluster.start(cluster.member(3));
  await wait(10_000);
  expect(client.internalCluster().nodes.nodeIds).toEqual([1, 2, 3]);
  expect(client.metrics().requests).toBe(requests);
});

describe('the status', () => {
  test('of an idle client survives a failover, and follows the quorum', async () => {
    const { cluster, connect, run, wait } = await scene(3);
    const client = connect();
    const states: string[] = [];
    client.on('status', ({ state }) => states.push(state));
    expect(client.status().state).toBe('connecting');
    await wait(1_000);
    cluster.kill(cluster.member(1), 'process');
    await wait(15_000);
    expect(states).toEqual(['ready']);
    // The client keeps its connection, so only the node can report the loss.
    const isAtSecond = [...client.internalCluster().nodes.links].some(({ url }) => url.includes('n2'));
    cluster.kill(cluster.member(isAtSecond ? 3 : 2), 'process');
    await wait(10_000);
    expect(client.status()).toMatchObject({ state: 'unavailable', error: expect.any(Error) });
    await expect(run(client.ping())).rejects.toThrow();
    cluster.start(cluster.member(1));
    await wait(10_000);
    await run(client.close());
    expect(states).toEqual(['ready', 'unavailable', 'ready', 'closed']);
  });

  test('stays ready if only the node of the client is cut off', async () => {
    const { world, connect, wait, warnings } = await scene(3);
    const client = connect();
    client.status();
    await wait(1_000);
    world.network.cut('n1', ['n2', 'n3']);
    await wait(20_000);
    expect([client.status().state, warnings]).toEqual(['ready', []]);
  });
});

test.each<[string, (client: OdradekClient) => unknown]>([
  ['consumer', (client) => client.consumer({ group: 'g' }).subscribe(['t'])],
  ['worker', (client) => client.queue('q').work(() => {})],
  ['table', (client) => client.table('t')],
])('a %s with a wrong address says so within 5 s, once', async (_, use) => {
  const { connect, wait, warnings } = await scene(1);
  const reports = () =>
    warnings.filter((each) => each.startsWith('The cluster at ws://n1:7002 is unavailable: '));
  use(connect({ bootstrap: 'ws://n1:7002' }));
  await wait(5_000);
  expect(reports()).toHaveLength(1);
  await wait(20_000);
  expect(reports()).toHaveLength(1);
});

test('a client connects over a link whose round trip exceeds the first timeout', async () => {
  const { world, connect, run } = await scene(1);
  world.network.disturb({ latencyMs: 1_200 });
  expect(await run(connect().admin().listTopics())).toMatchObject([{ name: 't' }]);
});

test('the connect timeout doubles for a busy node, and returns to normal with it', () => {
  const nodes = new NodeDirectory(['ws://a:1'], { clock: { monotonicMs: () => 0 } } as never);
  const seconds = Array.from({ length: 6 }, () => {
    const timeoutMs = nodes.connectTimeoutMs('ws://a:1', 'response', 2_000);
    nodes.noteUnreachable('ws://a:1', 'timed out', 'response');
    return timeoutMs / 1000;
  });
  expect(seconds).toEqual([2, 4, 8, 16, 30, 30]);
  expect(nodes.connectTimeoutMs('ws://a:1', 'connect', 2_000)).toBe(4_000);
  nodes.noteOpen('ws://a:1', 1, 10);
  expect(nodes.connectTimeoutMs('ws://a:1', 'response', 2_000)).toBe(2_000);
});

test('a process that was frozen replaces a forgotten connection before it writes', async () => {
  const { world, program, run } = await scene(1);
  const { client, machine } = program('lambda');
  const queue = client.queue('q');
  await run(queue.add(1));
  // On a suspended machine, only the wall clock advances.
  machine.wallOffsetMs += 65_000;
  world.network.strand('lambda', 'n1');
  expect(await run(queue.add(2, { timeoutMs: 2_000 }))).toMatchObject({ id: 'q-0-1' });
});

test('a password function is called again after a failure and after a rotation', async () => {
  const { admin, world, connect, run, warnings } = await scene(1);
  let secret: string | undefined;
  const password = async () => secret ?? Promise.reject(new Error('the vault is sealed'));
  const client = connect({ sasl: { username: 'app', password } });
  await expect(run(client.ping({ timeoutMs: 1_000 }))).rejects.toThrow('the vault is sealed');
  expect(warnings[0]).toBe('Retrying: the password function failed: the vault is sealed');
  for (secret of ['first', 'second']) {
    await run(admin.setPassword('app', secret));
    world.network.resetConnections('app', 'n1');
    await run(client.ping());
  }
});

test('a client reads its own admin changes although one node lags', async () => {
  const { world, cluster, connect, write, run, wait } = await scene(3);
  const client = connect();
  await write(client);
  const admin = client.admin();
  for (let count = 0; count < 24; count++) {
    // The followers take turns, because a node that forwards a change applies it before it responds.
    const lagging = cluster.nodes.filter((each) => each !== cluster.controller)[count % 2]?.machine
      .name as string;
    const lag = () =>
      world.schedule(
        150,
        'catch up',
        world.network.stall(cluster.controller?.machine.name as string, lagging),
      );
    const name = `new${count}`;
    lag();
    await run(admin.createTopic({ name }));
    expect(await run(admin.describeTopics([name]))).toMatchObject([{ name }]);
    await wait(300);
    lag();
    await run(admin.alterConfigs({ topic: name }, { 'retention.ms': 1234 }));
    expect(await run(admin.describeConfigs({ topic: name }))).toContainEqual(
      expect.objectContaining({ name: 'retention.ms', value: '1234' }),
    );
    await wait(300);
  }
});

test.each([{}, { jobId: 'a' }])(
  'a new client with a password adds a job with %o in six round trips',
  async (options) => {
    const { world, admin, connect, run, wait } = await scene(1);
    await run(admin.setPassword('app', 'secret'));
    await run(connect().queue('q').add(0, { jobId: 'first' }));
    await wait(1_000);
    world.network.disturb({ latencyMs: 100, jitterMs: 0 });
    const startMs = world.nowMs;
    await run(
      connect({ sasl: { username: 'app', password: 'secret' }, oneAddress: true })
        .queue('q')
        .add(1, options),
    );
    expect(Math.floor((world.nowMs - startMs) / 200)).toBe(6);
  },
);
