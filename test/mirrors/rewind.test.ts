/** The replicated rewind of a read-only partition, and the gap that follows it. */

import { describe, expect, test } from 'vitest';
import { string } from '../../src/client/index.ts';
import { groupLag } from '../../src/core/client/admin/group-lag.ts';
import { offsetsOf } from '../../src/core/client/admin/log-position.ts';
import { PromoteMirror } from '../../src/mirrors/protocol/messages/mirror.ts';
import { RewindMirror, SkipOffsets } from '../../src/mirrors/protocol/messages/rewind.ts';
import { linkOf } from './links.ts';
import { between, type sceneOf } from './support.ts';

type Scene = ReturnType<typeof sceneOf>;

const T0 = { topic: 't', partition: 0 };
const RESUME = 9e9;

/** Returns the steps of a forced promotion of a topic with one partition. */
async function stepsOf({ operator, target: { image, cluster } }: Scene, name = 't') {
  const { target } = operator.connect();
  await target.refresh();
  const topicId = image().topicIds.get(name) ?? '';
  const topic = { name, topicId };
  return {
    fence: () => target.sendAny(PromoteMirror, { topics: [{ ...topic, endOffsets: null }] }),
    rewind: (offset: number) =>
      target.retry(() => target.sendAny(RewindMirror, { topics: [{ ...topic, offsets: [offset] }] })),
    skip: () =>
      target.retry(() =>
        target.send(target.leaderOf({ topic: name, topicId, partition: 0 }).leaderId, SkipOffsets, {
          topicId,
          partition: 0,
          timeoutMs: 5_000,
          committedProducerIds: [],
          resumeOffset: RESUME,
        }),
      ),
    open: (offset: number) =>
      target.retry(() =>
        target.sendAny(PromoteMirror, {
          topics: [{ ...topic, endOffsets: [offset], resumeOffsets: [RESUME] }],
        }),
      ),
    leader: () => cluster.member(image().partition(topicId, 0)?.leader ?? -1),
    ends: () => cluster.nodes.map(({ node }) => node?.replicas.partition(topicId, 0)?.log?.logEndOffset),
  };
}

async function copied(scene: Scene, name = 't') {
  for (const value of ['a', 'b', 'c', 'd']) await scene.source.write(name, value);
  await scene.start();
  return stepsOf(scene, name);
}

