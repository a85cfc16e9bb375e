/** Whole nodes with an older disk, a lost `raft/`, a twin, or an outdated `voters` config. */
import { describe, expect, test } from 'vitest';
import { SimCluster } from '../../../../chaos/cluster/sim-cluster.ts';
import type { SimNode } from '../../../../chaos/sim/node.ts';
import { SimWorld } from '../../../../chaos/sim/world.ts';
import { ClientMachine } from '../../../../chaos/workloads/client-machine.ts';
import { describeFailureImpacts } from '../../../../src/core/client/admin/health/redundancy.ts';
import type { NodeConfigInput } from '../../../../src/core/server/config/config.ts';
import { nodeConfig } from '../../../../src/core/server/config/config-check.ts';
import { OdradekNode } from '../../../../src/node/odradek-node.ts';

const VOTERS = ['1@n1:7001', '2@n2:7001', '3@n3:7001'];
type Files = ReadonlyMap<string, Uint8Array>;

async function start(config: Partial<NodeConfigInput> = {}, nodes = 3) {
  const world = new SimWorld({ seed: 1 });
  const cluster = new SimCluster(world, nodes, config);
  const until = async (condition: () => boolean, withinMs = 30_000) =>
    expect(await world.runUntil(condition, withinMs), String(condition)).toBe(true);
  const wait = (ms: number) => world.run(world.nowMs + ms);
  const node = (id: number) => cluster.member(id).node ?? expect.fail(`node ${id} is down`);
  const launch = (...ids: number[]) => {
    for (const id of ids) cluster.start(cluster.member(id));
  };
  const isReady = (id: number) => cluster.member(id).node !== undefined && node(id).waitingFor === undefined;
  const up = (...ids: number[]) => {
    launch(...ids);
    return until(() => ids.every(isReady));
  };
  const down = (...ids: number[]) => {
    for (const id of ids) cluster.kill(cluster.member(id), 'process');
  };
  const filesOf = (id: number): Files => {
    const { disk } = cluster.member(id).machine;
    return new Map(
      [...disk.files().keys()].map((path) => [path, disk.peek(path)?.slice() ?? new Uint8Array()]),
    );
  };
  /** Replaces the disk of a machine whose process is down. */
  const restore = async (machine: SimNode, files: Files) => {
    machine.disk.wipe();
    const { disk } = machine.running ? machine.platform : machine.restart();
    const write = async () => {
      for (const [path, bytes] of files) {
        await disk.mkdir(path.slice(0, path.lastIndexOf('/')));
        const file = await disk.open(path, { create: true });
        await file.write(0, [bytes]);
        await file.close();
      }
    };
    await world.settle(write());
  };
  /** Starts a copy of a node's data directory on the host `copy`. */
  const startCopy = async (nodeId: number, files: Files, overrides: Partial<NodeConfigInput> = {}) => {
    const machine = world.node('copy');
    await restore(machine, files);
    const input = {
      nodeId,
      dataDir: 'data',
      host: 'copy',
      port: 7001,
      voters: VOTERS,
      ...config,
      ...overrides,
    };
    const copy = await world.settle(OdradekNode.open(nodeConfig(input), machine.platform));
    await world.settle(copy.start().then(({ joined }) => joined));
    return copy;
  };
  await up(...cluster.nodes.map(({ id }) => id));
  const client = new ClientMachine(world, 'client', cluster.bootstrap).client();
  const create = async (name: string, replicationFactor = 1) => {
    await world.settle(client.admin().createTopic({ name, partitions: 1, replicationFactor }));
    await wait(300);
  };
  const knows = (id: number, topic: string) =>
    cluster.member(id).node?.store.image.topicByName(topic) !== undefined;
  const logged = (text: string) => world.log.filter(({ message }) => message.includes(text));
  const crashes = () => cluster.nodes.flatMap(({ machine }) => machine.crashes.map(({ message }) => message));
  const leaderId = () => cluster.controller?.id ?? expect.fail('no leader');
  const followerId = () => (leaderId() % 3) + 1;
  const rollBack = (id: number, files: Files) => restore(cluster.member(id).machine, files);
  return {
    world,
    cluster,
    client,
    until,
    wait,
    node,
    launch,
    up,
    down,
    filesOf,
    rollBack,
    startCopy,
    create,
    knows,
    logged,
    crashes,
    leaderId,
    followerId,
  };
}

