/** Jobs and dead letters in the middle of their log are erased by the deadline, and their neighbours stay. */

import { expect, test, vi } from 'vitest';
import { TransactionRanges } from '../../../src/backups/runner/restore/batch-rewriter.ts';
import { PointInTime } from '../../../src/backups/runner/restore/point-in-time.ts';
import { UnrecoverableError } from '../../../src/client/index.ts';
import { ATTRIBUTE, FIELD } from '../../../src/core/protocol/records/record-batch.ts';
import { BatchPacker } from '../../../src/core/storage/log/compaction/batch-packer.ts';
import { SegmentSwap } from '../../../src/core/storage/log/compaction/segment-swap.ts';
import { start } from '../../backups/backed-up-cluster.ts';
import { inCluster } from '../../backups/restore/support.ts';
import { linkOf, type Scene, type Side } from '../../mirrors/links.ts';
import { between } from '../../mirrors/support.ts';
import { DEADLINE_MS, ERASING, filesWithMarker, MARKER } from './support.ts';

type App = Pick<Side, 'client' | 'machine'>;

const BOTH = { source: ERASING, target: ERASING };
const queueOf = ({ client }: App) => client.queue<string>('jobs', { partitions: 1 });
const lettersOf = async (app: App) => (await queueOf(app).deadLetters.list()).letters;
const valuesOf = async (app: App) => (await lettersOf(app)).map(({ value }) => value);
const overdueIn = ({ log }: Scene['world']) =>
  JSON.stringify(log.filter(({ message }) => message.startsWith('Deleted data may remain')));

/** Leaves the unfinished job `stuck` at offset 0, and a dead letter for each value. One list is one batch. */
async function fail(app: App, ...batches: string[][]): Promise<void> {
  const client = app.machine.client();
  const queue = queueOf({ ...app, client });
  await queue.add('stuck');
  const worker = queue.work(
    ({ value }) => (value === 'stuck' ? new Promise(() => {}) : Promise.reject(new UnrecoverableError('no'))),
    { concurrency: 10 },
  );
  for (const values of batches) {
    await queue.addMany(values.map((value) => ({ value })));
    await app.machine.sleep(2_000);
  }
  await worker.close({ timeoutMs: 1 });
  await client.close();
}

async function purge(app: App, ...values: string[]): Promise<void> {
  await queueOf(app).deadLetters.purge(
    (await lettersOf(app)).filter(({ value }) => values.includes(`${value}`)),
  );
}

async function runAll(app: App): Promise<string[]> {
  const values: string[] = [];
  const worker = queueOf(app).work(({ value }) => void values.push(value));
  await app.machine.sleep(6_000);
  await worker.close();
  return values;
}

async function expectRest(app: App): Promise<void> {
  expect(await valuesOf(app)).toEqual(['a', 'b']);
  expect(await queueOf(app).describe()).toMatchObject({ dead: 2, waiting: 1, problems: [] });
}

const BATCHES = [['first', 'a', MARKER], [MARKER], ['b'], [MARKER]];

test('purged dead letters and their jobs leave every replica and new backups, also after a power loss', async () => {
  const store = await inCluster({ nodes: 3, config: ERASING }, async (scene) => {
    const { cluster, machine } = scene;
    await fail(scene, ...BATCHES);
    const mover = scene.client.producer({ transactionalId: 'interrupted move' });
    await mover.begin();
    await mover.send({ topic: 'dlq.jobs', value: MARKER });
    await mover.abort();
    await purge(scene, 'first', MARKER);
    expect(filesWithMarker(cluster)).not.toEqual([]);
    for (const waitMs of [DEADLINE_MS, 5_000]) {
      for (const member of cluster.nodes) cluster.kill(member, 'power');
      cluster.startAll();
      await machine.sleep(waitMs);
      expect(filesWithMarker(cluster)).toEqual([]);
      await expectRest(scene);
    }
    expect(overdueIn(scene.world)).toBe('[]');
    await scene.backup();
    return scene.store;
  });
  await inCluster({ store }, async (scene) => {
    await scene.restore({ replicationFactor: 1 });
    expect(filesWithMarker(scene.cluster)).toEqual([]);
    await expectRest(scene);
    await queueOf(scene).resume();
    await queueOf(scene).deadLetters.redrive('all');
    expect(await runAll(scene)).toEqual(['stuck', 'a', 'b']);
  });
});

test('the list of a deleted dead-letter topic erases nothing in a new one', () =>
  inCluster({ config: ERASING }, async (scene) => {
    await fail(scene, ['x', 'y']);
    await purge(scene, 'x', 'y');
    await scene.admin.deleteTopics(['dlq.jobs']);
    await fail(scene, ['a', 'b']);
    await scene.machine.sleep(DEADLINE_MS);
    expect(await valuesOf(scene)).toEqual(['a', 'b']);
  }));

