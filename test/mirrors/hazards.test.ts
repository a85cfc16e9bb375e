/** The ways in which mirrors of other products have lost, repeated or hidden records. */

import { describe, expect, test, vi } from 'vitest';
import { string } from '../../src/client/index.ts';
import { ZERO_UUID } from '../../src/core/protocol/bytes/uuid.ts';
import { KafkaError } from '../../src/core/protocol/errors/errors.ts';
import { WriteTxnMarkers } from '../../src/core/protocol/messages/write-txn-markers.ts';
import { isMirroredProducerId } from '../../src/core/protocol/records/producer-id-ranges.ts';
import { MirrorPositions, PromoteMirror } from '../../src/mirrors/protocol/messages/mirror.ts';
import { gapChunk } from '../../src/mirrors/runner/batches.ts';
import { sendToCopy } from '../../src/mirrors/runner/partition-copy.ts';
import { verify } from '../../src/mirrors/runner/verify.ts';
import { between } from './support.ts';

const T0 = { topic: 't', partition: 0 };
const FORCED = { source: undefined };
const COMPACTED = {
  'cleanup.policy': 'compact',
  'segment.ms': 100,
  'min.cleanable.dirty.ratio': 0,
  'delete.retention.ms': 100,
};

describe('group offsets', () => {
  test(
    'lose their leader epoch, and keep their metadata',
    between(async ({ source, target, start }) => {
      await source.write('t', 'a', 'b');
      const consumer = source.client.consumer({ group: 'g', autoCommit: false });
      await consumer.assign([T0]);
      await consumer.commitSync([{ ...T0, offset: 1, leaderEpoch: 50, metadata: 'note' }]);
      await start();
      const committed = ({ image }: typeof source) =>
        image()
          .groups.get('g')
          ?.offsets.get(image().topicIds.get('t') ?? '')
          ?.get(0);
      expect(committed(source)).toMatchObject({ leaderEpoch: 50 });
      expect(committed(target)).toMatchObject({ offset: 1, leaderEpoch: -1, metadata: 'note' });
    }),
  );

  test(
    'never pass the copy, follow a rewind, and stop at the promotion',
    between(async ({ source, target, start, sleep, promote }) => {
      await source.admin.createTopic({ name: 'other' });
      await source.write('t', 'a', 'b', 'c');
      await source.commit('g', 't', 100);
      const first = await start();
      expect(await target.offsetOf('g')).toBe(3);
      await first.stop();
      await source.commit('g', 't', 1);
      await start();
      expect(await target.offsetOf('g')).toBe(1);
      await promote({ topics: ['t'] });
      await source.commit('g', 't', 2);
      await sleep(3_000);
      expect(await target.offsetOf('g')).toBe(1);
    }),
  );

  test(
    'are left alone once the group has moved',
    between(async ({ source, target, start, sleep, mirror, promote }) => {
      await source.write('t', 'a', 'b', 'c');
      await source.commit('g', 't', 1);
      await start();
      const consumer = target.client.consumer({ group: 'g', value: string, autoCommit: false });
      consumer.subscribe('t');
      expect((await consumer.poll(10_000)).map(({ value }) => value)).toEqual(['b', 'c']);
      await source.commit('g', 't', 2);
      await sleep(4_000);
      expect(await target.offsetOf('g')).toBe(1);
      expect((await mirror())?.notCopied).toEqual(['group g: its members on the target read t; stop them']);
      await consumer.commitSync();
      await consumer.close();
      await promote();
      expect(await target.offsetOf('g')).toBe(3);
    }),
  );
});

