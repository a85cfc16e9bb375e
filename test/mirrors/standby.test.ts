/** A mirror with `--standby`: its cuts, the metadata that it follows, and the holds on both sides. */

import { describe, expect, test } from 'vitest';
import { json } from '../../src/client/index.ts';
import type { MetadataImage } from '../../src/core/cluster/metadata/image.ts';
import { decodeSnapshot, encodeSnapshot } from '../../src/core/cluster/metadata/snapshot.ts';
import { lastEndMs } from '../../src/core/security/credentials.ts';
import {
  DescribeStandbys,
  RecoverTopic,
  RetireStandby,
} from '../../src/mirrors/protocol/messages/standby.ts';
import { sendToCopy } from '../../src/mirrors/runner/partition-copy.ts';
import { STANDBY_DEFAULTS } from '../../src/mirrors/runner/standby/follower.ts';
import {
  describeHeldCut,
  isCommittedIn,
  positionIn,
  sealStandby,
} from '../../src/mirrors/runner/standby/held-cut.ts';
import { EMPTY_IMAGE } from '../../src/node/metadata.ts';
import { count as counted, streams } from '../../src/streams/index.ts';
import { between, type sceneOf } from './support.ts';

type Scene = ReturnType<typeof sceneOf>;

const STANDBY = { standby: STANDBY_DEFAULTS };
const only = (...include: string[]) => ({ ...STANDBY, topics: { include, exclude: [] } });
const COMPACTED = {
  'cleanup.policy': 'compact',
  'segment.ms': 100,
  'min.cleanable.dirty.ratio': 0,
  'delete.retention.ms': 100,
};

const namesIn = (image: MetadataImage) => [...image.topicIds.keys()].sort();
const seal = ({ operator }: Scene, isSealed = true) =>
  sealStandby(operator.connect().target, 'default', isSealed);

async function heldEnd({ operator }: Scene, topic: string): Promise<number | undefined> {
  const cut = await describeHeldCut(operator.connect().target, 'default');
  return cut?.topics.find(({ name }) => name === topic)?.partitions[0]?.endOffset;
}

/** Keeps the source from taking cuts, while records are still copied. */
async function withoutCuts({ source }: Scene): Promise<() => Promise<void>> {
  const { cluster, admin } = source;
  const id = [1, 2, 3].find((each) => each !== cluster.controller?.id) as number;
  await admin.createTopic({ name: 'lonely', partitions: 3, replicationFactor: 1 });
  cluster.member(id).machine.processCrash();
  return () => admin.deleteTopics(['lonely']);
}

