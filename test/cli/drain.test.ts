/** The commands that move partitions report success only for replicas that have arrived. */

import { randomBytes } from 'node:crypto';
import { afterEach, expect, test, vi } from 'vitest';
import { COPY_RATE } from '../../src/cli/execute-reassignments.ts';
import * as interrupt from '../../src/cli/interrupt.ts';
import { Admin } from '../../src/client/admin/admin.ts';
import { startCluster, type TestCluster } from '../../src/testing/index.ts';
import { security } from '../core/server/support/owner.ts';
import { oauthBearer, tokenOf } from '../http/support.ts';
import { odradek } from './support/in-process.ts';

afterEach(() => {
  vi.restoreAllMocks();
  vi.unstubAllEnvs();
});

async function createOnNode2(admin: Admin, topic: string): Promise<void> {
  await admin.createTopic({ name: topic, partitions: 1, replicationFactor: 1 });
  await admin.alterPartitionReassignments([{ topic, partition: 0, replicas: [2] }]);
  await expect.poll(() => admin.listPartitionReassignments(), { timeout: 10_000 }).toEqual([]);
}

test('an interrupted or repeated drain, rebalance or move waits for the moves in progress', async () => {
  await using cluster = await startCluster({ nodes: 3 });
  const admin = cluster.client().admin();
  await createOnNode2(admin, 't');
  const records = Array.from({ length: 16 }, () => ({ topic: 't', value: randomBytes(2 ** 19) }));
  await cluster.client().producer().sendMany(records);
  await admin.alterConfigs({ broker: 3 }, { [COPY_RATE]: 2 ** 17 });
  await admin.alterPartitionReassignments([{ topic: 't', partition: 0, replicas: [3] }]);
  expect(await admin.planDrain(2)).toMatchObject([{ currentReplicas: [2], replicas: [3] }]);
  const interruption = vi.spyOn(interrupt, 'interruption').mockReturnValue(AbortSignal.abort());
  for (const line of ['topics move t --to 3', 'cluster rebalance', 'cluster drain 2'])
    expect(await odradek(cluster, line)).toContain('failed: interrupted');
  interruption.mockReturnValue(new AbortController().signal);
  await admin.alterConfigs({ broker: 3 }, { [COPY_RATE]: null });
  expect(await odradek(cluster, 'cluster drain 2')).toContain('Node 2 holds no partitions');
  expect((await admin.countReplicas()).get(2)).toEqual({ total: 0, hidden: 0 });
}, 30_000);

/** Gives node 2 the topics `seen` and `secret`, and makes commands run as a principal that may describe only the first. */
async function withSecretTopic(config: object): Promise<TestCluster> {
  const cluster = await startCluster({
    nodes: 3,
    config: { ...config, security: { ...security, oauthBearer } },
  });
  vi.spyOn(interrupt, 'interruption').mockReturnValue(new AbortController().signal);
  const admin = cluster.client({ sasl: { token: () => tokenOf('admin') } }).admin();
  for (const name of ['seen', 'secret']) await createOnNode2(admin, name);
  await admin.createAcls([
    {
      principal: 'User:ops',
      resource: 'cluster',
      name: 'kafka-cluster',
      operation: 'all',
      permission: 'allow',
    },
    { principal: 'User:ops', resource: 'topic', name: 'seen', operation: 'all', permission: 'allow' },
  ]);
  vi.stubEnv('ODRADEK_TOKEN', await tokenOf('ops'));
  return cluster;
}

test('the controller also drains the topics that the principal may not describe', async () => {
  await using cluster = await withSecretTopic({});
  expect(await odradek(cluster, 'cluster drain 2')).toMatch(/Moved 2 .*Node 2 holds no partitions/s);
}, 30_000);

test('below feature level 26, a drain fails while the node has replicas of such a topic', async () => {
  await using cluster = await withSecretTopic({ catalogueVersion: 25 });
  expect(await odradek(cluster, 'cluster drain 2')).toMatch(
    /Moving 1 .*failed: do not stop node 2.*may not describe/s,
  );
  expect(await odradek(cluster, 'cluster drain 2')).toMatch(/^failed: .*may not describe/);
  const described = await odradek(cluster, 'cluster describe');
  expect(described).toMatch(/^ +2 .* draining /m);
  expect(described).not.toContain('nothing is lost');
  // Nodes of release 1.0.0 do not count replicas.
  vi.spyOn(Admin.prototype, 'countReplicas').mockResolvedValue(new Map());
  expect(await odradek(cluster, 'cluster drain 2')).toContain('failed: do not stop node 2');
  vi.stubEnv('ODRADEK_TOKEN', await tokenOf('admin'));
  expect(await odradek(cluster, 'cluster drain 2')).toContain('Node 2 holds no partitions');
}, 30_000);

test('"cluster add" lets a removed node join again', async () => {
  await using cluster = await startCluster({ nodes: 3 });
  const admin = cluster.client().admin();
  const brokerIds = async () => (await admin.describeCluster()).brokers.map(({ id }) => id).sort();
  await admin.removeVoter({ id: 3 });
  await cluster.node(3).stop();
  expect(await odradek(cluster, 'cluster unregister 3')).toContain('no longer part of the cluster');
  await expect.poll(brokerIds).toEqual([1, 2]);
  expect(await odradek(cluster, 'cluster add 7')).toBe('failed: there is no node 7');
  expect(await odradek(cluster, 'cluster add 3')).toContain('Node 3 may join the cluster again');
  await cluster.node(3).start();
  await expect.poll(brokerIds).toEqual([1, 2, 3]);
}, 30_000);
