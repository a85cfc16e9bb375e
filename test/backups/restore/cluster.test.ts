/** Restores of a whole cluster into another one. */
import { expect, test } from 'vitest';
import { runRestore } from '../../../src/backups/runner/restore/restore.ts';
import { string, UnrecoverableError } from '../../../src/client/index.ts';
import { inCluster, valuesOf } from './support.ts';

const at = (partition: number) => ({ topic: 't', partition });

test('a smaller cluster gets the records, offsets and configs, with transactions whole', async () => {
  const { store, records } = await inCluster(
    { nodes: 3 },
    async ({ admin, client, producer, machine, backup, read, store }) => {
      const configs = { 'min.insync.replicas': 2, 'message.timestamp.type': 'LogAppendTime' };
      await admin.createTopic({ name: 't', partitions: 4, replicationFactor: 3, configs });
      for (const partition of [0, 1])
        await producer.sendMany(
          ['a', 'b', 'c'].map((value) => ({ ...at(partition), value, headers: { h: value } })),
        );
      await admin.deleteRecords([
        { ...at(0), offset: 1 },
        { ...at(1), offset: 3 },
      ]);
      const writer = client.producer({ transactionalId: 'x' });
      for (const end of ['commit', 'abort'] as const) {
        await writer.begin();
        await writer.sendMany([0, 2].map((partition) => ({ ...at(partition), value: end })));
        await writer[end]();
      }
      await admin.alterOffsets('g', [
        { ...at(0), offset: 2 },
        { ...at(1), offset: 3 },
        { ...at(3), offset: 50 },
      ]);
      await machine.sleep(500);
      const records = await Promise.all([0, 1, 2, 3].map((partition) => read('t', partition)));
      await writer.begin();
      await writer.send({ ...at(0), value: 'open' });
      await backup();
      return { store, records };
    },
  );
  expect(records.map(valuesOf)).toEqual([['b', 'c', 'commit'], [], ['commit'], []]);

  await inCluster({ store }, async ({ admin, client, link, plan, producer, read, image }) => {
    const planned = await plan();
    expect(planned.warnings).toEqual([
      'The replication factor is reduced from 3 to 1: t',
      'min.insync.replicas is reduced to 1: t',
    ]);
    expect(image().topics.size).toBe(0);
    await runRestore(link, planned);
    // Empty partitions exist (osodevops/kafka-backup#67), and an emptied one is readable (redpanda#7758).
    expect(await Promise.all([0, 1, 2, 3].map((partition) => read('t', partition)))).toEqual(records);
    const offsets = async (which: 'earliest' | 'latest') =>
      (await admin.listOffsets([0, 1, 2, 3].map(at), which)).map(({ offset }) => offset);
    expect(await offsets('earliest')).toEqual([1, 3, 0, 0]);
    // Dropping markers does not change the high watermark (redpanda#2976).
    expect(await offsets('latest')).toEqual([8, 3, 4, 0]);
    // Offsets are restored even where no record is (itadventurer/kafka-backup#37).
    expect((await admin.fetchOffsets('g')).map(({ offset }) => offset)).toEqual([2, 3, 0]);
    expect(image().topicByName('t')?.config.timestampType).toBe('LogAppendTime');
    expect((await producer.send({ ...at(0), value: 'new' })).offset).toBe(8);
    const consumer = client.consumer({ group: 'g', value: string, autoOffsetReset: 'latest' });
    consumer.subscribe('t');
    expect(valuesOf(await consumer.poll(10_000))).toEqual(['c', 'commit', 'new']);
    await expect(plan()).rejects.toThrow('the cluster is not empty: it has t');
  });
});

test('users, ACLs, quotas and configs are restored, and existing ones are kept', async () => {
  const config = {
    security: {
      acls: true,
      superUsers: ['User:ANONYMOUS'],
      clusterSecret: 'a secret of at least thirty-two characters',
    },
  };
  const { store, before } = await inCluster({ config }, async ({ admin, backup, image, plan, store }) => {
    for (const user of ['ada', 'root']) await admin.setPassword(user, 'old password');
    await admin.createAcls([
      {
        permission: 'allow',
        principal: 'User:ada',
        resource: 'topic',
        name: 't',
        operation: 'write',
        keys: 'a/*',
      },
    ]);
    await admin.alterQuotas({ user: 'ada' }, { producer_byte_rate: 1000 });
    await admin.alterConfigs({ broker: 'all' }, { 'log.retention.ms': 5000, 'log.roll.ms': 6000 });
    await admin.alterConfigs({ broker: 'all' }, { 'default.replication.factor': 5 });
    await admin.alterConfigs({ group: 'g' }, { 'share.order.by': 'key' });
    await backup();
    await expect(plan({ overwrite: true })).rejects.toThrow('the backup was taken from this cluster');
    return { store, before: image() };
  });
  await inCluster({ store, config }, async ({ admin, machine, plan, restore, image }) => {
    await admin.setPassword('root', 'new password');
    await admin.alterConfigs({ broker: 'all' }, { 'log.retention.ms': -1 });
    expect((await plan()).warnings).toEqual([
      expect.stringContaining('default.replication.factor=5 is not restored'),
      'Existing users keep their passwords: root',
    ]);
    await restore();
    for (const part of ['acls', 'clientQuotas', 'groupConfigs'] as const)
      expect(image()[part].toJS()).toEqual(before[part].toJS());
    expect(image().topicDefaults.toJS()).toEqual({ 'retention.ms': '-1', 'segment.ms': '6000' });
    await admin.createTopic({ name: 'with-the-factor-of-this-cluster' });
    await machine.client({ username: 'ada', password: 'old password' }).admin().describeCluster();
    await machine.client({ username: 'root', password: 'new password' }).admin().describeCluster();
  });
  await inCluster({ store }, async ({ plan, restore }) => {
    expect((await plan()).warnings).toEqual([
      expect.stringContaining('default.replication.factor'),
      expect.stringContaining('The ACLs are not restored'),
    ]);
    await restore();
  });
});