describe('cuts', () => {
  test(
    'keep the recovery point below 2 s, reach the source, and survive a snapshot',
    between(async (scene) => {
      const { source, target, operator, start, sleep, mirror } = scene;
      await start(STANDBY);
      for (let count = 1; count <= 20; count++) {
        await source.write('t', `${count}`);
        await sleep(170);
        expect((await mirror())?.standby?.recoveryPointSeconds).toBeLessThan(2);
      }
      await sleep(1_500);
      expect(await heldEnd(scene, 't')).toBe(20);
      const { standbys } = await operator
        .connect()
        .source.sendAny(DescribeStandbys, { topics: [{ name: 't' }] });
      expect(standbys).toMatchObject([{ name: 'default', topics: [{ partitions: [{ stableOffset: 20 }] }] }]);
      for (const image of [source.image(), target.image()]) {
        const copy = decodeSnapshot(Buffer.concat([...encodeSnapshot(image)]), image.index, EMPTY_IMAGE);
        expect([copy.standbys.toJS(), copy.standbyCuts.toJS()]).toEqual([
          image.standbys.toJS(),
          image.standbyCuts.toJS(),
        ]);
      }
    }),
  );

  test(
    'cost an idle source no pause and hardly a write',
    between(async ({ source, start, sleep, mirror }) => {
      await source.write('t', 'a');
      await start(STANDBY);
      const { index } = source.image();
      await sleep(30_000);
      expect(source.image().index - index).toBeLessThan(10);
      expect((await mirror())?.standby?.recoveryPointSeconds).toBeLessThan(2);
    }),
  );

  test(
    'cost back-to-back transactions less than 5% of their rate',
    between(
      async ({ source, start, sleep }) => {
        const producer = source.client.producer({ transactionalId: 'busy' });
        const transactionsIn = async (ms: number) => {
          let [count, isOver] = [0, false];
          void sleep(ms).then(() => {
            isOver = true;
          });
          for (; !isOver; count++)
            await producer.transaction(() => producer.send({ topic: 't', value: 'x' }));
          return count;
        };
        await transactionsIn(200);
        const alone = await transactionsIn(2_000);
        await start(STANDBY);
        expect(await transactionsIn(2_000)).toBeGreaterThan(0.95 * alone);
      },
      { sourceNodes: 3 },
    ),
  );

  test(
    'decide the transactions that have no marker',
    between(async (scene) => {
      const { source, start, sleep } = scene;
      const [committed] = [await source.begin('t', 'committed'), await source.begin('t', 'open')];
      await start(STANDBY);
      const transactions = source.cluster.controller?.node?.transactions ?? expect.fail();
      void transactions.withMarkersPaused(() => new Promise(() => {}));
      await committed.commit();
      await sleep(2_000);
      const cut = await seal(scene);
      const position = positionIn(cut, cut.topics[0]?.topicId ?? '', 0);
      const { target } = scene.operator.connect();
      await target.refresh();
      const at = { topic: 't', topicId: cut.topics[0]?.topicId ?? '', partition: 0 };
      const open = (await sendToCopy(target, at)).openTransactions.sort(
        (a, b) => a.firstOffset - b.firstOffset,
      );
      expect(position).toMatchObject({ stableOffset: 0, endOffset: 2 });
      expect(open.map(({ producerId }) => isCommittedIn(position, producerId))).toEqual([true, false]);
    }),
  );

  test(
    'name a partition without a leader, and keep the offsets at the last cut while records run ahead',
    between(
      async (scene) => {
        const { source, target, start, sleep, mirror } = scene;
        await source.write('t', 'a');
        await source.commit('g', 't', 1);
        await start(STANDBY);
        const resume = await withoutCuts(scene);
        await sleep(12_000);
        await source.write('t', 'b', 'c');
        await source.commit('g', 't', 3);
        await source.admin.deleteRecords([{ topic: 't', partition: 0, offset: 1 }]);
        await sleep(5_000);
        expect((await mirror())?.standby?.problem).toMatch(/^lonely-\d has no leader/);
        expect((await mirror())?.standby?.recoveryPointSeconds).toBeGreaterThan(10);
        expect([await target.lines('t'), await target.offsetOf('g')]).toEqual([['0:a', '1:b', '2:c'], 1]);
        await resume();
        await sleep(4_000);
        expect((await mirror())?.standby?.problem).toBeNull();
        expect([await target.lines('t'), await target.offsetOf('g')]).toEqual([['1:b', '2:c'], 3]);
      },
      { sourceNodes: 3 },
    ),
  );

  test(
    'are not whole after a copy was deleted, until it has been made again',
    between(async ({ source, target, start, sleep, mirror }) => {
      await source.write('t', 'a');
      await source.commit('g', 't', 1);
      await start(STANDBY);
      await target.admin.deleteTopics(['t']);
      expect((await mirror())?.standby?.recoveryPointSeconds).toBeNull();
      await sleep(6_000);
      expect((await mirror())?.standby?.recoveryPointSeconds).toBeLessThan(2);
      expect([await target.lines('t'), await target.offsetOf('g')]).toEqual([['0:a'], 1]);
    }),
  );

  test(
    'carry more metadata than fits into one request',
    between(async ({ source, target, start, sleep }) => {
      await source.admin.createTopic({ name: 'wide', partitions: 20 });
      const offsets = Array.from({ length: 20 }, (_, partition) => ({
        topic: 'wide',
        partition,
        offset: 0,
        metadata: 'x'.repeat(4_000),
      }));
      for (let count = 0; count < 60; count++) await source.admin.alterOffsets(`g${count}`, offsets);
      await start(STANDBY);
      await sleep(3_000);
      expect(target.image().standbyCuts.get('default')?.isWhole).toBe(true);
      expect((await target.admin.fetchOffsets('g59')).map(({ metadata }) => metadata?.length)).toEqual(
        Array(20).fill(4_000),
      );
      expect(target.image().groups.size).toBe(60);
    }),
  );
});