test('a running backup gets the dead letters of its cut', async () => {
  const t = await start(1, {}, ERASING);
  const app = { client: t.client, machine: t.operator };
  await t.settle(fail(app, ['a', MARKER]));
  const complete = await t.suspendedAt(/checkpoint/);
  await t.settle(purge(app, MARKER));
  await t.wait(DEADLINE_MS);
  expect(overdueIn(t.world)).toContain('partition dlq.jobs-0');
  expect(await t.values(await complete(), 'dlq.jobs')).toHaveLength(2);
  await t.wait(DEADLINE_MS / 2);
  expect(await t.values(await t.backUp({ isFull: true }), 'dlq.jobs')).toHaveLength(1);
});

test.each([
  ['feature level', 'complete the upgrade', { catalogueVersion: 23 }, {}],
  ['queue.finished.retention.ms', 'a sixth', {}, { 'queue.finished.retention.ms': 3_600_000 }],
])('what must stay because of the %s is reported', (cause, remedy, config, configs) =>
  inCluster({ config: { ...ERASING, ...config } }, async (scene) => {
    await fail(scene, [MARKER]);
    await scene.admin.alterConfigs({ topic: 'jobs' }, configs);
    await scene.machine.sleep(DEADLINE_MS);
    expect(await scene.read('jobs')).toHaveLength(2);
    expect(overdueIn(scene.world)).toContain(cause);
    expect(overdueIn(scene.world)).toContain(remedy);
  }),
);

test("a source's dead letters of rows are erased, and those of its outbox stay", () =>
  inCluster({ config: ERASING }, async ({ admin, producer, machine, cluster, read }) => {
    const topic = 'shop.dead-letters';
    await admin.createTopics([{ name: 'shop.source-state' }, { name: topic, partitions: 1 }]);
    const row = JSON.stringify({ table: '"public"."users"', op: 'c', before: null, after: { name: MARKER } });
    await producer.sendMany(['{"topic":"unknown"}', row].map((value) => ({ topic, value })));
    await machine.sleep(DEADLINE_MS);
    expect([filesWithMarker(cluster), await read(topic)]).toMatchObject([[], [{ offset: 0 }]]);
  }));

test.for(['before', 'after'])('a standby that begins %s an erasure has no purged dead letter', (when) =>
  between(async (scene) => {
    const { source, target } = scene;
    const link = linkOf(scene, source, target);
    await fail(source, ...BATCHES);
    const early = when === 'before' ? await link.run() : undefined;
    await purge(source, 'first', MARKER);
    await scene.sleep(DEADLINE_MS);
    const mirror = early ?? (await link.run());
    expect([source, target].flatMap(({ cluster }) => filesWithMarker(cluster))).toEqual([]);
    expect([await link.differences(), overdueIn(scene.world)]).toEqual([[], '[]']);
    await mirror.kill();
    await link.force();
    await expectRest(target);
    expect(await runAll(target)).toEqual(['stuck']);
  }, BOTH)(),
);

test(
  'a copy that has not erased a record does not differ from its source',
  between(
    async (scene) => {
      const link = linkOf(scene, scene.source, scene.target);
      await link.run();
      await fail(scene.source, ...BATCHES);
      await purge(scene.source, MARKER);
      await scene.sleep(DEADLINE_MS);
      expect([filesWithMarker(scene.source.cluster), await link.differences()]).toEqual([[], []]);
    },
    { source: ERASING },
  ),
);

test(
  'neither cluster erases what a forced promotion brings back',
  between(async (scene) => {
    const { source, target } = scene;
    const link = linkOf(scene, source, target);
    await fail(source, ['a', 'b']);
    await queueOf(source).add('c');
    const mirror = await link.run({ holdMs: 10_000 });
    await mirror.stallCuts();
    await queueOf(source).deadLetters.redrive((await lettersOf(source)).slice(1));
    await fail(source, ['d']);
    await scene.sleep(DEADLINE_MS);
    expect(overdueIn(scene.world)).toContain('standby default');
    expect(await source.lines('jobs')).toContain('3:"c"');
    expect((await source.lines('dlq.jobs')).join()).toMatch(/"a",\d+:"b",\d+:"c"/);
    await mirror.kill();
    await link.force();
    await scene.sleep(1.25 * DEADLINE_MS);
    expect([await valuesOf(target), await runAll(target)]).toEqual([
      ['a', 'b'],
      ['stuck', 'c'],
    ]);
    expect(overdueIn(scene.world)).toContain('partition __diverged.');
  }, BOTH),
);