const withoutRaft = (files: Files): Files => new Map([...files].filter(([path]) => !path.includes('/raft/')));

/** Stops all nodes after nodes 1 and 2 alone have committed the topic `late`. Returns an earlier disk of node 1. */
async function stoppedAfterLateTopic(config: Partial<NodeConfigInput> = {}) {
  const t = await start(config);
  const older = t.filesOf(1);
  t.down(3);
  await t.wait(3000);
  await t.create('late', 2);
  await t.world.settle(t.client.producer().send({ topic: 'late', value: 'a' }));
  t.down(1, 2);
  return { ...t, older };
}

describe('a voter with an older disk', () => {
  test('is reported by the leader that remembers its match index, and catches up', async () => {
    const t = await start();
    const id = t.followerId();
    const older = t.filesOf(id);
    await t.create('late');
    t.down(id);
    await t.rollBack(id, older);
    await t.up(id);
    expect(t.knows(id, 'late')).toBe(true);
    expect(t.logged('lost metadata log entries')).toMatchObject([{ fields: { replicaId: id } }]);
    expect(t.crashes()).toEqual([]);
  });

  test.each(['123', '132', '213', '231', '312', '321'])(
    'loses no committed entry if all nodes start at once, in the order %s',
    async (order) => {
      const t = await stoppedAfterLateTopic();
      await t.rollBack(1, t.older);
      // Node 2 listens, but is the last to have opened its log.
      t.cluster.onOpened.push(({ id, machine }) => {
        if (id === 2) t.world.schedule(400, 'disk recovers', machine.disk.disturb({ syncMs: 150 }));
      });
      await t.up(...[...order].map(Number));
      expect([1, 2, 3].map((id) => t.knows(id, 'late'))).toEqual([true, true, true]);
    },
  );

  test.each([
    ['at once', {}],
    ['after snapshots', { limits: { raftSnapshotEntries: 10 } }],
  ])('makes the voter with the only copy stop when it returns %s', async (when, config) => {
    const t = await stoppedAfterLateTopic(config);
    await t.rollBack(1, t.older);
    await t.up(1, 3);
    if (when === 'after snapshots') {
      for (let n = 0; n < 10; n++) await t.create(`other-${n}`);
      t.down(1, 3);
      await t.up(1, 3);
    }
    const paths = [...t.filesOf(2).keys()].filter((path) => /\.(wal|snapshot|log)$/.test(path));
    t.launch(2);
    await t.until(() => t.crashes().length > 0);
    expect(t.crashes()).toEqual([expect.stringMatching(/lacks committed entry.*odradek quorum recover/)]);
    expect([...t.filesOf(2).keys()]).toEqual(expect.arrayContaining([...paths, '/data/raft/diverged']));

    const input = { nodeId: 2, dataDir: 'data', host: 'n2', port: 7001, voters: VOTERS };
    const again = await t.world.settle(
      OdradekNode.open(nodeConfig(input), t.cluster.member(2).machine.restart()),
    );
    const failure = again
      .start()
      .then(({ joined }) => joined)
      .catch((error: unknown) => error);
    expect(await t.world.settle(failure)).toMatchObject({ code: 'RAFT_DIVERGED' });
    await t.create('afterwards');
  });
});

