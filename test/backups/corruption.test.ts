/** Corruption in the cluster costs only the corrupt range. */
import { expect, test } from 'vitest';
import { gapsOf } from '../../src/backups/runner/manifest.ts';
import { numbered, partitionIn, start } from './backed-up-cluster.ts';
import { acceptLoss, consume, corruptValue, evictTail, segmentFiles, UNCACHED } from './corrupt-cluster.ts';

const SMALL_SEGMENTS = { 'segment.bytes': '1024' };
const without = (lost: number, count = 10) => numbered(0, count).toSpliced(lost, 1);

test.each([
  ['a closed segment', 4, false],
  ['the last batch', 9, false],
  ['a closed segment after a restart', 4, true],
  ['the last batch after a restart', 9, true],
])(
  'the only replica serves the rest around corruption in %s, until the loss is accepted',
  async (_, lost, restarts) => {
    const t = await start(1, SMALL_SEGMENTS, UNCACHED);
    const member = t.leader();
    const restart = async () => {
      t.cluster.kill(member, 'process');
      t.cluster.start(member);
      await t.wait(3000);
    };
    await t.write(numbered(0, 10));
    await evictTail(t);
    corruptValue(t, `value ${lost}`);
    if (restarts) await restart();
    const stopsAtGap = async () => {
      expect(await consume(t)).toMatchObject({
        values: numbered(0, lost),
        error: { code: 'CORRUPT_MESSAGE' },
      });
      expect(await acceptLoss(t, true)).toEqual([{ baseOffset: lost, endOffset: lost + 1 }]);
    };
    await stopsAtGap();
    await t.write(numbered(10, 11));
    expect((await consume(t, lost + 1)).values).toEqual(numbered(lost + 1, 11));
    await restart();
    await stopsAtGap();
    await acceptLoss(t);
    await restart();
    expect(await consume(t)).toMatchObject({ values: without(lost, 11), error: undefined });
    expect([...member.machine.disk.files().keys()].filter((path) => /\.(gap|corrupt)$/.test(path))).toEqual(
      [],
    );
  },
);

test('a missing segment file is a gap', async () => {
  const t = await start(1, SMALL_SEGMENTS, UNCACHED);
  const member = t.leader();
  await t.write(numbered(0, 10));
  const [first = '', , third = ''] = segmentFiles(t);
  t.cluster.stop(member);
  await t.wait(15_000);
  const { disk } = member.machine.restart();
  for (const path of [first, third]) await t.settle(disk.remove(path));
  t.cluster.start(member);
  await t.wait(3000);
  const backup = await t.backUp({ allowGaps: true });
  expect(gapsOf(backup)).toMatchObject([
    { baseOffset: 0, endOffset: 3 },
    { baseOffset: 6, endOffset: 9 },
  ]);
  expect(await t.values(backup)).toEqual([...numbered(3, 6), ...numbered(9, 10)]);
});

test('retention keeps a segment that is one gap for as long as the records after it', async () => {
  const configs = { 'segment.ms': '1000', 'retention.ms': '60000' };
  const t = await start(1, configs, { limits: { ...UNCACHED.limits, retentionCheckMs: 500 } });
  await t.write(numbered(0, 1));
  await t.wait(2000);
  await t.write(numbered(1, 3));
  await evictTail(t);
  corruptValue(t, 'value 0');
  await consume(t);
  await t.wait(5000);
  expect(await acceptLoss(t, true)).toEqual([{ baseOffset: 0, endOffset: 1 }]);
  expect(await consume(t)).toMatchObject({ values: [], error: { code: 'CORRUPT_MESSAGE' } });
  await t.wait(60_000);
  expect(t.log()?.logStartOffset).toBe(3);
});

test('a corrupt abort marker is restored, so aborted records stay hidden', async () => {
  const t = await start();
  const producer = t.client.producer({ transactionalId: 'x' });
  await t.settle(producer.begin());
  await t.settle(producer.send({ topic: 't', value: 'aborted' }));
  await t.settle(producer.abort());
  await t.wait(100);
  const position = (t.log()?.sizeBytes ?? 0) - 9;
  await t.settle(producer.transaction((tx) => tx.send({ topic: 't', value: 'committed' })));
  await t.wait(100);
  const member = t.leader();
  member.machine.disk.rot(segmentFiles(t)[0] ?? '', position);
  t.cluster.kill(member, 'process');
  t.cluster.start(member);
  await t.wait(3000);
  expect(await consume(t)).toMatchObject({ values: ['committed'], error: undefined });
});