test.each([
  [0, 3, []],
  [1, 0, [expect.stringContaining('runs up to 2 finished records of t-0 again')]],
])('a share group with a stale start offset and a lag of %i resumes at %i', (lag, offset, notCopied) =>
  between(async ({ source, target, start, promote, operator }) => {
    await source.write('t', 'a', 'b', 'c');
    await source.admin.alterShareOffsets('g', [{ ...T0, offset: 0 }]);
    await start();
    // Kafka moves the stored start offset late, but counts finished records at once.
    const { source: kafka } = operator.connect();
    const send = kafka.send.bind(kafka);
    kafka.send = async (nodeId, api, ...rest) => {
      const response = await send(nodeId, api, ...rest);
      if (api.name === 'DescribeShareGroupOffsets')
        for (const { topics } of (response as { groups: { topics: { partitions: object[] }[] }[] }).groups)
          Object.assign(topics[0]?.partitions[0] ?? {}, { lag });
      return response;
    };
    expect(await promote({ source: kafka })).toMatchObject({ notCopied });
    expect(await target.admin.fetchShareOffsets('g')).toMatchObject([{ offset }]);
  })(),
);

describe('transactions', () => {
  test(
    "use producer ids that the target's producers never get",
    between(async ({ source, target, start }) => {
      await source.write('t', 'idempotent');
      await (await source.begin('t', 'a')).commit();
      await start();
      const producers = target.cluster
        .member(1)
        .node?.replicas.describeProducers(target.image().topicIds.get('t') ?? '', 0);
      expect(producers).toEqual([
        expect.objectContaining({ producerId: expect.toSatisfy(isMirroredProducerId) }),
      ]);
    }),
  );

  test(
    'stay open in the copy, and hold up a promotion',
    between(async ({ source, target, start, sleep, promote }) => {
      await (await source.begin('t', 'aborted')).abort();
      const open = await source.begin('t', 'open');
      await source.write('t', 'plain');
      await start();
      // The target would abort a hanging transaction of its own within this time.
      await sleep(20_000);
      expect(await target.lines('t')).toEqual([]);
      expect(await target.read('t', 'read_uncommitted')).toEqual(await source.read('t', 'read_uncommitted'));
      await expect(promote()).rejects.toThrow('t-0 has an open transaction at offset 2');
      await open.commit();
      await promote();
      expect(await target.lines('t')).toEqual(['2:open', '3:plain']);
    }),
  );

  test(
    'are aborted by a forced promotion',
    between(async ({ source, target, start, promote, status }) => {
      await source.begin('t', 'open');
      await source.write('t', 'plain');
      const { ended } = await start();
      source.cluster.kill(source.cluster.member(1), 'power');
      const topics = [{ endOffsets: [2], abortedTransactions: [{ partition: 0, firstOffset: 0 }] }];
      expect(await promote({ ...FORCED, isDryRun: true })).toMatchObject({ topics });
      expect((await status('t'))?.state).toBe('mirroring');
      expect(await promote(FORCED)).toMatchObject({ topics });
      await target.write('t', 'new');
      expect(await target.lines('t')).toEqual(['1:plain', '3:new']);
      await ended;
    }),
  );

  test(
    'of the target leave no marker in a copy',
    between(async ({ source, target, start, sleep, operator }) => {
      await start();
      const { target: remote } = operator.connect();
      await remote.refresh();
      const topics = [{ name: 't', partitionIndexes: [0] }];
      await remote.send(1, WriteTxnMarkers, {
        markers: [
          {
            producerId: 7,
            producerEpoch: 0,
            transactionResult: false,
            coordinatorEpoch: 0,
            transactionVersion: 0,
            topics,
          },
        ],
      });
      await source.write('t', 'a');
      await sleep(1_000);
      expect(await target.lines('t')).toEqual(['0:a']);
    }),
  );
});