describe('a voter that has lost raft/', () => {
  test('does not vote until it has caught up, even after a restart', async () => {
    const t = await stoppedAfterLateTopic();
    await t.rollBack(1, withoutRaft(t.filesOf(1)));
    t.launch(1, 3);
    await t.wait(5000);
    t.down(1);
    t.launch(1);
    await t.wait(10_000);
    expect(t.cluster.controller).toBeUndefined();
    expect(t.logged('The metadata log is missing')).toHaveLength(1);
    expect(t.filesOf(1).has('/data/raft/catching-up')).toBe(true);

    await t.up(2);
    await t.until(() => t.cluster.isReady && !t.filesOf(1).has('/data/raft/catching-up'));
    expect([1, 2, 3].map((id) => t.knows(id, 'late'))).toEqual([true, true, true]);
    t.down(2);
    await t.until(() => t.cluster.controller !== undefined);
  });

  test('fails to start if it is the only node', async () => {
    const t = await start({}, 1);
    t.down(1);
    const copy = t.startCopy(1, withoutRaft(t.filesOf(1)), { voters: ['1@copy:7001'] });
    await expect(copy).rejects.toMatchObject({ code: 'RAFT_STATE_MISSING' });
  });
});

describe('a twin of a voter', () => {
  test.each(['leaderId', 'followerId'] as const)(
    'waits and names the first process, and takes over once that is gone: %s',
    async (role) => {
      const t = await start();
      await t.wait(1000);
      const id = t[role]();
      const { epoch } = t.node(id).raft;
      const twin = await t.startCopy(id, t.filesOf(id));
      await t.wait(10_000);
      expect(twin.waitingFor).toContain(`the other process of node ${id}, at n${id}:7001, to stop`);
      expect(t.node(id).raft.epoch).toBe(epoch);
      expect(t.cluster.isReady).toBe(true);

      t.cluster.kill(t.cluster.member(id), 'power');
      await t.until(() => twin.waitingFor === undefined);
      await t.until(() => twin.raft.voters.some(({ endpoint }) => endpoint?.host === 'copy'));
      expect(t.crashes()).toEqual([]);
    },
  );

  test('stays out of the election when the leader fails', async () => {
    const t = await start();
    const id = t.followerId();
    const twin = await t.startCopy(id, t.filesOf(id));
    const { epoch } = t.node(id).raft;
    await t.wait(200);
    t.down(t.leaderId());
    await t.until(() => t.cluster.controller !== undefined, 1000);
    await t.wait(5000);
    expect(twin.raft.epoch).toBeLessThanOrEqual(epoch);
    expect(twin.waitingFor).toContain('the other process');
  });

  test('waits if it is the old host that boots after a move', async () => {
    const t = await start();
    const id = t.followerId();
    t.down(id);
    const moved = await t.startCopy(id, t.filesOf(id));
    await t.until(() => moved.waitingFor === undefined, 5000);
    await t.wait(1000);
    t.launch(id);
    await t.wait(10_000);
    expect(t.node(id).waitingFor).toContain('at copy:7001');
    expect(moved.waitingFor).toBeUndefined();
  });
});

test('an outdated voters config is reported, and a second cluster that it creates is not ready', async () => {
  const t = await start({ voters: ['1@n1:7001'] });
  const admin = t.client.admin();
  for (const id of [2, 3]) {
    const voter = { id, directoryId: t.node(id).directoryId, endpoint: { host: `n${id}`, port: 7001 } };
    await t.world.settle(t.node(1).raft.changeVoters({ kind: 'add', voter }, 5000));
  }
  const advice = async () =>
    (await t.world.settle(describeFailureImpacts(admin, t.client.internalCluster()))).advice;
  expect(await advice()).toEqual([
    expect.stringMatching(/node 1 would create a second cluster.*List nodes 1, 2, 3 in "voters"/),
  ]);

  t.cluster.wipe(t.cluster.member(1));
  t.launch(1);
  await t.wait(5000);
  expect(t.node(1).waitingFor).toContain(`cluster ${t.node(2).clusterId} counts it as a member`);
  expect(t.logged('has created a second cluster')).toHaveLength(1);

  t.cluster.wipe(t.cluster.member(1));
  t.cluster.member(1).config = { voters: VOTERS };
  await t.up(1);
  await t.until(() => t.node(1).raft.isVoter, 120_000);
  expect(await advice()).toEqual([]);
});
