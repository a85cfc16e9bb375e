/** A former primary accepts nothing that belongs to the new one, and sends new clients there. */
import { describe, expect, it } from 'vitest';
import { ClientMachine } from '../../chaos/workloads/client-machine.ts';
import { OdradekClient } from '../../src/client/index.ts';
import { redirectOf } from '../../src/core/cluster/metadata/sections/freezes.ts';
import { nodeDigests } from '../../src/core/platform/crypto/digests.ts';
import { MirrorHeartbeat, MirrorTopics, NO_LEASE } from '../../src/mirrors/protocol/messages/mirror.ts';
import { RecoverTopic, TakeStandbyCut } from '../../src/mirrors/protocol/messages/standby.ts';
import { runMirror } from '../../src/mirrors/runner/mirror.ts';
import { promote } from '../../src/mirrors/runner/promote.ts';
import { RemoteCluster } from '../../src/mirrors/runner/remote-cluster.ts';
import { STANDBY_DEFAULTS } from '../../src/mirrors/runner/standby/follower.ts';
import { describeHeldCut } from '../../src/mirrors/runner/standby/held-cut.ts';
import { startCluster, type TestCluster } from '../../src/testing/index.ts';
import { http, originOf } from '../http/support.ts';
import { linkOf, type Scene, valuesIn } from './links.ts';
import { between } from './support.ts';

const ACL = {
  permission: 'allow',
  principal: 'User:ann',
  operation: 'read',
  resource: 'topic',
  name: 't',
} as const;

const config = {
  security: { acls: true, superUsers: ['User:ANONYMOUS'], clusterSecret: 'known to the nodes alone' },
};
const WITH_ACLS = { source: config, target: config };

const outcomeOf = (change: Promise<unknown>) =>
  change.then(
    () => 'accepted',
    (error: Error) => error.message,
  );

/** Switches to the target, and returns the address under which the source knows it. */
async function switchOver(scene: Scene): Promise<string> {
  const link = linkOf(scene, scene.source, scene.target);
  await link.run();
  await link.switchOver();
  return link.connect().target.address;
}

/** Gives the source an empty copy that belongs to the mirror `other` of a third cluster. */
async function copyInto({ operator }: Scene, name: string): Promise<void> {
  const { source } = operator.connect();
  const patterns = { include: [name], exclude: [] };
  await source.sendAny(MirrorHeartbeat, {
    mirror: 'other',
    epoch: NO_LEASE,
    holder: 'test',
    release: false,
    source: 'third:9092',
    sourceClusterId: 'third',
    topicPatterns: patterns,
    groupPatterns: patterns,
    replicationFactor: -1,
    notes: [],
    topics: [],
  });
  const lineage = { restoredMs: 0, origins: [] };
  const topic = { name, sourceTopicId: 'AAAAAAAAAAAAAAAAAAAABw', numPartitions: 1, configs: [], lineage };
  const { topics } = await source.sendAny(MirrorTopics, {
    mirror: 'other',
    epoch: NO_LEASE,
    topics: [topic],
  });
  expect(topics).toMatchObject([{ errorMessage: null }]);
}