describe('a source that', () => {
  test.each([
    ['is shorter', []],
    ['has grown past the copy', ['x', 'y', 'z']],
  ])('lost records and %s stops the topic', (_, later) =>
    between(
      async ({ source, target, start, sleep, status, differences }) => {
        const { cluster, admin, image } = source;
        await admin.createTopic({
          name: 'u',
          replicationFactor: 2,
          configs: { 'unclean.leader.election.enable': true },
        });
        await source.write('u', 'a');
        const [leader = 0, follower = 0] = image().topicByName('u')?.partitions[0]?.replicas ?? [];
        const first = await start();
        cluster.kill(cluster.member(follower), 'process');
        await source.write('u', 'b', 'c');
        await sleep(2_000);
        await first.stop();
        cluster.kill(cluster.member(leader), 'process');
        cluster.start(cluster.member(follower));
        await sleep(8_000);
        await source.write('u', ...later);
        await source.write('t', 'goes on');
        await start();
        expect(await status('u')).toMatchObject({
          state: 'stopped',
          problem: expect.stringContaining('truncated its log to offset 1'),
        });
        expect(await target.lines('u')).toEqual(['0:a', '1:b', '2:c']);
        expect(await target.lines('t')).toEqual(['0:goes on']);
        expect(await differences()).toEqual([
          later.length > 0
            ? 'the records at offset 1 differ'
            : 'the source ends at offset 1, but the copy at 3',
        ]);
      },
      { sourceNodes: 3 },
    )(),
  );

  test(
    'rewrote its last records in the same leader epoch, as Kafka can after a power loss, stops the topic',
    between(async ({ source, target, start, status, operator }) => {
      await source.admin.createTopic({ name: 'u' });
      await source.write('t', 'a', 'lost');
      await source.write('u', 'a', 'rewritten', 'more');
      const topics = { include: ['t'], exclude: [] };
      await (await start({ topics })).stop();
      // From now on, t has the log of u.
      const { source: rewritten } = operator.connect();
      const fetch = rewritten.fetch.bind(rewritten);
      const u = { topic: 'u', topicId: source.image().topicIds.get('u') ?? '' };
      rewritten.fetch = (nodeId, positions, options) =>
        fetch(
          nodeId,
          positions.map((each) => ({ ...each, ...u })),
          options,
        );
      await start({ source: rewritten, topics });
      expect(await status('t')).toMatchObject({
        state: 'stopped',
        problem: expect.stringContaining('another record at offset 1'),
      });
      expect(await target.lines('t')).toEqual(['0:a', '1:lost']);
    }),
  );

  test(
    'is behind a slow link transfers nothing twice, and has its true lag reported',
    between(async ({ source, start, sleep, status, operator }) => {
      await source.admin.createTopic({ name: 'big', partitions: 8 });
      for (let n = 0; n < 400; n++)
        await source.producer.send({ topic: 'big', partition: n % 8, value: 'x'.repeat(15_000) });
      const { source: slow } = operator.connect();
      const fetch = slow.fetch.bind(slow);
      let longestMs = 0;
      slow.fetch = async (...args) => {
        const results = await fetch(...args);
        const bytes = results
          .flatMap((each) => each?.records ?? [])
          .reduce((sum, run) => sum + run.length, 0);
        longestMs = Math.max(longestMs, bytes / 50);
        await sleep(bytes / 50);
        return results;
      };
      await start({ source: slow });
      await sleep(15_000);
      expect((await status('big'))?.lagRecords).toBeGreaterThan(300);
      await sleep(150_000);
      expect(await status('big')).toMatchObject({ state: 'mirroring', lagRecords: 0 });
      // A fetch times out after 30 s.
      expect(longestMs).toBeLessThan(15_000);
    }),
  );

  test(
    'has no topic ids gets every topic listed',
    between(async ({ source, start, mirror, operator }) => {
      await source.admin.createTopic({ name: 'u' });
      const { source: old } = operator.connect();
      const refresh = old.refresh.bind(old);
      old.refresh = async () => {
        await refresh();
        old.topics = new Map(
          [...old.topics].map(([name, topic]) => [name, { ...topic, topicId: ZERO_UUID }]),
        );
      };
      await start({ source: old });
      expect((await mirror())?.notCopied.map((note) => note.slice(0, 7)).sort()).toEqual([
        'topic t',
        'topic u',
      ]);
      await expect(verify(operator.connect())).rejects.toThrow('has copied no topic');
    }),
  );

  test(
    'recreated a topic stops it, until the copy is deleted',
    between(async ({ source, target, start, sleep, status, promote }) => {
      await source.write('t', 'old');
      await start();
      await source.admin.deleteTopics(['t']);
      await source.admin.createTopic({ name: 't' });
      await source.write('t', 'x', 'y');
      await sleep(8_000);
      expect(await status('t')).toMatchObject({
        state: 'stopped',
        problem: expect.stringContaining('recreated'),
      });
      expect(await target.lines('t')).toEqual(['0:old']);
      await expect(promote()).rejects.toThrow('t has stopped');
      await target.admin.deleteTopics(['t']);
      await sleep(4_000);
      expect(await target.lines('t')).toEqual(['0:x', '1:y']);
    }),
  );

  test(
    'is another cluster, or the target itself, is rejected',
    between(async ({ source, start, sleep, operator }) => {
      await expect(start({ source: operator.connect().target })).rejects.toThrow('the same cluster');
      await (await start()).stop();
      source.cluster.wipe(source.cluster.member(1));
      source.cluster.startAll();
      await sleep(2_000);
      await expect(start()).rejects.toThrow('the mirror default copies the cluster');
    }),
  );

  test(
    'deleted uncopied records and a marker leaves a reported gap',
    between(async ({ source, target, start, status, differences }) => {
      const open = await source.begin('t', 'a');
      await (await start()).stop();
      await open.commit();
      await source.read('t');
      await source.write('t', 'b', 'c', 'd');
      await source.admin.deleteRecords([{ ...T0, offset: 3 }]);
      await start();
      expect(await target.lines('t')).toEqual(['3:c', '4:d']);
      expect((await status('t'))?.warnings).toEqual([
        'partition 0: the source deleted the offsets 1 to 2 before they were copied',
      ]);
      expect(await differences()).toEqual([]);
    }),
  );

  test(
    'moves its log start is followed, but a restart moves nothing',
    between(async ({ source, target, start, sleep }) => {
      await source.write('t', 'a', 'b', 'c');
      await (await start()).stop();
      await start();
      expect(await target.lines('t')).toHaveLength(3);
      await source.admin.deleteRecords([{ ...T0, offset: 2 }]);
      await sleep(1_000);
      expect(await target.lines('t')).toEqual(['2:c']);
    }),
  );

  test(
    'has no record left is continued at its end, not at -1 or 0',
    between(async ({ source, target, start, promote }) => {
      await source.write('t', 'a', 'b');
      await source.admin.deleteRecords([{ ...T0, offset: 2 }]);
      await start();
      expect(await promote()).toMatchObject({ topics: [{ endOffsets: [2], warnings: [] }] });
      await target.write('t', 'c');
      expect(await target.lines('t')).toEqual(['2:c']);
    }),
  );

  test(
    'removed a tombstone before it was copied is reported, and a removed marker is inferred',
    between(async ({ source, target, start, sleep, status, differences }) => {
      for (const name of ['keys', 'txn']) await source.admin.createTopic({ name, configs: COMPACTED });
      await source.write('keys', 'deleted', 'kept');
      const [committed, aborted] = [await source.begin('txn', 'a'), await source.begin('txn', 'b')];
      await (await start()).stop();
      await source.write('txn', 'between');
      await aborted.abort();
      await source.write('txn', 'later');
      await committed.commit();
      // The outcome of this producer's next transaction must not decide its previous one.
      await aborted.transaction((tx) => tx.send({ topic: 'txn', partition: 0, key: 'c', value: 'c' }));
      await source.producer.send({ topic: 'keys', key: 'deleted', value: null });
      while ((await source.read('keys')).some(({ key }) => key === 'deleted')) {
        for (const name of ['keys', 'txn']) await source.write(name, 'filler');
        await sleep(5_000);
      }
      await start();
      expect((await status('keys'))?.warnings).toEqual([expect.stringContaining('may keep deleted keys')]);
      expect((await status('txn'))?.state).toBe('mirroring');
      expect((await target.lines('txn')).slice(0, 4)).toEqual(['0:a', '2:between', '4:later', '6:c']);
      expect(await differences()).toEqual([
        'the copy keeps the key at offset 0, which the source has deleted',
      ]);
    }),
  );

  test(
    'is written after an interrupted promotion fails the next one at once, with the remedy',
    between(async ({ source, target, start, promote, operator }) => {
      await start();
      const topics = [{ name: 't', topicId: target.image().topicIds.get('t') ?? '', endOffsets: null }];
      await operator.connect().target.sendAny(PromoteMirror, { topics });
      await source.write('t', 'late');
      await expect(promote({ timeoutMs: 1e9 })).rejects.toThrow(
        /interrupted.*from offset 0.*Delete its copy/,
      );
    }),
  );

  test(
    'still accepts writes delays a promotion, and verify counts the later ones',
    between(async ({ source, target, start, sleep, promote, operator }) => {
      await start();
      const writing = (async () => {
        for (let n = 0; n < 7; n++) await Promise.all([source.write('t', `${n}`), sleep(1_000)]);
      })();
      await expect(promote()).rejects.toThrow('t-0 is still written on the source');
      await writing;
      await promote();
      await source.write('t', 'x', 'y');
      await target.write('t', 'z');
      expect(await verify(operator.connect())).toMatchObject([
        { records: 7, endOffset: 7, notCopied: 2, difference: null },
      ]);
    }),
  );
});