test('a queue continues with its waiting jobs, delayed jobs and remaining dead letters', async () => {
  const options = { value: string, partitions: 1, replicationFactor: 1 };
  const store = await inCluster({}, async ({ client, machine, backup, plan, store }) => {
    const queue = client.queue('jobs', options);
    for (const value of ['done', 'dead', 'redriven']) await queue.add(value);
    await queue.add('done', { delayMs: 10 });
    const worker = queue.work(({ value }) => {
      if (value !== 'done') throw new UnrecoverableError(value);
    });
    await machine.sleep(3000);
    await worker.close();
    await queue.deadLetters.redrive({ errorIncludes: 'redriven' });
    await queue.add('waiting');
    await queue.add('delayed', { delayMs: 3_600_000 });
    await backup();
    await expect(plan({ topics: ['jobs'], overwrite: true })).rejects.toThrow(
      /also consists of .*jobs.delayed/,
    );
    const copy = await plan({ topics: ['jobs.delayed'], newName: 'copy' });
    expect(copy.topics[0]?.configs.has('delay.targets')).toBe(false);
    return store;
  });
  await inCluster({ store }, async ({ world, client, machine, restore }) => {
    await restore();
    const queue = client.queue('jobs', options);
    expect(valuesOf((await queue.deadLetters.list()).letters)).toEqual(['dead']);
    const handled: string[] = [];
    queue.work(({ value }) => void handled.push(value));
    await machine.sleep(3000);
    expect(handled).toEqual(['redriven', 'waiting']);
    for (const each of world.nodes) each.wallOffsetMs += 3_700_000;
    await machine.sleep(15_000);
    expect(handled).toEqual(['redriven', 'waiting', 'delayed']);
    expect(await queue.describe()).toMatchObject({ waiting: 0, delayed: 0, dead: 1 });
  });
});

test('a cluster below feature level 13 rejects a restore', async () => {
  const store = await inCluster({}, async ({ admin, backup, store }) => {
    await admin.createTopic({ name: 't' });
    await backup();
    return store;
  });
  await inCluster({ store, config: { catalogueVersion: 12 } }, ({ plan }) =>
    expect(plan()).rejects.toThrow('requires feature level 13'),
  );
});

test('a tiered topic is uploaded before it is published, or stays local if the cluster has no store', async () => {
  const config = {
    tieredStorage: { url: 's3://tier' },
    limits: { retentionCheckMs: 200, tieredUploadIntervalMs: 1000 },
  };
  const { store, records } = await inCluster(
    { config },
    async ({ admin, producer, machine, backup, read, store }) => {
      const configs = { 'remote.storage.enable': true, 'segment.bytes': 1024, 'local.retention.bytes': 0 };
      await admin.createTopic({ name: 't', partitions: 1, configs });
      for (let i = 0; i < 8; i++) await producer.send({ topic: 't', value: String(i).repeat(600) });
      await admin.deleteRecords([{ ...at(0), offset: 2 }]);
      await admin.createTopic({ name: 'slow', partitions: 1 });
      await producer.send({ topic: 'slow', value: '' });
      await machine.sleep(5000);
      await backup();
      return { store, records: await read('t') };
    },
  );
  expect(records).toHaveLength(6);
  await inCluster({ store }, async ({ plan, restore, read }) => {
    expect((await plan()).warnings).toEqual([expect.stringContaining('The cluster has no tiered storage')]);
    await restore();
    expect(await read('t')).toEqual(records);
  });
  await inCluster({ store, config }, async ({ cluster, link, machine, plan, read, image }) => {
    const planned = await plan();
    const slow = planned.topics.find(({ name }) => name === 'slow')?.partitions[0]?.segments[0]?.name;
    const localStart = () =>
      cluster.member(1).node?.logs.get(image().stagedTopicIds.get('t') ?? '', 0)?.localLogStartOffset ?? 0;
    store.before = async ({ name }) => {
      while (name === slow && localStart() < 6) await machine.sleep(500);
    };
    await runRestore(link, planned);
    expect(await read('t')).toEqual(records);
  });
});
