/** Restores of single topics into a running cluster, and restores that are interrupted. */

import { expect, test } from 'vitest';
import {
  BeginRestore,
  EndRestore,
  RestoreRecords,
  RestoreState,
} from '../../../src/backups/protocol/messages/restore.ts';
import { segmentsOf } from '../../../src/backups/runner/manifest.ts';
import { cancelRestore, listRestores, runRestore } from '../../../src/backups/runner/restore/restore.ts';
import { decodeSnapshot, encodeSnapshot } from '../../../src/core/cluster/metadata/snapshot.ts';
import { ERROR_CODE } from '../../../src/core/protocol/errors/errors.ts';
import { Metadata } from '../../../src/core/protocol/messages/metadata.ts';
import { readBatchHeader } from '../../../src/core/protocol/records/record-batch.ts';
import { encodeMarker } from '../../../src/core/protocol/records/transaction-marker.ts';
import { BatchPacker } from '../../../src/core/storage/log/compaction/batch-packer.ts';
import { ObjectStoreError } from '../../../src/core/storage/object-store/object-store.ts';
import { EMPTY_IMAGE } from '../../../src/node/metadata.ts';
import { inCluster, type Scene, valuesOf } from './support.ts';

const COPY = { topics: ['t'], newName: 'copy' };

/** Backs up a topic in several objects, each of which needs its own request. Returns their names. */
async function largeBackup({ admin, producer, backup, cluster }: Scene): Promise<string[]> {
  await admin.createTopic({ name: 't', partitions: 1, replicationFactor: cluster.nodes.length });
  for (let i = 0; i < 6; i++) await producer.send({ topic: 't', value: String(i).repeat(600_000) });
  const names = segmentsOf(await backup(500_000)).map(({ name }) => name);
  expect(names).toHaveLength(6);
  return names;
}

test('a topic is replaced only on request, and running clients continue', () =>
  inCluster({}, async ({ admin, producer, backup, restore, read }) => {
    await admin.createTopic({ name: 't', partitions: 1 });
    await producer.send({ topic: 't', value: 'old' });
    await admin.alterOffsets('g', [{ topic: 't', partition: 0, offset: 1 }]);
    await admin.createTopic({ name: '_schemas', partitions: 1 });
    await backup();
    await expect(restore({ topics: ['_schemas'], overwrite: true })).rejects.toThrow('cannot be overwritten');
    await producer.send({ topic: 't', value: 'mistake' });
    await expect(restore({ topics: ['t'] })).rejects.toThrow('the cluster already has t');
    await expect(restore({ topics: ['tt'] })).rejects.toThrow('did you mean t?');
    await expect(restore({ ...COPY, configs: { 'retention.ms': 'x' } })).rejects.toThrow(
      'cannot restore copy',
    );
    await restore(COPY);
    // No progress is remembered outside the topic, so it can be restored again (itadventurer/kafka-backup#23).
    await admin.deleteTopics(['copy']);
    await restore(COPY);
    expect(valuesOf(await read('copy'))).toEqual(['old']);
    expect(valuesOf(await read('t'))).toEqual(['old', 'mistake']);
    await restore({ topics: ['t'], overwrite: true });
    await producer.send({ topic: 't', value: 'new' });
    expect(valuesOf(await read('t'))).toEqual(['old', 'new']);
    expect(await admin.fetchOffsets('g')).toMatchObject([{ topic: 't', offset: 1 }]);
  }));

test('a compacted topic keeps its gaps and tombstones, and is compacted again', () =>
  inCluster({}, async ({ admin, client, producer, machine, backup, restore, read }) => {
    await admin.alterConfigs({ broker: 'all' }, { 'log.cleaner.backoff.ms': 1000 });
    await admin.createTopic({
      name: 't',
      partitions: 1,
      configs: { 'cleanup.policy': 'compact', 'max.compaction.lag.ms': 100 },
    });
    for (let i = 0; i < 9; i++)
      await producer.send({ topic: 't', key: `k${i % 3}`, value: i === 7 ? null : `v${i}` });
    while ((await read('t')).length > 3) await machine.sleep(5000);
    const writer = client.producer({ transactionalId: 'x' });
    await writer.begin();
    await writer.send({ topic: 't', key: 'k2', value: 'aborted' });
    await writer.abort();
    await backup();
    await restore(COPY);
    expect(await read('copy')).toEqual(await read('t'));
    await producer.send({ topic: 'copy', key: 'k0', value: 'new' });
    while ((await read('copy')).length > 3) await machine.sleep(5000);
    expect(valuesOf(await read('copy'))).toEqual([null, 'v8', 'new']);
  }));