test('a restore to a point in time reports the jobs and dead letters that were erased since', async () => {
  const { store, untilMs } = await inCluster({ config: ERASING }, async (scene) => {
    await fail(scene, ['a']);
    await scene.backup();
    await fail(scene, [MARKER]);
    const untilMs = Math.floor(scene.cluster.nodes[0]?.node?.platform.clock.wallMs() ?? 0);
    await scene.machine.sleep(2_000);
    await purge(scene, MARKER);
    await scene.machine.sleep(DEADLINE_MS);
    await scene.backup();
    return { store: scene.store, untilMs };
  });
  await inCluster({ store }, async ({ plan }) => {
    for (const name of ['jobs-0', 'dlq.jobs-0'])
      await expect(plan({ untilMs })).rejects.toThrow(`erased before a backup could copy them: ${name}`);
    await plan({});
  });
});

test(
  'a wholly erased segment does not differ from its copy',
  between(
    async (scene) => {
      const link = linkOf(scene, scene.source, scene.target);
      await link.run();
      const worker = queueOf(scene.source).work(({ value }) => value === 'stuck' && new Promise(() => {}), {
        concurrency: 10,
      });
      for (const value of ['stuck', MARKER, MARKER, 'stuck']) {
        await queueOf(scene.source).add(value);
        if (value === MARKER) await scene.sleep(0.6 * DEADLINE_MS);
      }
      await scene.sleep(2_000);
      expect([filesWithMarker(scene.source.cluster), await link.differences()]).toEqual([[], []]);
      await worker.close({ timeoutMs: 1 });
    },
    { source: ERASING },
  ),
);

test('a dead letter that is newer than the list of removed ones stays, and is reported', () =>
  inCluster({ config: ERASING }, async (scene) => {
    await fail(scene, ['a', 'x']);
    await purge(scene, 'x');
    // After a truncation, the list has offsets beyond the end of the log.
    const topicId = scene.cluster.nodes[0]?.node?.store.image.topicIds.get('dlq.jobs');
    const value = JSON.stringify({ version: 1, topicId, partitions: [[0, 1, 100]] });
    await queueOf(scene).add(MARKER);
    await scene.producer.send({ topic: 'dlq.jobs.removed', value });
    await scene.machine.sleep(2_000);
    await fail(scene, ['b']);
    await scene.machine.sleep(DEADLINE_MS);
    expect(await scene.read('dlq.jobs')).toHaveLength(3);
    expect(overdueIn(scene.world)).toContain('unclean');
  }));

test('a list of removed dead letters that the node does not recognize is reported', () =>
  inCluster({ config: ERASING }, async (scene) => {
    await fail(scene, ['a', MARKER]);
    await purge(scene, MARKER);
    await scene.admin.alterConfigs(
      { topic: 'dlq.jobs.removed' },
      { 'segment.bytes': 2 ** 25, 'queue.name': null },
    );
    await scene.machine.sleep(DEADLINE_MS);
    expect(overdueIn(scene.world)).toContain('segment.bytes');
  }));

test.each([
  ['hides no overdue job', { catalogueVersion: 23 }, 1],
  ['copies no erased segment again', {}, 0],
])('a restart %s', (_, config, overdue) =>
  inCluster({ config: { ...ERASING, ...config } }, async (scene) => {
    const { cluster, machine } = scene;
    await fail(scene, [MARKER]);
    await machine.sleep(DEADLINE_MS);
    using open = vi.spyOn(SegmentSwap.prototype, 'written', 'get');
    for (const member of cluster.nodes) cluster.kill(member, 'power');
    cluster.startAll();
    await machine.sleep(DEADLINE_MS / 4);
    expect(cluster.nodes[0]?.node?.erasure?.overdue()).toHaveLength(overdue);
    expect(open).not.toHaveBeenCalled();
  }),
);

test('a finished job that another share group has not finished is reported', () =>
  inCluster({ config: ERASING }, async (scene) => {
    await queueOf(scene).add('stuck');
    const other = scene.client.shareConsumer({ group: 'other', topics: ['jobs'] });
    await other.poll(3_000);
    await other.close();
    await fail(scene, [MARKER]);
    await scene.machine.sleep(1.25 * DEADLINE_MS);
    expect(overdueIn(scene.world)).toContain('another group');
  }));

test('a point in time includes the offsets of a final erased batch', () => {
  const scan = new PointInTime({ untilMs: 1, startOffset: 0 });
  new BatchPacker(0, 100, (batch) => {
    batch[FIELD.attributes] = ATTRIBUTE.erased >> 8;
    scan.add(batch, new TransactionRanges([]));
  }).coverTo(3);
  expect(scan.end(new Map()).endOffset).toBe(3);
});

test('an aborted job behind a waiting one is erased', () =>
  inCluster({ config: ERASING }, async (scene) => {
    await queueOf(scene).add('a');
    const producer = scene.client.producer({ transactionalId: 'aborted' });
    await producer.begin();
    await producer.send({ topic: 'jobs', value: MARKER });
    await queueOf(scene).add('b');
    await producer.abort();
    await scene.machine.sleep(DEADLINE_MS);
    expect([filesWithMarker(scene.cluster), overdueIn(scene.world)]).toEqual([[], '[]']);
    expect(await runAll(scene)).toEqual(['a', 'b']);
  }));