test('a replica that returns with the records fills the gap', async () => {
  const t = await start(3, { 'min.insync.replicas': '1' }, UNCACHED);
  await t.write(numbered(0, 10));
  const leader = t.leader();
  const absent = t.cluster.nodes.find((member) => member !== leader) ?? leader;
  const replicas = [leader.id, absent.id];
  await t.settle(t.admin.alterPartitionReassignments([{ topic: 't', partition: 0, replicas }]));
  await t.wait(2000);
  t.cluster.kill(absent, 'process');
  await t.wait(3000);
  corruptValue(t, 'value 4');
  expect((await consume(t)).error).toMatchObject({ code: 'CORRUPT_MESSAGE' });
  t.cluster.start(absent);
  await t.wait(15_000);
  expect(await consume(t)).toMatchObject({ values: numbered(0, 10), error: undefined });
  expect(t.image().topicByName('t')?.partitions[0]?.isr).toHaveLength(2);
});

test('a new follower waits at a gap, and continues once the loss is accepted', async () => {
  const t = await start(3, { 'min.insync.replicas': '1' }, UNCACHED);
  const { id } = t.leader();
  const isr = () => t.image().topicByName('t')?.partitions[0]?.isr;
  await t.settle(t.admin.alterPartitionReassignments([{ topic: 't', partition: 0, replicas: [id] }]));
  await t.write(numbered(0, 10));
  corruptValue(t, 'value 4');
  await t.settle(
    t.admin.alterPartitionReassignments([{ topic: 't', partition: 0, replicas: [id, 1 + (id % 3)] }]),
  );
  await t.wait(3000);
  expect(isr()).toEqual([id]);
  await acceptLoss(t);
  await t.wait(5000);
  expect(isr()).toHaveLength(2);
});

test('a backup stops at corruption unless it may skip it, and later ones keep naming the gap', async () => {
  const t = await start(1, {}, UNCACHED);
  await t.write(numbered(0, 10));
  corruptValue(t, 'value 4');
  await expect(t.backUp()).rejects.toThrow('the offsets 4 to 4 of t-0 are corrupt');
  const gaps = [{ topic: 't', partition: 0, baseOffset: 4, endOffset: 5 }];
  const first = await t.backUp({ allowGaps: true });
  await t.write(numbered(10, 11));
  await expect(t.backUp()).rejects.toMatchObject({ code: 'CORRUPT' });
  const second = await t.backUp({ allowGaps: true });
  expect([gapsOf(first), gapsOf(second)]).toEqual([gaps, gaps]);
  expect(partitionIn(second).segments.slice(0, -1)).toEqual(partitionIn(first).segments);
  expect(await t.values(second)).toEqual(without(4, 11));
  await acceptLoss(t);
  const third = await t.backUp();
  expect(gapsOf(third)).toEqual([]);
  expect(await t.values(third)).toEqual(without(4, 11));
});

test('a corrupt or missing tiered object is a gap for backups, and its loss can be accepted', async () => {
  const t = await start(
    1,
    { ...SMALL_SEGMENTS, 'remote.storage.enable': 'true', 'local.retention.bytes': '0' },
    { tieredStorage: { url: 's3://tier' }, limits: { retentionCheckMs: 200, tieredUploadIntervalMs: 1000 } },
  );
  await t.write(numbered(0, 12));
  await t.wait(4000);
  const { objects } = t.cluster.objectStore;
  const [, second = '', , fourth = ''] = [...objects.keys()]
    .filter((name) => name.endsWith('.segment'))
    .sort();
  objects.get(second)?.bytes.fill(0, 100, 101);
  objects.delete(fourth);
  const intact = [...numbered(0, 3), ...numbered(6, 9)];
  const gaps = [
    { baseOffset: 3, endOffset: 6 },
    { baseOffset: 9, endOffset: 12 },
  ];
  await t.write(['local']);
  const backup = await t.backUp({ allowGaps: true });
  expect(gapsOf(backup)).toMatchObject(gaps);
  expect(await t.values(backup)).toEqual([...intact, 'local']);
  expect(await acceptLoss(t)).toEqual(gaps);
  expect(await consume(t)).toMatchObject({ values: [...intact, 'local'], error: undefined });
});