test('a point in time keeps a transaction whole, even if the clocks of its leaders differ', () =>
  inCluster({ nodes: 3 }, async ({ admin, client, cluster, machine, image, now, backup, restore, read }) => {
    await admin.createTopic({ name: 't', partitions: 3, replicationFactor: 1 });
    for (const member of cluster.nodes)
      if (member !== cluster.controller) member.machine.wallOffsetMs += 60_000;
    const writer = client.producer({ transactionalId: 'x' });
    const records = (value: string) => [0, 1, 2].map((partition) => ({ topic: 't', partition, value }));
    await writer.transaction((tx) => tx.sendMany(records('before')));
    await writer.begin();
    await writer.sendMany(records('committed later'));
    await machine.sleep(1000);
    const untilMs = now();
    await machine.sleep(1000);
    await writer.commit();
    await admin.alterOffsets('g', [{ topic: 't', partition: 0, offset: 3 }]);
    await backup();
    expect(
      new Set(
        image()
          .topicByName('t')
          ?.partitions.map(({ leader }) => leader),
      ).size,
    ).toBe(3);
    await restore({ topics: ['t'], untilMs, overwrite: true });
    await machine.sleep(500);
    for (const partition of [0, 1, 2]) expect(valuesOf(await read('t', partition))).toEqual(['before']);
    expect(await admin.fetchOffsets('g')).toMatchObject([{ offset: 0 }]);
  }));

test('a corrupt object is named, nothing becomes visible, and the restore resumes after a restart', () =>
  inCluster({ timeoutMs: 1_800_000 }, async (scene) => {
    const { admin, cluster, machine, link, store, image, plan, read, world } = scene;
    const names = await largeBackup(scene);
    const name = names[4] as string;
    const object = store.objects.get(name) as { bytes: Uint8Array; modifiedMs: number };
    const planned = await plan(COPY);
    store.objects.delete(name);
    await expect(plan(COPY)).rejects.toThrow(name);
    store.objects.set(name, { ...object, bytes: object.bytes.with(100, 0) });
    await expect(plan({ ...COPY, isThorough: true })).rejects.toThrow(`${name} is corrupt`);
    await expect(runRestore(link, planned)).rejects.toThrow(`${name} is corrupt`);
    expect((await admin.listTopics()).filter(({ isInternal }) => !isInternal)).toMatchObject([{ name: 't' }]);
    expect(await listRestores(link)).toMatchObject([{ name: 'copy' }]);
    await expect(admin.createTopic({ name: 'copy' })).rejects.toThrow('is being restored');
    await expect(plan({ ...COPY, untilMs: 1, allowGaps: true })).rejects.toThrow(
      'another restore of copy is unfinished',
    );
    const reloaded = decodeSnapshot(Buffer.concat([...encodeSnapshot(image())]), 1, EMPTY_IMAGE);
    for (const part of ['topics', 'topicIds', 'stagedTopicIds'] as const)
      expect(reloaded[part].toJS()).toEqual(image()[part].toJS());

    const original = await read('t');
    for (const each of world.nodes) each.wallOffsetMs += 30 * 86_400_000;
    cluster.kill(cluster.member(1), 'power');
    cluster.start(cluster.member(1));
    do await machine.sleep(10_000);
    while ((await admin.listOffsets([{ topic: 't', partition: 0 }], 'earliest'))[0]?.offset === 0);
    store.objects.set(name, object);
    expect((await plan(COPY)).warnings).toEqual([
      expect.stringContaining('Retention will delete old records'),
    ]);
    const resumed = await plan({ ...COPY, configs: { 'retention.ms': '-1' } });
    store.requests.length = 0;
    await runRestore(link, resumed);
    expect(store.requests.map((request) => request.name)).not.toContain(names[0]);
    expect(image().topicByName('copy')?.config.retentionMs).toBe(-1);
    expect(await read('copy')).toEqual(original);
  }));

test('a restore survives the loss of its leader and an outage of the store', () =>
  inCluster({ nodes: 3 }, async (scene) => {
    const { cluster, link, store, image, plan, read } = scene;
    const names = await largeBackup(scene);
    const planned = await plan(COPY);
    let outages = 2;
    store.before = ({ name }) => {
      if (name === names[2] && outages-- > 0)
        throw new ObjectStoreError('unavailable', name, 'the store is down');
      if (name !== names[4]) return;
      store.before = undefined;
      cluster.kill(
        cluster.member(image().partition(image().stagedTopicIds.get('copy') ?? '', 0)?.leader ?? -1),
        'power',
      );
    };
    await runRestore(link, planned);
    expect(cluster.isReady).toBe(false);
    expect(await read('copy')).toEqual(await read('t'));
  }));

