/** The forced promotion of a standby. */

import { describe, expect, test } from 'vitest';
import { string, UnrecoverableError } from '../../src/client/index.ts';
import { remoteLogIn } from '../../src/core/cluster/metadata/sections/remote-logs.ts';
import { MirrorTopics } from '../../src/mirrors/protocol/messages/mirror.ts';
import { promote } from '../../src/mirrors/runner/promote.ts';
import { count, streams } from '../../src/streams/index.ts';
import { linkOf, type Scene, type Side, savedIn, valuesIn, withInterruptions } from './links.ts';
import { between } from './support.ts';

const RESUME = 2e9;

/** Leaves the standby with `a`, `b` and the start of a transaction in its cut, and further records beyond it. */
async function withTail(scene: Scene) {
  const { source, target } = scene;
  const link = linkOf(scene, source, target);
  await source.write('t', 'a', 'b');
  await source.commit('g', 't', 1);
  const straddling = await source.begin('t', 'early');
  const mirror = await link.run();
  await mirror.stallCuts();
  await straddling.send({ topic: 't', partition: 0, key: 'late', value: 'late' });
  await straddling.commit();
  await (await source.begin('t', 'aborted')).abort();
  await scene.sleep(200);
  await source.write('t', 'c');
  await source.begin('t', 'open');
  await source.commit('g', 't', 8);
  await scene.sleep(4_000);
  await mirror.kill();
  expect(await valuesIn(target, 't')).toEqual(['a', 'b', 'early', 'late', 'c']);
  return link;
}

const TAIL = ['t@3:late', 't@7:c', 't@8:open?'];