describe('a rewind', () => {
  test(
    'is impossible on a writable topic, and does nothing while a mirror copies',
    between(async (scene) => {
      const { target } = scene;
      const { rewind, skip, fence, open } = await copied(scene);
      await rewind(1);
      await expect(skip()).rejects.toMatchObject({ code: 'POLICY_VIOLATION' });
      expect(await target.lines('t')).toHaveLength(4);
      await fence();
      await rewind(2);
      await expect(scene.promote({ source: undefined })).rejects.toThrow('a forced promotion has rewound t');
      await skip();
      // A delayed duplicate must not remove the gap.
      await rewind(2);
      await open(2);
      await target.write('t', 'new');
      await expect(rewind(0)).rejects.toThrow('t is writable');
      await expect(skip()).rejects.toMatchObject({ code: 'POLICY_VIOLATION' });
      expect(await target.lines('t')).toEqual(['0:a', '1:b', `${RESUME}:new`]);
    }),
  );

  test(
    'reaches a replica that was down, and that returns before the others',
    between(
      async (scene) => {
        const { cluster, lines } = scene.target;
        const { rewind, fence, leader, ends } = await copied(scene);
        await fence();
        const first = leader();
        const down = cluster.nodes.find((each) => each !== first && each !== cluster.controller) ?? first;
        cluster.hold(down, 'power');
        await rewind(2);
        const others = cluster.nodes.filter((each) => each !== down && ends()[each.id - 1] !== undefined);
        for (const each of others) cluster.hold(each, 'power');
        cluster.release(down);
        await scene.sleep(500);
        for (const each of others) cluster.release(each);
        await scene.sleep(15_000);
        expect(ends()).toEqual([2, 2, 2]);
        expect(await lines.call(scene.target, 't')).toEqual(['0:a', '1:b']);
      },
      { targetNodes: 3 },
    ),
  );

  test(
    'reaches an eligible replica that returns as the leader, with no other to truncate to',
    between(
      async (scene) => {
        const { source, target, sleep } = scene;
        const { cluster } = target;
        await source.write('t', 'a');
        await source.write('t', 'void');
        await scene.start({ replicationFactor: 2 });
        await target.admin.alterConfigs({ topic: 't' }, { 'min.insync.replicas': '2' });
        const { rewind, fence, leader } = await stepsOf(scene);
        const first = leader();
        const { replicas = [] } = target.image().topicByName('t')?.partitions[0] ?? {};
        const second = cluster.member(replicas.find((id) => id !== first.id) ?? -1);
        cluster.held.add(second);
        cluster.stop(second);
        await sleep(5_000);
        await fence();
        await rewind(1);
        cluster.hold(first, 'power');
        cluster.release(second);
        await sleep(15_000);
        expect(leader()).toBe(second);
        expect(await target.lines('t')).toEqual(['0:a']);
      },
      { targetNodes: 3 },
    ),
  );

  for (const [seed, delayMs] of [0, 2, 8, 30].entries())
    test(
      `survives a power loss of all nodes ${delayMs} ms later, and keeps the start of a compacted log`,
      between(
        async (scene) => {
          const { source, target, sleep } = scene;
          const configs = { 'cleanup.policy': 'compact', 'key.index.enable': true };
          await source.admin.createTopic({ name: 'c', configs });
          const { rewind, fence, skip, open, ends } = await copied(scene, 'c');
          const restart = async () => {
            await sleep(delayMs);
            for (const each of target.cluster.nodes) target.cluster.hold(each, 'power');
            for (const each of target.cluster.nodes) target.cluster.release(each);
          };
          await fence();
          await rewind(2);
          await restart();
          await Promise.all([skip(), restart()]);
          await open(2);
          await sleep(3_000);
          await target.write('c', 'new');
          await restart();
          await sleep(10_000);
          expect(ends()).toEqual([RESUME + 1, RESUME + 1, RESUME + 1]);
          expect(await target.lines('c')).toEqual(['0:a', '1:b', `${RESUME}:new`]);
          const offsetOf = async (key: string) => (await target.client.getLast('c', key, 1))[0]?.offset;
          expect(await Promise.all(['b', 'c', 'new'].map(offsetOf))).toEqual([1, undefined, RESUME]);
        },
        { targetNodes: 3, seed: seed + 1 },
      ),
    );

  test(
    'is not repeated once retention has removed its offset',
    between(async (scene) => {
      const { target, sleep } = scene;
      const { rewind, fence, skip, open } = await copied(scene);
      for (const step of [fence, rewind, skip, open]) await step(2);
      await target.write('t', 'gone');
      await target.admin.deleteRecords([{ ...T0, offset: RESUME + 1 }]);
      target.cluster.hold(target.cluster.member(1), 'power');
      target.cluster.release(target.cluster.member(1));
      await sleep(5_000);
      await target.write('t', 'new');
      expect(await target.lines('t')).toEqual([`${RESUME + 1}:new`]);
    }),
  );
});

test(
  'skipped offsets count neither as lag nor as records',
  between(async (scene) => {
    const { source, target, sleep } = scene;
    const { rewind, fence, skip, open } = await copied(scene);
    await source.commit('behind', 't', 1);
    await source.commit('done', 't', 3);
    await sleep(3_000);
    for (const step of [fence, rewind, skip, open]) await step(3);
    await target.write('t', 'x', 'y');
    // Kafka's tools subtract the committed offset from the log end.
    expect(await target.offsetOf('done')).toBe(RESUME);
    const lagOf = async (groupId: string) =>
      (await groupLag(target.admin, { groupId, members: [] })).totalLag;
    expect([await lagOf('behind'), await lagOf('done')]).toEqual([4, 2]);
    const starts = await target.admin.listOffsets([T0], 'earliest');
    const ends = await target.admin.listOffsets([T0], 'latest');
    expect([...(await offsetsOf(target.admin, { last: 3 }, { starts, ends })).values()]).toEqual([2]);
    const consumer = target.client.consumer({ value: string, from: 'earliest', pollRecordsMax: 1 });
    await consumer.assign([T0]);
    await consumer.poll(1_000);
    expect(consumer.lag(T0)).toBe(4);
    // A mirror copies the gap, and what describes it.
    const back = linkOf(scene, target, source);
    await back.reverse();
    await back.run();
    expect(await source.lines('t')).toEqual(await target.lines('t'));
    expect((await groupLag(source.admin, { groupId: 'behind', members: [] })).totalLag).toBe(4);
  }),
);