describe('a cluster that has moved', () => {
  it(
    'keeps redirecting after the promotion of a recovered or unrelated copy',
    between(async (scene) => {
      const { source, target, sleep } = scene;
      await switchOver(scene);
      const back = linkOf(scene, target, source);
      await back.reverse();
      await target.admin.createTopic({ name: 'del' });
      await back.run();
      await target.admin.deleteTopics(['del']);
      await sleep(3_000);
      await back.connect().target.sendAny(RecoverTopic, { topic: 'del', newName: 'del.recovered' });
      await copyInto(scene, 'imported');
      for (const name of ['default.recovered', 'other']) {
        expect((await back.force({ name })).topics).toHaveLength(1);
        expect.soft(redirectOf(source.image()), name).toBeDefined();
      }
      await back.force();
      expect(source.image().freezes.size).toBe(0);
    }),
  );

  it.each(['is cut off', 'has restarted', 'was paused'])(
    'is not left again through a node that %s during the failback',
    (how) =>
      between(
        async (scene) => {
          const { world, source, target, sleep } = scene;
          // It would follow the planned switch, and could not follow the forced one.
          await source.client.close();
          await switchOver(scene);
          const back = linkOf(scene, target, source);
          await back.reverse();
          await back.run();
          const outdated = source.cluster.member(3);
          const hosts = source.cluster.nodes.map(({ machine }) => machine.name);
          world.network.firewall.add(
            ({ from, to }) =>
              hosts.includes(from) && hosts.includes(to) && (from === hosts[2]) !== (to === hosts[2]),
          );
          if (how === 'was paused') outdated.machine.pause();
          await sleep(15_000);
          await back.force();
          if (how === 'has restarted') {
            source.cluster.hold(outdated, 'process');
            source.cluster.release(outdated);
          }
          await sleep(2_000);
          expect(outdated.node && redirectOf(outdated.node.store.image)).toBeDefined();

          const client = new ClientMachine(
            world,
            'application',
            source.cluster.bootstrap.toReversed(),
          ).client();
          const value = new TextEncoder().encode('after');
          const sent = client.producer().send({ topic: 't', partition: 0, value });
          // It resumes before the client tries another node, and has not yet noticed that it is fenced.
          if (how === 'was paused') await sleep(50).then(() => outdated.machine.resume());
          await sent;
          expect(client.internalCluster().nodes.clusterId).toBe(
            source.cluster.member(1).node?.raft.clusterId,
          );
        },
        { sourceNodes: 3, source: { limits: { raftSnapshotEntries: 10 } } },
      )(),
  );

  it(
    'rejects the changes of tools, also after the reversal, and can be switched back',
    between(
      async (scene) => {
        const { source, target } = scene;
        await source.admin.setPassword('ann', 'a long password');
        await source.admin.createAcls([ACL]);
        await source.write('t', 'a');
        await source.commit('g', 't', 1);
        const address = await switchOver(scene);
        const { admin, write, commit } = source.toolOf();
        const always = {
          topic: () => admin.createTopic({ name: 'new' }),
          record: () => write('t', 'lost'),
          user: () => admin.setPassword('bob', 'a long password'),
          sessions: () => admin.endSessions('User:ann'),
          acl: () => admin.createAcls([{ ...ACL, principal: 'User:bob' }]),
          revocation: () => admin.deleteAcls({ principal: 'User:ann' }),
          quota: () => admin.alterQuotas({ user: 'ann' }, { producer_byte_rate: 1000 }),
          groupConfig: () => admin.alterConfigs({ group: 'q' }, { 'share.record.lock.duration.ms': '20000' }),
        };
        const untilReversed = {
          partitions: () => admin.createPartitions('t', 2),
          config: () => admin.alterConfigs('t', { 'retention.ms': '1000000' }),
          deletion: () => admin.deleteTopics(['t']),
          offsets: () => commit('g', 't', 0),
          group: () => admin.deleteGroups(['g']),
          records: () => admin.deleteRecords([{ topic: 't', partition: 0, offset: 1 }]),
        };
        const expectRejected = async (changes: Record<string, () => Promise<unknown>>) => {
          const { clock } = scene.operator.host.machine.platform;
          const startMs = clock.monotonicMs();
          for (const [name, change] of Object.entries(changes))
            expect.soft(await outcomeOf(change()), name).toContain(address);
          expect.soft(clock.monotonicMs() - startMs).toBeLessThan(5_000);
        };
        await expectRejected({ ...always, ...untilReversed });
        await admin.alterConfigs('t', { 'min.insync.replicas': '2' });
        const operator = { ...ACL, principal: 'User:mirror' };
        await admin.createAcls([
          operator,
          {
            permission: 'allow',
            principal: 'User:mirror',
            operation: 'alter',
            resource: 'cluster',
            name: 'kafka-cluster',
          },
        ]);

        const back = linkOf(scene, target, source);
        await back.reverse();
        await back.run();
        await expectRejected(always);
        await admin.setPassword('mirror', 'a rotated password');
        await target.admin.createTopic({ name: 'there' });
        await target.write('there', 'b');
        await scene.sleep(2_000);
        await back.switchOver();
        expect(await valuesIn(source.toolOf(), 'there')).toEqual(['b']);
        for (const change of Object.values(always)) await change();
      },
      { ...WITH_ACLS, sourceNodes: 3 },
    ),
  );

  it(
    'sends the first admin call of a new client to the new primary',
    between(async (scene) => {
      const { source, target, world } = scene;
      await switchOver(scene);
      await target.admin.createTopic({ name: 'u' });
      await target.admin.setPassword('ann', 'a long password');
      const { network: dialer, clock, timers, random, logger } = world.node('app').platform;
      const ports = { dialer, clock, timers, random, logger, digests: nodeDigests };
      const fresh = () =>
        new OdradekClient({ bootstrap: source.cluster.bootstrap }, ports).admin({ timeoutMs: 5_000 });
      const expectRedirected = async () => {
        expect.soft(await fresh().listTopics()).toMatchObject([{ name: 't' }, { name: 'u' }]);
        expect(await fresh().describeTopics(['u'])).toMatchObject([{ name: 'u' }]);
        expect(await fresh().listUsers()).toEqual(await target.admin.listUsers());
        expect((await fresh().describeCluster()).clusterId).toBe(
          (await target.admin.describeCluster()).clusterId,
        );
        await fresh().createAcls([ACL]);
        expect(await target.admin.deleteAcls({})).toHaveLength(1);
      };
      await expectRedirected();
      const back = linkOf(scene, target, source);
      await back.reverse();
      await back.run();
      await expectRedirected();
    }, WITH_ACLS),
  );

  it('and a standby reject HTTP writes at once, and a retry is then replayed', async () => {
    await using east = await startCluster({ topics: [{ name: 't', partitions: 1 }] });
    await using west = await startCluster();
    const remote = (cluster: TestCluster) =>
      new RemoteCluster(
        [cluster.bootstrap],
        cluster.client({ clientId: 'odradek-mirror' }).internalCluster().runtime,
      );
    const connect = () => ({ source: remote(east), target: remote(west), name: 'default' });
    const post = (cluster: TestCluster, path: string) =>
      http(`${originOf(cluster)}/v1/${path}`, { value: 1 }, { 'idempotency-key': 'k' });
    const register = async (cluster: TestCluster, subject = 's') => {
      const response = await fetch(`${originOf(cluster)}/registry/subjects/${subject}/versions`, {
        method: 'POST',
        headers: { 'content-type': 'application/json' },
        body: JSON.stringify({ schema: '"string"' }),
      });
      return `${response.status} ${await response.text()}`;
    };
    const first = await post(east, 'topics/t/records');
    const [sides, stop, all] = [connect(), new AbortController(), { include: ['*'], exclude: [] }];
    const options = {
      topics: all,
      groups: all,
      holder: 'test',
      standby: STANDBY_DEFAULTS,
      signal: stop.signal,
    };
    const running = runMirror({ ...connect(), ...options, logger: sides.source.runtime.logger });
    try {
      await expect.poll(async () => (await describeHeldCut(sides.target, 'default'))?.isWhole).toBe(true);
      expect.soft((await post(west, 'topics/t/records')).status).toBe(503);
      expect
        .soft(await register(west))
        .toMatch(/^503 .*is a standby.*register schemas on the source at [^ ]+$/);
      expect(await register(east)).toMatch(/^200 /);
      await expect
        .poll(async () => (await fetch(`${originOf(west)}/registry/subjects`)).json())
        .toEqual(['s']);
      expect.soft(await register(west, 'other')).toMatch(/^503 .*read-only mirror/);
      await promote({ ...sides, timeoutMs: 10_000 });
    } finally {
      stop.abort();
      await running;
    }
    const moved = `the cluster has moved to ${sides.target.address}`;
    expect.soft(await register(east, 'other')).toMatch(new RegExp(`^503 .*${moved}`));
    for (const path of ['topics/new/records', 'queues/q/jobs', 'topics/t/records']) {
      const { status, body } = await post(east, path);
      expect([status, body.error?.message]).toEqual([503, `nothing was written, because ${moved}`]);
    }
    expect((await post(west, 'topics/t/records')).text).toBe(first.text);
  });
});

