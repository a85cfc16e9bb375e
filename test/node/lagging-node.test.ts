/** A node whose metadata may be stale never reports anything as missing. */

import { expect, test } from 'vitest';
import '../../src/client/admin/operations.ts';
import '../../src/core/client/security.ts';
import { silentLogger } from '../../src/core/client/cluster/rpc.ts';
import { DescribeUserScramCredentials } from '../../src/core/protocol/messages/describe-user-scram-credentials.ts';
import { cursorText } from '../../src/http/cursor.ts';
import { registryErrors } from '../../src/schemas/registry/errors.ts';
import { SchemasTopic } from '../../src/schemas/registry/schemas-topic.ts';
import { startCluster } from '../../src/testing/index.ts';
import { simulated } from '../core/client/support/simulated.ts';
import { originOf } from '../http/support.ts';

test('without a quorum, nothing is reported as missing over HTTP', async () => {
  await using cluster = await startCluster({ nodes: 3, topics: [{ name: 't', partitions: 1 }] });
  const topicId = (await cluster.client().admin().describeTopics(['t']))[0]?.topicId ?? '';
  const cursor = cursorText({ topicId, checkpoint: `0.${'a'.repeat(16)}`, positions: new Map() });
  const positions = new Map([[0, { offset: 0, leaderEpoch: 0 }]]);
  const ofNewerTopic = cursorText({ topicId: 'AQEBAQEBAQEBAQEBAQEBAQ', positions });
  const statuses = () =>
    Promise.all(
      [
        'none/records?partition=0',
        't/records?partition=1',
        `t/records?cursor=${cursor}`,
        `t/records?partition=0&cursor=${ofNewerTopic}`,
      ].map(async (path) => (await fetch(`${originOf(cluster)}/v1/topics/${path}`)).status),
    );
  expect(await statuses()).toEqual([404, 404, 410, 410]);
  await Promise.all([cluster.node(2).kill(), cluster.node(3).kill()]);
  expect(await statuses()).toEqual([503, 503, 503, 503]);
}, 30_000);

/** Three nodes, of which one gets no metadata until `catchUpSoon`, and a client that can reach only that one. */
async function lagging() {
  const { world, cluster, program, run, wait } = await simulated(3);
  const controller = cluster.controller ?? expect.unreachable();
  const behind = cluster.nodes.find((member) => member !== controller) ?? expect.unreachable();
  const clientOf = (name: string, member: typeof behind) =>
    program(name, [cluster.bootstrap[cluster.nodes.indexOf(member)] ?? '']);
  const current = clientOf('current', controller).client;
  const { client, machine } = clientOf('app', behind);
  const others = cluster.nodes.filter((member) => member !== behind).map(({ machine }) => machine.name);
  world.network.cut('app', others);
  world.network.cut('current', behind.machine.name);
  // New topics get their replica elsewhere, so that writes do not wait for this node.
  const broker = cluster.nodes.indexOf(behind) + 1;
  await run(current.admin().alterConfigs({ broker }, { 'cordoned.log.dirs': '*' }));
  await wait(1000);
  const resume = world.network.stall(controller.machine.name, behind.machine.name);
  const catchUpSoon = () =>
    machine.platform.timers.set(800, () => {
      resume();
      world.network.heal();
    });
  return { run, current, client, machine, catchUpSoon };
}

test('a lagging node describes a new topic', async () => {
  const { run, current, client, catchUpSoon } = await lagging();
  await run(current.admin().createTopic({ name: 't', replicationFactor: 1 }));
  catchUpSoon();
  expect(await run(client.admin().describeTopics(['t']))).toMatchObject([{ name: 't' }]);
});

test('a lagging node describes the configs of a new topic', async () => {
  const { run, current, client, catchUpSoon } = await lagging();
  await run(current.admin().createTopic({ name: 't', replicationFactor: 1 }));
  catchUpSoon();
  expect(await run(client.admin().describeConfigs({ topic: 't' }))).not.toEqual([]);
});

test('a lagging node describes a new user', async () => {
  const { run, current, client, catchUpSoon } = await lagging();
  await run(current.admin().setPassword('ada', 'secret'));
  catchUpSoon();
  const request = { users: [{ name: 'ada' }] };
  const { results } = await run(client.internalCluster().sendHedged(DescribeUserScramCredentials, request));
  expect(results).toMatchObject([{ errorCode: 0 }]);
});

test('the registry of a lagging node finds the first schema', async () => {
  const { run, current, client, machine, catchUpSoon } = await lagging();
  await run(current.admin().createTopic({ name: '_schemas', partitions: 1, replicationFactor: 1 }));
  const topic = new SchemasTopic(
    client,
    { logger: silentLogger, timers: machine.platform.timers },
    { workMax: 1e6 },
  );
  const key = JSON.stringify({ keytype: 'SCHEMA', subject: 's', version: 1, magic: 1 });
  const value = JSON.stringify({ subject: 's', version: 1, id: 1, schema: '"long"', deleted: false });
  await run(current.producer().send({ topic: '_schemas', key, value }));
  catchUpSoon();
  const found = topic.read((state) => {
    if (state.subjects().length === 0) throw registryErrors.subjectNotFound('s');
    return state.subjects();
  });
  expect(await run(found)).toEqual(['s']);
});