describe('a forced promotion of a standby', () => {
  test(
    'fences a late request of the mirror, which would leave a read-only copy on the new primary',
    between(async (scene) => {
      const { source, target, operator } = scene;
      const link = await withTail(scene);
      const epoch = target.image().mirrors.get('default')?.epoch as number;
      await source.admin.createTopic({ name: 'late' });
      const sourceTopicId = source.image().topicIds.get('late') as string;
      await link.force();
      const lineage = { restoredMs: 0, origins: [] };
      const topics = [{ name: 'late', sourceTopicId, lineage, numPartitions: 1, configs: [] }];
      await expect(
        operator.connect().target.sendAny(MirrorTopics, { mirror: 'default', epoch, topics }),
      ).rejects.toMatchObject({ code: 'PRODUCER_FENCED' });
      await target.admin.createTopic({ name: 'late' });
    }),
  );

  test(
    'goes to the cut, saves the records beyond it, and never uses their offsets again',
    between(async (scene) => {
      const { target } = scene;
      const link = await withTail(scene);
      const planned = await link.force({ isDryRun: true });
      expect(planned.failover).toMatchObject({ saved: { counts: { t: 3 } }, partitionsInTransactions: 1 });
      expect(target.image().topicByName(planned.failover?.saved.topic ?? '')).toBeUndefined();
      expect((await scene.status('t'))?.state).toBe('mirroring');
      const { topics, failover } = await link.force();
      expect(topics.find(({ name }) => name === 't')).toMatchObject({
        endOffsets: [3],
        abortedTransactions: [{ partition: 0, firstOffset: 2 }],
      });
      expect(failover?.saved).toEqual(planned.failover?.saved);
      await target.write('t', 'new');
      expect(await target.lines('t')).toEqual(['0:a', '1:b', `${RESUME}:new`]);
      expect(await target.offsetOf('g')).toBe(1);
      expect(await savedIn(target, failover?.saved.topic)).toEqual(TAIL);
      expect((await link.force()).topics).toEqual([]);
    }),
  );

  test(
    'can be repeated after each of its steps, while a node is down',
    between(
      async (scene) => {
        const { target } = scene;
        const link = await withTail(scene);
        const down = target.cluster.member(3);
        target.cluster.hold(down, 'power');
        const deaths = await withInterruptions(link.connect, (sides) =>
          promote({ ...sides, source: undefined, timeoutMs: 0 }),
        );
        expect(deaths).toBeGreaterThanOrEqual(6);
        await target.write('t', 'new');
        target.cluster.release(down);
        await scene.sleep(5_000);
        target.cluster.hold(target.cluster.member(1), 'power');
        await scene.sleep(10_000);
        expect(await target.lines('t')).toEqual(['0:a', '1:b', `${RESUME}:new`]);
        expect(down.node?.logs.get(target.image().topicIds.get('t') ?? '', 0)?.logEndOffset).toBe(RESUME + 1);
        const side = (await target.admin.listTopics()).filter(({ name }) => name.startsWith('__diverged.'));
        expect(side).toHaveLength(1);
        expect(await savedIn(target, side[0]?.name)).toEqual(TAIL);
      },
      { targetNodes: 3 },
    ),
  );

  test(
    'removes no record that it could not save, unless it is told to',
    between(async (scene) => {
      const { target } = scene;
      const link = await withTail(scene);
      await expect(link.force({ topics: ['t'], savedBytesMax: 10 })).rejects.toThrow('exceed --save-limit');
      expect(await valuesIn(target, 't')).toContain('c');
      const { failover } = await link.force({ topics: ['t'], savedBytesMax: 10, discardsUnsaved: true });
      expect(failover?.saved).toMatchObject({ counts: { t: 1 }, unsaved: ['t'] });
      expect(await valuesIn(target, 't')).toEqual(['a', 'b']);
    }),
  );

  test(
    'runs exactly the jobs that were unfinished at the cut, and gives new jobs new ids',
    between(async (scene) => {
      const { source, target, sleep } = scene;
      const link = linkOf(scene, source, target);
      const ids = new Map<string, string>();
      const before = source.client.queue<string>('q');
      before.work(
        async ({ id, value }) => {
          ids.set(id, value);
          if (value === 'dead') throw new UnrecoverableError('rejected');
          if (value === 'long') await sleep(3_600_000);
        },
        { concurrency: 5 },
      );
      for (const value of ['long', 'done']) await before.add(value);
      await before.add('delayed', { delayMs: 25_000 });
      await before.add('dead', { id: 'tracked' });
      const mirror = await link.run();
      await mirror.stallCuts();
      for (const value of ['lost1', 'lost2']) await before.add(value);
      await mirror.kill();
      await link.force();
      source.machine.machine.processCrash();
      const after = target.client.queue<string>('q');
      await after.add('new');
      // The running job keeps its lease for a moment, in case its worker follows.
      await sleep(5_000);
      expect(await after.describe()).toMatchObject({ waiting: 2, delayed: 1, dead: 1 });
      await after.retry('tracked');
      const ran: string[] = [];
      after.work(({ id, value }) => {
        ran.push(ids.has(id) && ids.get(id) !== value ? `${value} with a used id` : value);
      });
      await sleep(40_000);
      expect(ran.sort()).toEqual(['dead', 'delayed', 'long', 'new']);
    }),
  );

  test(
    'lets streams applications continue from the cut, even one that began after it',
    between(async (scene) => {
      const { source, target, sleep } = scene;
      const link = linkOf(scene, source, target);
      for (const name of ['old-counts', 'young-counts']) await source.admin.createTopic({ name });
      const start = ({ machine }: Side, applicationId: string) => {
        const app = streams(machine.client(), { applicationId });
        app
          .stream('t', { value: string })
          .groupBy(() => 'all')
          .aggregate('total', count())
          .toStream()
          .to(`${applicationId}-counts`);
        return app.run();
      };
      // An application creates its changelog before its first commit.
      await source.admin.createTopic({
        name: 'young-total-changelog',
        configs: { 'cleanup.policy': 'compact' },
      });
      await source.write('t', 'a', 'b');
      void start(source, 'old');
      await sleep(10_000);
      const mirror = await link.run();
      await mirror.stallCuts();
      await source.write('t', 'lost');
      await sleep(10_000);
      await mirror.kill();
      await link.force();
      await target.write('t', 'c', 'd');
      await Promise.race([start(target, 'old'), start(target, 'young'), sleep(60_000)]);
      for (const name of ['old-counts', 'young-counts'])
        expect((await valuesIn(target, name)).at(-1)).toBe('4');
    }),
  );

  test(
    'lets subscriptions and consumers of the standby pass the gap',
    between(async (scene) => {
      const { source, target, sleep } = scene;
      const link = linkOf(scene, source, target);
      await source.write('t', 'a');
      const mirror = await link.run();
      const seen: Record<'consumer' | 'subscription', (string | null)[]> = { consumer: [], subscription: [] };
      const consumer = target.client.consumer({ group: 'reader', value: string, from: 'earliest' });
      consumer.subscribe('t');
      void consumer.run(({ value }) => void seen.consumer.push(value));
      void (async () => {
        for await (const { value } of target.client.subscribe('t', { value: string, from: 'earliest' }))
          seen.subscription.push(value);
      })();
      await sleep(5_000);
      await mirror.kill();
      await link.force();
      await sleep(2_000);
      await target.write('t', 'b');
      await sleep(3_000);
      expect(seen).toEqual({ consumer: ['a', 'b'], subscription: ['a', 'b'] });
    }),
  );

  test(
    'finds nothing beyond the cut in tiered storage',
    between(
      async (scene) => {
        const { source, target, sleep } = scene;
        const link = linkOf(scene, source, target);
        await source.write('t', 'a');
        const mirror = await link.run();
        await target.admin.alterConfigs({ topic: 't' }, { 'remote.storage.enable': 'true' });
        await mirror.stallCuts();
        await source.write('t', 'b');
        await sleep(5_000);
        await mirror.kill();
        const remoteEnd = () =>
          remoteLogIn(target.image(), target.image().topicIds.get('t') ?? '', 0).endOffset;
        expect(remoteEnd()).toBe(1);
        await link.force();
        await target.write('t', 'c');
        await sleep(10_000);
        expect(remoteEnd()).toBe(RESUME + 1);
        expect(await valuesIn(target, 't')).toEqual(['a', 'c']);
      },
      { target: { tieredStorage: { url: 's3://tier' }, limits: { tieredUploadIntervalMs: 500 } } },
    ),
  );
});