describe('the metadata', () => {
  test(
    'has the jobs that finished behind a long one, and the settings of their whole queue',
    between(async ({ source, target, start, sleep }) => {
      const queue = source.client.queue<number>('emails', { value: json() });
      for (let count = 0; count < 30; count++) await queue.add(count);
      await queue.add(99, { delayMs: 500_000 });
      queue.work(({ value }) => (value === 0 ? new Promise(() => {}) : Promise.resolve()), {
        concurrency: 4,
        attempts: 7,
      });
      await sleep(3_000);
      await start(only('emails'));
      await sleep(2_000);
      expect(namesIn(target.image())).toEqual(namesIn(source.image()).filter((name) => name !== 't'));
      const finished = (image: MetadataImage) =>
        [
          ...(image.shareStates
            .get('emails')
            ?.get(image.topicIds.get('emails') ?? '')
            ?.values() ?? []),
        ]
          .flatMap(({ ranges }) => ranges)
          .filter(({ state }) => state === 2)
          .reduce((sum, { firstOffset, lastOffset }) => sum + lastOffset - firstOffset + 1, 0);
      expect([finished(source.image()), finished(target.image())]).toEqual([29, 29]);
      const configs = (image: MetadataImage) => image.groupConfigs.get('emails')?.overrides.toJS();
      expect(configs(target.image())).toEqual(configs(source.image()) ?? expect.fail());
      await expect(target.admin.createTopic({ name: 'emails.low' })).rejects.toThrow('is a standby');
    }),
  );

  test(
    'has the topology of a streams application',
    between(async ({ source, target, start, sleep }) => {
      const app = streams(source.machine.client(), { applicationId: 'app' });
      app.stream('t').groupByKey().aggregate('counts', counted());
      await Promise.race([app.run(), sleep(3_000)]);
      // Nothing is committed yet, so only the topology ties the application to its input.
      await start(only('t'));
      const topologyIn = ({ image }: Scene['source']) => image().groups.get('app')?.topology;
      expect(topologyIn(target)?.subtopologies).toMatchObject([{ sourceTopics: ['t'] }]);
      expect(topologyIn(target)).toEqual(topologyIn(source));
      expect(namesIn(target.image())).toEqual(namesIn(source.image()));
      await app.close();
    }),
  );

  test(
    'includes the state of a selected streams application, unless its group is excluded',
    between(async ({ source, target, start, mirror }) => {
      for (const name of ['app-counts-changelog', 'second', 'other'])
        await source.admin.createTopic({ name });
      for (const topic of ['t', 'second']) await source.commit('app', topic, 0);
      await source.commit('unrelated', 'other', 0);
      await (await start({ ...only('t'), groups: { include: ['*'], exclude: ['app'] } })).stop();
      expect(namesIn(target.image())).toEqual(['t']);
      await start({ ...STANDBY, topics: { include: ['t'], exclude: ['second'] } });
      expect(namesIn(target.image())).toEqual(['app-counts-changelog', 't']);
      expect([...target.image().groups.keys()]).toEqual(['app']);
      expect((await mirror())?.notCopied).toEqual([
        'part of the streams application app: the selection excludes second',
      ]);
    }),
  );

  test(
    'loses the users, quotas and groups that were deleted while no mirror ran',
    between(async ({ source, target, start, mirror }) => {
      const state = ({ scramCredentials, clientQuotas, groups }: MetadataImage) => [
        [...new Set(Array.from(scramCredentials.values(), ({ user }) => user))].sort(),
        clientQuotas.size,
        [...groups.keys()].sort(),
      ];
      await target.admin.setPassword('local', 'secret-1');
      await source.admin.setPassword('leaver', 'secret-2');
      await source.admin.alterQuotas({ user: 'leaver' }, { producer_byte_rate: 1_000 });
      await source.commit('g', 't', 0);
      await (await start(STANDBY)).stop();
      expect(state(target.image())).toEqual([['leaver', 'local'], 1, ['g']]);
      await source.admin.deleteUser('leaver');
      await source.admin.setPassword('joiner', 'secret-3');
      await source.admin.alterQuotas({ user: 'leaver' }, { producer_byte_rate: null });
      await source.admin.deleteGroups(['g']);
      await start(STANDBY);
      expect(state(target.image())).toEqual([['joiner', 'local'], 0, []]);
      expect((await mirror())?.standby?.localUsers).toEqual(['local']);
    }),
  );

  test(
    'returns to the cut when the standby is sealed, whatever clients have done there',
    between(async (scene) => {
      const { source, target, start, sleep } = scene;
      await source.write('t', 'a', 'b');
      for (const group of ['moved', 'deleted']) await source.commit(group, 't', 1);
      await start(STANDBY);
      await target.commit('moved', 't', 2);
      await target.admin.deleteGroups(['deleted']);
      await target.commit('local', 't', 2);
      await seal(scene);
      await source.commit('moved', 't', 0);
      await sleep(3_000);
      const offsets = () => Promise.all(['moved', 'deleted', 'local'].map(target.offsetOf));
      expect(await offsets()).toEqual([1, 1, 2]);
      await seal(scene, false);
      await sleep(4_000);
      expect(await offsets()).toEqual([0, 1, 2]);
    }),
  );
});