test('the restore APIs change only staged topics, and reject invalid batches', () =>
  inCluster({}, async ({ admin, link, image, producer, read }) => {
    const liveId = await admin.createTopic({ name: 't', partitions: 1 });
    await producer.send({ topic: 't', value: 'live' });
    const begin = async (name: string, overwrite: boolean) => {
      const topics = [{ name, restoreId: 'r', numPartitions: 1, replicationFactor: 1, configs: [] }];
      return (
        (await link.send(1, BeginRestore, { topics, overwrite, validateOnly: false })).topics[0]?.topicId ??
        ''
      );
    };
    const append = (topicId: string, records: Uint8Array[], startOffset = 0) =>
      link.send(1, RestoreRecords, { topicId, partition: 0, timeoutMs: 1000, startOffset, records });
    const end = (name: string, topicId: string, publish: boolean) =>
      link.send(1, EndRestore, { topics: [{ name, topicId, publish }] });
    await expect(begin('t', false)).rejects.toThrow('exists already');
    await expect(append(liveId, [], 1)).rejects.toThrow('is not being restored');
    await expect(end('t', liveId, false)).rejects.toThrow('is not being restored');
    const offsets = [
      { groupId: 'g', owner: null, topicId: liveId, partitions: [{ partition: 0, offset: 1, metadata: '' }] },
    ];
    await expect(
      link.send(1, RestoreState, { credentials: [], offsets, sharePartitions: [] }),
    ).rejects.toThrow('is not being restored');
    const cancelledId = await begin('t', true);
    expect(await cancelRestore(link)).toEqual(['t']);
    await expect(end('t', cancelledId, true)).rejects.toThrow('is not being restored');
    expect(image().topics.size).toBe(1);

    const topicId = await begin('far', false);
    const gaps: Uint8Array[] = [];
    new BatchPacker(0, 1024, (batch) => gaps.push(batch)).coverTo(5e9);
    const first = gaps[0] as Uint8Array;
    const marker = encodeMarker({ producerId: 1, producerEpoch: 0, isCommit: true, coordinatorEpoch: 0 }, 0);
    for (const records of [gaps, [marker], [first.subarray(0, 60)]])
      await expect(append(topicId, records)).rejects.toMatchObject({ code: 'INVALID_RECORD' });
    await expect(append(topicId, [first.with(30, 1)])).rejects.toMatchObject({ code: 'CORRUPT_MESSAGE' });
    for (const gap of gaps) await append(topicId, [gap], readBatchHeader(gap).baseOffset + 1);
    await expect(append(topicId, [first])).rejects.toMatchObject({ code: 'END_OFFSET_CHANGED' });
    await expect(end('t', topicId, true)).rejects.toThrow('is not being restored as t');
    await end('far', topicId, true);
    await end('far', topicId, true);
    await producer.send({ topic: 'far', value: 'new' });
    expect(await read('far')).toMatchObject([{ offset: 5e9 }]);
    expect(valuesOf(await read('t'))).toEqual(['live']);
  }));

test('with ACLs, a staged topic is replicated, but a wildcard permission does not reach it by its id', () => {
  const security = {
    acls: true,
    superUsers: ['User:ANONYMOUS'],
    clusterSecret: 'a secret of at least thirty-two characters',
  };
  const topicDefaults = { replicationFactor: 2, minInsyncReplicas: 2 };
  return inCluster(
    { nodes: 2, config: { security, topicDefaults } },
    async ({ admin, producer, machine, store, image, backup, restore, read }) => {
      await admin.setPassword('ada', 'a password');
      await admin.createAcls([
        { permission: 'allow', principal: 'User:ada', resource: 'topic', name: '*', operation: 'all' },
      ]);
      await admin.createTopic({ name: 't', partitions: 1 });
      await producer.send({ topic: 't', value: 'a' });
      await backup();
      const ada = machine.client({ username: 'ada', password: 'a password' }).internalCluster();
      const codes = new Set<number | undefined>();
      store.before = async () => {
        const topicId = image().stagedTopicIds.get('copy');
        if (topicId === undefined) return;
        await machine.sleep(500);
        const { topics } = await ada.sendHedged(Metadata, {
          topics: [{ topicId, name: null }],
          allowAutoTopicCreation: false,
        });
        codes.add(topics[0]?.errorCode);
      };
      await restore(COPY);
      expect([...codes]).toEqual([ERROR_CODE.UNKNOWN_TOPIC_ID]);
      expect(valuesOf(await read('copy'))).toEqual(['a']);
    },
  );
});

test('a store with backups of two clusters requires an id', async () => {
  const backUp = async ({ admin, producer, backup, store }: Scene, value: string) => {
    await admin.createTopic({ name: 't', partitions: 1 });
    await producer.send({ topic: 't', value });
    return { store, id: (await backup()).id };
  };
  const { store, id } = await inCluster({}, (scene) => backUp(scene, 'production'));
  await inCluster({ store }, async (scene) => {
    await backUp(scene, 'staging');
    await expect(scene.restore(COPY)).rejects.toThrow('backups of several clusters');
    // A manifest that cannot be fetched must not make the other cluster appear to be the only one.
    store.before = ({ name }) => {
      if (name.includes(id)) throw new ObjectStoreError('denied', name, 'access denied');
    };
    await expect(scene.plan(COPY)).rejects.toThrow('access denied');
    store.before = undefined;
    await scene.restore({ ...COPY, backupId: id });
    expect(valuesOf(await scene.read('copy'))).toEqual(['production']);
  });
});