describe('the target', () => {
  test(
    'does not merge two registries',
    between(async ({ source, target, start }) => {
      for (const { admin } of [source, target]) await admin.createTopic({ name: '_schemas' });
      await expect(start()).rejects.toThrow('both clusters have schemas');
    }),
  );

  test(
    'gets a schema before the records that follow it',
    between(async ({ source, target, start, sleep, operator }) => {
      await source.admin.createTopic({ name: '_schemas' });
      const { source: slow } = operator.connect();
      const fetch = slow.fetch.bind(slow);
      slow.fetch = (nodeId, positions, options) =>
        fetch(nodeId, positions, options).finally(() => positions[0]?.topic === '_schemas' && sleep(2_000));
      await start({ source: slow, topics: { include: ['t'], exclude: [] } });
      await source.write('_schemas', 'schema');
      await source.write('t', 'record');
      while ((await target.lines('t')).length === 0);
      expect(await target.lines('_schemas')).toEqual(['0:schema']);
      await expect(target.write('_schemas', 'own')).rejects.toThrow('read-only mirror');
    }),
  );

  test(
    'runs no job and moves no delayed job until the promotion',
    between(async ({ source, target, start, sleep, promote, mirror }) => {
      const ran: string[] = [];
      const queue = source.client.queue<string>('jobs');
      await queue.add('done');
      const worker = queue.work(({ value }) => void ran.push(`source ${value}`));
      await sleep(3_000);
      await worker.close();
      await queue.add('waiting');
      await queue.add('delayed', { delayMs: 6_000 });
      await source.admin.alterConfigs({ group: 'jobs' }, { 'share.delivery.count.limit': 7 });
      await start();
      expect((await mirror())?.notCopied).toEqual([]);
      source.cluster.kill(source.cluster.member(1), 'power');
      target.client.queue<string>('jobs').work(({ value }) => void ran.push(`target ${value}`));
      await sleep(8_000);
      expect(ran).toEqual(['source done']);
      expect(await target.read('jobs.delayed', 'read_uncommitted')).toHaveLength(1);
      expect(await target.admin.describeConfigs({ group: 'jobs' })).toContainEqual(
        expect.objectContaining({ name: 'share.delivery.count.limit', value: '7' }),
      );
      await promote(FORCED);
      await sleep(10_000);
      expect(ran.sort()).toEqual(['source done', 'target delayed', 'target waiting']);
    }),
  );

  test(
    'gets new topics while one of its nodes is down',
    between(
      async ({ source, target, start, sleep }) => {
        target.cluster.kill(target.cluster.member(3), 'process');
        await sleep(10_000);
        await source.write('t', 'a');
        await start();
        await sleep(10_000);
        expect(target.image().topicByName('t')?.partitions[0]?.replicas).toHaveLength(3);
        expect(await target.lines('t')).toEqual(['0:a']);
      },
      { targetNodes: 3 },
    ),
  );

  test(
    'applies none of its limits to copied records',
    between(async ({ source, target, start }) => {
      await source.producer.send({ ...T0, value: 'x'.repeat(5_000), timestamp: 1_000, headers: { a: 'b' } });
      await source.admin.alterConfigs(
        { topic: 't' },
        {
          'retention.ms': -1,
          'max.message.bytes': 100,
          'message.timestamp.before.max.ms': 1,
          'confluent.value.schema.validation': true,
        },
      );
      await start();
      expect(target.image().topicByName('t')?.config.maxMessageBytes).toBe(100);
      expect(await target.read('t')).toEqual([(await source.read('t'))[0]]);
    }),
  );

  test(
    'fences a deposed process, and every process after the promotion',
    between(async ({ source, target, start, sleep, mirror, promote, operator }) => {
      const first = await start();
      await start();
      expect((await mirror())?.activeProcess).toMatch(/^mirror1/);
      first.kill();
      await source.write('t', 'a');
      await sleep(12_000);
      expect((await mirror())?.activeProcess).toMatch(/^mirror2/);
      expect(await target.lines('t')).toEqual(['0:a']);
      const { target: remote } = operator.connect();
      await remote.refresh();
      const { records } = gapChunk({ endOffset: 1, openTransactions: [] }, 2);
      const append = (epoch: number) =>
        sendToCopy(remote, { ...T0, topicId: target.image().topicIds.get('t') ?? '' }, { epoch, records });
      for (const epoch of [-1, 1]) await expect(append(epoch)).rejects.toThrow('taken over');
      await expect(
        remote.sendAny(MirrorPositions, { mirror: 'default', epoch: 1, sourceEpochs: [], offsets: [] }),
      ).rejects.toThrow('taken over');
      await promote();
      await expect(append(2)).rejects.toThrow('no longer mirrored');
    }),
  );
});