describe('topics', () => {
  test(
    'cannot be created under a name that the mirror may need',
    between(async ({ target, start }) => {
      const running = await start({ ...STANDBY, topics: { include: ['*'], exclude: ['local.*'] } });
      for (const name of ['orders', '_schemas', '__idempotency_keys'])
        await expect(target.admin.createTopic({ name })).rejects.toMatchObject({ code: 'POLICY_VIOLATION' });
      await target.admin.createTopic({ name: 'local.notes' });
      await running.stop();
      await expect(start()).rejects.toThrow('add --standby');
    }),
  );

  test(
    'are hidden when the source deletes them, and can be recovered until the delay ends',
    between(async ({ source, target, operator, start, sleep, mirror, promote }) => {
      await source.admin.createTopic({ name: 'u' });
      await source.write('t', 'a');
      await start({ standby: { ...STANDBY_DEFAULTS, deleteDelayMs: 20_000 } });
      for (const name of ['t', 'u']) await source.admin.deleteTopics([name]);
      await sleep(3_000);
      expect(await target.admin.listTopics()).toEqual([]);
      expect((await mirror())?.deletedTopics?.map(({ name }) => name).sort()).toEqual(['t', 'u']);
      const image = target.image();
      const copy = decodeSnapshot(Buffer.concat([...encodeSnapshot(image)]), image.index, EMPTY_IMAGE);
      expect([copy.topics.toJS(), copy.topicIds.size]).toEqual([image.topics.toJS(), 0]);
      const { mirror: name } = await operator
        .connect()
        .target.sendAny(RecoverTopic, { topic: 't', newName: 'back' });
      await sleep(25_000);
      expect(target.image().topics.size).toBe(1);
      await promote({ name, source: undefined });
      await target.write('back', 'b');
      expect(await target.lines('back')).toEqual(['0:a', '1:b']);
    }),
  );

  test(
    'that were recreated are copied again, while the held cut keeps the earlier one',
    between(
      async (scene) => {
        const { source, target, start, sleep } = scene;
        await source.write('t', 'old');
        await source.commit('g', 't', 1);
        await start({ standby: { ...STANDBY_DEFAULTS, deleteDelayMs: 0 } });
        const resume = await withoutCuts(scene);
        await sleep(12_000);
        await source.admin.deleteTopics(['t']);
        await source.admin.createTopic({ name: 't', replicationFactor: 2 });
        await source.write('t', 'new', 'newer');
        await sleep(12_000);
        expect([await target.lines('t'), await target.offsetOf('g')]).toEqual([
          ['0:new', '1:newer'],
          undefined,
        ]);
        await seal(scene);
        expect([await target.lines('t'), await target.offsetOf('g')]).toEqual([['0:old'], 1]);
        await resume();
        await seal(scene, false);
        await sleep(12_000);
        expect([await target.lines('t'), await heldEnd(scene, 't')]).toEqual([['0:new', '1:newer'], 2]);
        expect(target.image().topics.size).toBe(1);
      },
      { sourceNodes: 3 },
    ),
  );
});

