/** The report on what a failure would affect, from running nodes. */
import { afterEach, expect, test, vi } from 'vitest';
import { SimCluster } from '../../chaos/cluster/sim-cluster.ts';
import { SimWorld } from '../../chaos/sim/world.ts';
import { ClientMachine } from '../../chaos/workloads/client-machine.ts';
import { failureImpactText } from '../../src/cli/failure-impact-text.ts';
import { describeFailureImpacts } from '../../src/core/client/admin/health/redundancy.ts';
import { ERROR_CODE } from '../../src/core/protocol/errors/errors.ts';
import { startCluster } from '../../src/testing/index.ts';
import { security } from '../core/server/support/owner.ts';
import { oauthBearer, tokenOf } from '../http/support.ts';

afterEach(() => void vi.restoreAllMocks());

test.each([24, 26])(
  'at feature level %i, the report follows a rack through its replacement',
  async (catalogueVersion) => {
    const world = new SimWorld({ seed: 1 });
    const cluster = new SimCluster(world, 4, { catalogueVersion });
    for (const member of cluster.nodes) member.config = { rack: 'abca'[member.id - 1] as string };
    cluster.startAll();
    expect(await world.runUntil(() => cluster.isReady, 10_000)).toBe(true);
    const client = new ClientMachine(world, 'client', cluster.bootstrap).client();
    const admin = client.admin();
    const report = async () => {
      await world.run(world.nowMs + 15_000);
      return failureImpactText(await world.settle(describeFailureImpacts(admin, client.internalCluster())));
    };
    const moveTo = (replicas: number[]) =>
      world.settle(admin.alterPartitionReassignments([{ topic: 't', partition: 0, replicas }]));
    await world.settle(
      admin.createTopic({ name: 't', partitions: 1, configs: { 'min.insync.replicas': 2 } }),
    );
    expect(await report()).toContain('nothing is lost');

    cluster.hold(cluster.member(3), 'process');
    await report();
    await moveTo([1, 2, 4]);
    expect(await report()).toContain(
      'To tolerate a failure, run "odradek cluster remove 3", or start node 3',
    );

    cluster.release(cluster.member(3));
    expect((await report()).split('\n')).toEqual([
      'If rack a (nodes 1, 4) fails:',
      '  Stops accepting writes: topic t.',
      'To tolerate the failure of a rack, run "odradek cluster scale".',
    ]);
    await moveTo([1, 2, 3]);
    expect(await report()).toContain('nothing is lost');
  },
);

test('the report counts the topics that the principal may not describe, and does not name them', async () => {
  await using cluster = await startCluster({ nodes: 3, config: { security: { ...security, oauthBearer } } });
  const clientOf = (user: string) => cluster.client({ sasl: { token: () => tokenOf(user) } });
  const admin = clientOf('admin').admin();
  for (const name of ['seen', 'secret-a', 'secret-b'])
    await admin.createTopic({ name, partitions: 1, configs: { 'min.insync.replicas': 3 } });
  const allow = { principal: 'User:ops', operation: 'describe', permission: 'allow' } as const;
  await admin.createAcls([{ ...allow, resource: 'cluster', name: 'kafka-cluster' }]);
  const ops = clientOf('ops');
  const report = () => describeFailureImpacts(ops.admin(), ops.internalCluster());
  const text = async () => failureImpactText(await report());
  await expect.poll(text).toContain('Stops accepting writes: 3 topics that this principal may not describe.');
  expect(JSON.stringify(await report())).not.toMatch(/secret|seen/);

  await admin.createAcls([{ ...allow, resource: 'topic', name: 'seen' }]);
  await expect
    .poll(text)
    .toMatch(/topic seen; 2 topics that.*topics alter seen --config min.insync.replicas=2/s);
  expect(JSON.stringify(await report())).not.toContain('secret');
});

test('below feature level 26, the client computes the report, which is green only if the cluster tolerates a failure', async () => {
  await using cluster = await startCluster({ nodes: 3, topics: ['a'], config: { catalogueVersion: 25 } });
  const client = cluster.client();
  const admin = client.admin();
  const advice = async () => (await describeFailureImpacts(admin, client.internalCluster())).advice.join();
  await expect.poll(advice).toBe('');

  const [topic] = await admin.describeTopics(['a']);
  vi.spyOn(admin, 'describeTopics').mockResolvedValueOnce([
    { ...topic, partitions: [{ ...topic.partitions[0], leader: undefined, isr: [] }] },
  ]);
  expect(await advice()).toContain('already offline: 1');

  const quorum = await admin.describeQuorum();
  vi.spyOn(admin, 'bestEffort').mockResolvedValueOnce({
    ...quorum,
    currentVoters: quorum.currentVoters.with(2, { ...quorum.currentVoters[2], lastResponseMsAgo: 5_000 }),
    observers: quorum.currentVoters.slice(2),
  });
  expect(await advice()).toContain('lost its disk');

  await admin.alterConfigs('a', { 'min.insync.replicas': 3 });
  await expect.poll(advice).toContain('lower min.insync.replicas');

  const denied = cluster.client().internalCluster();
  vi.spyOn(denied, 'sendHedged').mockResolvedValue({
    results: [{ resourceName: 'a', configs: [], errorCode: ERROR_CODE.TOPIC_AUTHORIZATION_FAILED }],
  });
  expect(await describeFailureImpacts(admin, denied)).toEqual({
    impacts: null,
    domainImpacts: null,
    advice: [expect.stringContaining('configs of topic a')],
  });
});