test.each([
  ['once', 1, []],
  ['permanently', Number.POSITIVE_INFINITY, [expect.stringContaining('any later writes to t-0')]],
])('the source fails %s when a promotion looks for late writes', (_, failures, notCopied) =>
  between(async ({ source, operator, start, promote }) => {
    await source.write('t', 'a');
    await start();
    const link = operator.connect();
    const sent = vi.spyOn(link.target, 'sendAny');
    const offsetOf = link.source.offsetOf.bind(link.source);
    let failed = 0;
    link.source.offsetOf = async (...args) => {
      if (sent.mock.calls.some(([api]) => api === PromoteMirror) && failed++ < failures)
        throw new KafkaError('NOT_LEADER_OR_FOLLOWER', 'the leader has moved');
      return offsetOf(...args);
    };
    expect((await promote(link)).notCopied).toEqual(notCopied);
  })(),
);

test(
  "a late request does not replace the source's newer leader epoch",
  between(async ({ target, operator, start }) => {
    await start();
    const topicId = target.image().topicIds.get('t') as string;
    for (const leaderEpoch of [1, 2, 1]) {
      const position = { topicId, partition: 0, startOffset: 10 * leaderEpoch };
      const sourceEpochs = [{ ...position, leaderEpoch, previousEpoch: leaderEpoch - 1 }];
      await operator
        .connect()
        .target.sendAny(MirrorPositions, { mirror: 'default', epoch: 1, sourceEpochs, offsets: [] });
    }
    expect(target.image().mirrorEpochs.get(topicId)?.get(0)?.leaderEpoch).toBe(2);
  }),
);