describe('holds', () => {
  test(
    'do not cover records that a client deletes, so the cuts that need them are skipped',
    between(async (scene) => {
      const { source, target, start, sleep } = scene;
      const value = 'x'.repeat(100_000);
      await start({ ...STANDBY, bytesPerSecond: 50_000 });
      for (let count = 0; count < 4; count++) await source.producer.send({ topic: 't', key: 'k', value });
      await source.commit('g', 't', 2);
      await sleep(1_200);
      // The later cuts take longer to copy, so the one above is complete first.
      await source.producer.send({ topic: 't', key: 'k', value });
      await source.commit('g', 't', 3);
      await source.admin.deleteRecords([{ topic: 't', partition: 0, offset: 3 }]);
      // The group's offset 2 names a record that the standby never gets.
      for (let count = 0; count < 70; count++, await sleep(100))
        expect(await target.offsetOf('g')).not.toBe(2);
      expect([await heldEnd(scene, 't'), await target.offsetOf('g')]).toEqual([5, 3]);
    }),
  );

  /** Deletes the key `a`, and gives the cleaner time to remove it with its tombstone. */
  async function deleteKey({ source, sleep }: Scene): Promise<void> {
    await source.producer.send({ topic: 'c', partition: 0, key: 'a', value: null });
    for (const value of ['x', 'y', 'z']) {
      await sleep(20_000);
      await source.write('c', value);
    }
  }
  const keysIn = async (side: Scene['source']) => (await side.read('c')).map(({ key }) => key).join('');
  async function compacted({ source }: Scene): Promise<void> {
    await source.admin.createTopic({ name: 'c', configs: COMPACTED });
    await source.write('c', 'a');
  }

  test(
    'keep the tombstones of the source until the standby has them',
    between(async (scene) => {
      const { source, target, start, sleep } = scene;
      await compacted(scene);
      await (await start(STANDBY)).stop();
      await deleteKey(scene);
      expect(await keysIn(source)).toBe('aaxyz');
      await start(STANDBY);
      await sleep(90_000);
      expect([await keysIn(source), await keysIn(target)]).toEqual(['xyz', 'xyz']);
    }),
  );

  test.each(['lapse', 'are retired'])('of the source end when they %s', (how) =>
    between(async (scene) => {
      const { source, operator, start, sleep } = scene;
      await compacted(scene);
      await (
        await start(how === 'lapse' ? { standby: { ...STANDBY_DEFAULTS, holdMs: 10_000 } } : STANDBY)
      ).stop();
      if (how !== 'lapse') await operator.connect().source.sendAny(RetireStandby, { name: 'default' });
      await deleteKey(scene);
      await sleep(40_000);
      expect(await keysIn(source)).toBe('xyz');
    })(),
  );

  test(
    'keep the target from compacting with records beyond its cut, until it is retired',
    between(async (scene) => {
      const { target, operator, start, sleep } = scene;
      await compacted(scene);
      const running = await start(STANDBY);
      await seal(scene);
      await deleteKey(scene);
      await sleep(40_000);
      expect(await keysIn(target)).toBe('aaxyz');
      const retire = () => operator.connect().target.sendAny(RetireStandby, { name: 'default' });
      await expect(retire()).rejects.toThrow('stop it first');
      await running.stop();
      expect(await retire()).toEqual({ wasSource: false, wasTarget: true });
      await sleep(90_000);
      expect(await keysIn(target)).toBe('xyz');
    }),
  );

  test(
    'keep finished jobs on the source until the standby has them',
    between(async ({ source, target, start, sleep }) => {
      const queue = source.client.queue<number>('q', { value: json() });
      queue.work(async () => {});
      await queue.add(0);
      await (await start(STANDBY)).stop();
      for (const count of [1, 2]) await queue.add(count);
      await sleep(60_000);
      const kept = async ({ read, image }: typeof source) => {
        const partitions = image().topicByName('q')?.partitions ?? [];
        return (
          await Promise.all(partitions.map(({ partition }) => read('q', 'read_committed', partition)))
        ).flat().length;
      };
      expect(await kept(source)).toBe(2);
      await start(STANDBY);
      await sleep(60_000);
      expect([await kept(source), await kept(target)]).toEqual([0, 0]);
    }),
  );
});

test(
  'a standby follows ended sessions, and keeps a later end of its own',
  between(async (scene) => {
    const { source, target, start, sleep } = scene;
    const endsIn = (image: MetadataImage) =>
      ['ann', 'bob'].map((name) => lastEndMs(image, { type: 'User', name }));
    for (const name of ['ann', 'bob']) await source.admin.endSessions(`User:${name}`);
    await sleep(60_000);
    await target.admin.endSessions('User:bob');
    await sleep(1_000);
    const [, own] = endsIn(target.image());
    await start(STANDBY);
    await sleep(2_000);
    await source.admin.endSessions('User:ann');
    await sleep(2_000);
    expect(endsIn(target.image())).toEqual([endsIn(source.image())[0], own]);
    expect(target.image().standbyCuts.get('default')?.items.size).toBe(2);
  }),
);
