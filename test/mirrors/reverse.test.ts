/** The reversal of a link, after which the former primary is the standby. */

import { describe, expect, test } from 'vitest';
import { reverse, whyNotContinued } from '../../src/mirrors/runner/reverse.ts';
import { linkOf, type Scene, type Side, savedIn, valuesIn, withInterruptions } from './links.ts';
import { between } from './support.ts';

const COMPACTED = { 'cleanup.policy': 'compact', 'segment.ms': 100, 'min.cleanable.dirty.ratio': 0 };
const WITH_ACLS = {
  security: { acls: true, clusterSecret: 'known to the nodes alone', superUsers: ['User:ANONYMOUS'] },
};
const idOf = ({ image }: Side, topic: string) => image().topicIds.get(topic);

/** Promotes the target by force, after `diverge` has changed the source. Returns the link in the other direction. */
async function failedOver(scene: Scene, diverge: () => Promise<unknown>, holdMs?: number) {
  const { source, target } = scene;
  const link = linkOf(scene, source, target);
  await (await link.run(holdMs === undefined ? {} : { holdMs })).kill();
  await diverge();
  await link.force();
  return linkOf(scene, target, source);
}

describe('a reversal', () => {
  test.each(['forced', 'planned'])('follows the access that was revoked since a %s promotion', (kind) =>
    between(
      async (scene) => {
        const { source, target } = scene;
        const reading = (user: string) =>
          ({
            permission: 'allow',
            principal: `User:${user}`,
            operation: 'read',
            resource: 'topic',
            name: 't',
          }) as const;
        const state = ({ image }: Side) => ({
          users: [...new Set(Array.from(image().scramCredentials.values(), ({ user }) => user))].sort(),
          acls: Array.from(image().acls.values(), ({ principal }) => principal).sort(),
          quotas: image().clientQuotas.size,
          groups: [...image().groups.keys()],
        });
        const operating = {
          ...reading('operator'),
          operation: 'alter',
          resource: 'cluster',
          name: 'kafka-cluster',
        } as const;
        for (const user of ['leaver', 'operator', 'stayer']) await source.admin.setPassword(user, 'secret-1');
        await source.admin.createAcls([reading('leaver'), reading('stayer'), operating]);
        for (const group of ['old', 'current']) await source.commit(group, 't', 0);
        await source.admin.alterQuotas({ user: 'leaver' }, { producer_byte_rate: 1_000 });
        const link = linkOf(scene, source, target);
        const mirror = await link.run();
        if (kind === 'forced') await mirror.kill();
        await (kind === 'forced' ? link.force() : link.switchOver());
        await scene.sleep(3_000);
        await target.admin.deleteGroups(['old']);
        for (const user of ['leaver', 'operator']) await target.admin.deleteUser(user);
        for (const acl of [reading('leaver'), operating]) await target.admin.deleteAcls(acl);
        await target.admin.alterQuotas({ user: 'leaver' }, { producer_byte_rate: null });

        const back = linkOf(scene, target, source);
        await back.reverse();
        await back.run();

        const expected = {
          users: ['operator', 'stayer'],
          acls: ['User:operator', 'User:stayer'],
          quotas: 0,
          groups: ['current'],
        };
        expect(state(source)).toEqual(expected);
        expect(source.image().standbys.size).toBe(0);
        expect(source.image().mirrors.get('default')?.notes.join()).toContain('removal of the user operator');
        await back.switchOver();
        expect(state(source)).toEqual(expected);
      },
      { source: WITH_ACLS, target: WITH_ACLS },
    )(),
  );

  test(
    'keeps the topics through forced and planned round trips, and saves each tail',
    between(async (scene) => {
      let [primary, standby] = [scene.source, scene.target];
      await primary.admin.createTopic({ name: 'c', configs: COMPACTED });
      let mirror = await linkOf(scene, primary, standby).run();
      const ids = () => [scene.source, scene.target].flatMap((side) => [idOf(side, 't'), idOf(side, 'c')]);
      const first = ids();
      const kept: string[] = [];
      for (const [round, isForced] of [true, true, false, true, false, false].entries()) {
        const link = linkOf(scene, primary, standby);
        const tool = primary.toolOf();
        kept.push(`kept${round}`);
        for (const topic of ['t', 'c']) await tool.write(topic, `kept${round}`);
        await tool.commit('g', 't', 1);
        if (isForced) {
          await scene.sleep(1_000);
          await mirror.kill();
          for (const topic of ['t', 'c']) await tool.write(topic, 'lost');
          await tool.commit('g', 't', 0);
          await link.force();
        } else await link.switchOver();
        [primary, standby] = [standby, primary];
        const back = linkOf(scene, primary, standby);
        const { topics, saved, warnings } = await back.reverse();
        expect(topics.map(({ name, outcome }) => `${name} ${outcome}`)).toEqual([
          'c continued',
          't continued',
        ]);
        expect({ counts: saved.counts, warnings }).toEqual({
          counts: isForced ? { c: 1, t: 1 } : {},
          warnings: [],
        });
        mirror = await back.run();
        expect((await back.reverse()).topics).toEqual([]);
        for (const topic of ['t', 'c']) expect(await valuesIn(standby.toolOf(), topic)).toEqual(kept);
        expect(await standby.toolOf().offsetOf('g')).toBeGreaterThan(0);
        expect(await back.differences()).toEqual([]);
      }
      expect(ids()).toEqual(first);
    }),
    120_000,
  );

  test(
    'continues a topic whose last shared record is deleted while it is compared',
    between(async (scene) => {
      const { source, target } = scene;
      await source.write('t', 'a');
      const back = await failedOver(scene, async () => {});
      const sides = back.connect();
      const offsetOf = sides.source.offsetOf.bind(sides.source);
      sides.source.offsetOf = async (at, which) => {
        const offset = await offsetOf(at, which);
        if (which === 'start') await target.admin.deleteRecords([{ topic: 't', partition: 0, offset: 1 }]);
        return offset;
      };
      const { topics } = await reverse(sides);
      expect(topics.map(({ outcome }) => outcome)).toEqual(['continued']);
    }),
  );

  test(
    'ends the transactions that the former primary began, and can be repeated after each step',
    between(
      async (scene) => {
        const { source, target } = scene;
        await source.write('t', 'a');
        const straddling = await source.begin('t', 'early');
        const back = await failedOver(scene, async () => {
          await straddling.commit();
          await scene.sleep(200);
          await source.write('t', 'lost');
        });
        await target.write('t', 'b');
        const down = source.cluster.member(2);
        source.cluster.hold(down, 'power');
        expect(await withInterruptions(back.connect, reverse)).toBe(4);
        await back.run();
        expect(source.image().standbys.size).toBe(0);
        source.cluster.release(down);
        await scene.sleep(5_000);
        source.cluster.hold(source.cluster.member(1), 'power');
        await scene.sleep(10_000);
        expect(await source.lines('t')).toEqual(await target.lines('t'));
        expect(await valuesIn(source, 't')).toEqual(['a', 'b']);
        const side = (await source.admin.listTopics()).find(({ name }) => name.startsWith('__diverged.'));
        expect(await savedIn(source, side?.name)).toEqual(['t@3:lost']);
        expect(await back.differences()).toEqual([]);
      },
      { sourceNodes: 3 },
    ),
  );

  test(
    'copies again only the topics that cannot continue, and says why',
    between(async (scene) => {
      const { source, target, sleep } = scene;
      const names = ['gone-here', 'gone-there', 'recreated', 'purged-here', 'purged-there', 'grown'];
      for (const name of names) await source.admin.createTopic({ name });
      await source.admin.createTopic({ name: 'compacted', configs: COMPACTED });
      for (const name of [...names, 'compacted']) await source.write(name, 'a', 'b');
      const diverge = async () => {
        await source.admin.deleteTopics(['gone-here']);
        await source.admin.createTopic({ name: 'new-here' });
        for (const name of ['new-here', 'gone-there', 'recreated', 'compacted'])
          await source.write(name, 'a');
        await source.admin.deleteRecords([{ topic: 'purged-here', partition: 0, offset: 1 }]);
        await source.admin.createPartitions('grown', 2);
        await sleep(90_000);
      };
      const back = await failedOver(scene, diverge, 20_000);
      await target.admin.deleteTopics(['gone-there', 'recreated']);
      for (const name of ['recreated', 'new-there']) await target.admin.createTopic({ name });
      for (const name of ['recreated', 'new-there', 'purged-there']) await target.write(name, 'c');
      const [end] = await target.admin.listOffsets([{ topic: 'purged-there', partition: 0 }], 'latest');
      await target.admin.deleteRecords([
        { topic: 'purged-there', partition: 0, offset: (end?.offset ?? 0) - 1 },
      ]);
      const planned = await back.reverse({ isDryRun: true });
      expect(source.image().topicByName('t')?.isMirrored).toBeUndefined();
      const reversal = await back.reverse();
      expect(reversal).toEqual(planned);
      expect(reversal.topics.map(({ name, outcome, cause }) => `${name} ${outcome}: ${cause}`)).toEqual([
        'compacted copied again: this cluster may have compacted it beyond the cut',
        'gone-there deleted: the new primary has no such topic',
        'grown copied again: it has more partitions than on the new primary',
        'new-here deleted: the new primary has no such topic',
        'purged-here copied again: this cluster has deleted records that the new primary keeps',
        'purged-there continued: null',
        'recreated copied again: the new primary has another topic of this name',
        't continued: null',
      ]);
      expect(await savedIn(source, reversal.saved.topic)).toEqual([
        'compacted@2:a',
        'gone-there@2:a',
        'new-here@0:a',
        'recreated@2:a',
      ]);
      await back.run();
      await sleep(5_000);
      for (const { name } of await target.admin.listTopics())
        expect([name, await source.lines(name)]).toEqual([name, await target.lines(name)]);
    }),
  );

  test(
    'resets the jobs of a queue to their state on the new primary',
    between(async (scene) => {
      const { source, target, sleep } = scene;
      const queue = source.client.queue<string>('q');
      for (const value of ['a', 'b']) await queue.add(value);
      await queue.add('delayed', { delayMs: 200_000 });
      const back = await failedOver(scene, async () => {
        await queue.add('lost');
        await queue.add('lost and delayed', { delayMs: 200_000 });
        const worker = queue.work(() => {});
        await sleep(3_000);
        await worker.close();
      });
      await target.client.queue<string>('q').add('c');
      await back.reverse();
      await (await back.run()).kill();
      await back.force();
      const ran: string[] = [];
      queue.work(({ value }) => void ran.push(value));
      await sleep(220_000);
      expect(ran.sort()).toEqual(['a', 'b', 'c', 'delayed']);
    }),
  );

  test(
    'drops the tiered objects that hold the tail, and copies their earlier records again',
    between(
      async (scene) => {
        const { source, target, sleep } = scene;
        const configs = { 'remote.storage.enable': true, 'local.retention.ms': 100 };
        await source.admin.createTopic({ name: 'tiered', configs });
        await source.write('tiered', 'a');
        await sleep(40_000);
        await source.write('tiered', 'b');
        const back = await failedOver(scene, async () => {
          await source.write('tiered', 'lost');
          await sleep(40_000);
        });
        await target.write('tiered', 'c');
        expect(
          source.cluster.member(1).node?.logs.get(idOf(source, 'tiered') ?? '', 0)?.localLogStartOffset,
        ).toBe(3);
        const { topics, saved } = await back.reverse();
        expect(topics.find(({ name }) => name === 'tiered')).toMatchObject({
          outcome: 'continued',
          offsets: [1],
        });
        expect(await savedIn(source, saved.topic)).toEqual(['tiered@2:lost']);
        await back.run();
        await sleep(60_000);
        expect(await source.lines('tiered')).toEqual(await target.lines('tiered'));
        expect(await valuesIn(source, 'tiered')).toEqual(['a', 'b', 'c']);
      },
      {
        source: {
          tieredStorage: { url: 's3://tier' },
          limits: { tieredUploadIntervalMs: 20_000, retentionCheckMs: 1_000 },
        },
      },
    ),
  );

  test(
    'never turns the primary into a copy',
    between(async (scene) => {
      const { source, target } = scene;
      const [link, back] = [linkOf(scene, source, target), linkOf(scene, target, source)];
      const mirror = await link.run();
      await expect(link.reverse()).rejects.toThrow('has no mirror "default"');
      await expect(back.reverse()).rejects.toThrow('t is still a read-only copy');
      await mirror.kill();
      await link.force();
      await back.reverse();
      await (await back.run()).kill();
      await back.force();
      await expect(back.reverse()).rejects.toThrow('swap --from and --bootstrap');
      await source.write('t', 'still writable');
    }),
  );
});

test('a compacted topic is copied again if tombstones may have expired, and retention is no reason to', () => {
  const log = {
    startOffset: 0,
    endOffset: 9,
    compactedOffset: 0,
    deleteRetentionMs: 100,
    retainedOffset: 0,
    rewindOffset: 5,
  };
  const why = (own: object, source: object, promotedMsAgo = 0) =>
    whyNotContinued({
      sharedOffset: 5,
      own: { ...log, ...own },
      source: { ...log, ...source },
      promotedMsAgo,
      isHeld: true,
    });
  expect(why({}, { compactedOffset: 6 }, 99)).toBeUndefined();
  expect(why({}, { compactedOffset: 5 }, 100)).toBeUndefined();
  expect(why({}, { compactedOffset: 6 }, 100)).toContain('tombstones');
  expect(why({ startOffset: 3 }, { retainedOffset: 3 })).toBeUndefined();
  expect(why({ startOffset: 6 }, { retainedOffset: 9 })).toContain('has deleted records');
});