describe('a failback', () => {
  it(
    'takes a recovered copy along',
    between(async (scene) => {
      const { source, target, sleep } = scene;
      await source.admin.createTopic({ name: 'del' });
      await source.write('del', 'a');
      const link = linkOf(scene, source, target);
      await link.run();
      await source.admin.deleteTopics(['del']);
      await sleep(2_000);
      await link.switchOver();
      await link.connect().target.sendAny(RecoverTopic, { topic: 'del', newName: 'del.recovered' });
      const back = linkOf(scene, target, source);
      await back.reverse();
      await back.run();
      await promote({ ...back.connect(), timeoutMs: 10_000, isDryRun: true });
      expect(target.image().topicByName('del.recovered')?.isMirrored).toBe(true);
      await back.switchOver();
      await source.toolOf().write('del.recovered', 'b');
      expect((await link.reverse()).topics).toContainEqual(
        expect.objectContaining({ name: 'del.recovered', outcome: 'continued', offsets: [1] }),
      );
      await link.run();
      expect(await valuesIn(target.toolOf(), 'del.recovered')).toEqual(['a', 'b']);
      expect(await link.differences()).toEqual([]);
    }),
  );

  it(
    'freezes nothing while another mirror writes to the source, and names the remedy',
    between(async (scene) => {
      const { source, target } = scene;
      const link = linkOf(scene, source, target);
      await link.run();
      await copyInto(scene, 'imported');
      await scene.sleep(3_000);
      await expect(link.switchOver()).rejects.toThrow(
        /^nothing was frozen.*other.*\(imported\).*promote --name other --from SOURCE --bootstrap wss?:\/\/\w/,
      );
      expect(source.image().freezes.size).toBe(0);
    }),
  );

  it(
    'leaves no hold on the former primary if the first mirror takes one more cut',
    between(async (scene) => {
      const { source, target } = scene;
      await switchOver(scene);
      const back = linkOf(scene, target, source);
      await back.reverse();
      await back.run();
      const all = { include: ['*'], exclude: [] };
      const sides = scene.operator.connect();
      await sides.target.refresh();
      await sides.source.sendAny(TakeStandbyCut, {
        name: 'default',
        targetClusterId: sides.target.clusterId,
        holdMs: STANDBY_DEFAULTS.holdMs,
        topicPatterns: all,
        groupPatterns: all,
        baseId: '',
      });
      await scene.sleep(2_000);
      expect([source, target].map(({ image }) => image().standbys.size)).toEqual([0, 1]);
    }),
  );

  it.each([0, 1])('warns only of deleted offsets that had records (%i)', (lost) =>
    between(async (scene) => {
      const { source, target } = scene;
      await source.write('t', 'a', 'b');
      const link = linkOf(scene, source, target);
      await (await link.run()).kill();
      const resumeOffset = (await link.force()).failover?.resumeOffsets.t?.[0] ?? 0;
      const back = linkOf(scene, target, source);
      await back.reverse();
      await target.write('t', 'c', 'd');
      await target.admin.deleteRecords([{ topic: 't', partition: 0, offset: resumeOffset + lost }]);
      await back.run();
      const [status] = await source.admin.describeMirrors();
      const warning = expect.stringContaining(`offsets ${resumeOffset} to ${resumeOffset} before`);
      expect(status?.topics[0]?.warnings).toEqual(lost ? [warning] : []);
    })(),
  );
});
