import { expect, test } from 'vitest';
import { ReadBackupRecords } from '../../src/backups/protocol/messages/backups.ts';
import { listBackupIds } from '../../src/backups/runner/catalog.ts';
import { createBackup } from '../../src/backups/runner/create.ts';
import { cancelRestore, planRestore, runRestore } from '../../src/backups/runner/restore/restore.ts';
import { OPERATION, PATTERN, PERMISSION, RESOURCE } from '../../src/core/protocol/access/access.ts';
import { CreateAcls } from '../../src/core/protocol/messages/create-acls.ts';
import { startCluster } from '../../src/testing/index.ts';
import { owner, security } from '../core/server/support/owner.ts';
import { MemoryObjectStore } from '../core/storage/object-store/memory-store.ts';
import { recordingLogger } from '../core/transport/support/recording-logger.ts';

test('a backup requires alter on the cluster and read on its topics, and is audited and measured', async ({
  onTestFinished,
}) => {
  const { logger, lines } = recordingLogger();
  const cluster = await startCluster({
    nodes: 1,
    logger,
    config: { security: { ...security, loginRequired: false } },
  });
  onTestFinished(() => cluster.stop());
  const root = cluster.client(owner);
  const topicId = await root.admin().createTopic({ name: 'secret', partitions: 1 });
  await root.admin().createTopic({ name: 'open', partitions: 1 });
  await root.producer().send({ topic: 'secret', value: 'x' });
  const allow = (operation: 'alter' | 'read', resource: 'cluster' | 'topic', name: string) =>
    root.admin().createAcls([{ permission: 'allow', principal: 'User:*', operation, resource, name }]);
  const options = {
    cluster: cluster.client().internalCluster(),
    store: new MemoryObjectStore(),
  };

  await expect(createBackup(options)).rejects.toMatchObject({ code: 'CLUSTER_AUTHORIZATION_FAILED' });
  await allow('alter', 'cluster', 'kafka-cluster');
  await allow('read', 'topic', 'open');
  await expect(createBackup(options)).rejects.toMatchObject({
    code: 'TOPIC_AUTHORIZATION_FAILED',
    message: expect.stringContaining('secret'),
  });
  const mismatched = {
    topic: 'open',
    topicId,
    partition: 0,
    offset: 0,
    bytesMax: 100,
    metadataIndex: 0,
    endOffset: 1,
    lastEpoch: 0,
  };
  await expect(options.cluster.sendAny(ReadBackupRecords, mismatched, 0)).rejects.toMatchObject({
    code: 'OFFSET_OUT_OF_RANGE',
  });
  expect(await listBackupIds(options.store)).toEqual([]);
  expect(await root.admin().describeBackups()).toEqual({ running: [], last: null });

  await allow('read', 'topic', 'secret');
  lines.length = 0;
  const { id, timeMs } = await createBackup(options);
  const audited = (kind: string) =>
    lines.map(({ fields }) => fields).filter((fields) => 'audit' in fields && fields.audit === kind);
  expect(audited('changed')).toMatchObject([{ api: 'BeginBackup' }, { api: 'EndBackup' }]);
  expect(audited('denied')).toEqual([]);
  // One line for each topic, for the metadata, and for a renewal.
  expect(audited('accessed').length).toBeLessThanOrEqual(4);
  expect(await root.admin().describeBackups()).toMatchObject({ last: { backupId: id, timeMs } });
  const metrics = await fetch(`${cluster.bootstrap.replace('ws', 'http')}/metrics`);
  expect(await metrics.text()).toMatch(/^odradek_backup_age_seconds \d/m);
});

test('a restore keeps key patterns that only an earlier release would create', async () => {
  const patterns = ['{groups[0]}/*', '{sub}/*'];
  const creations = patterns.map((keyPattern) => ({
    resourceType: RESOURCE.topic,
    resourceName: 'notes',
    resourcePatternType: PATTERN.literal,
    principal: 'User:*',
    host: '*',
    operation: OPERATION.read,
    permissionType: PERMISSION.allow,
    keyPattern,
  }));
  const store = new MemoryObjectStore();
  await using source = await startCluster({ config: { security } });
  const from = source.client(owner).internalCluster();
  await from.sendAny(CreateAcls, { creations, isRestored: true }, 0);
  await createBackup({ cluster: from, store });
  await using target = await startCluster({ config: { security } });
  const to = target.client(owner).internalCluster();
  await runRestore(to, await planRestore(to, store, {}));
  expect((await target.client(owner).admin().listAcls()).map(({ keys }) => keys).sort()).toEqual(patterns);
});

test('an unfinished restore is measured until it is cancelled', async () => {
  await using cluster = await startCluster({ topics: ['orders'] });
  await cluster.client().producer().send({ topic: 'orders', value: 'tea' });
  const link = cluster.client().internalCluster();
  const store = new MemoryObjectStore();
  await createBackup({ cluster: link, store });
  const plan = await planRestore(link, store, { topics: ['orders'], newName: 'copy' });
  store.objects.clear();
  await expect(runRestore(link, plan)).rejects.toMatchObject({ cause: { kind: 'not-found' } });
  const metrics = async () => (await fetch(`${cluster.bootstrap.replace('ws', 'http')}/metrics`)).text();
  await expect.poll(metrics).toMatch(/^odradek_controller_topics_restoring 1$/m);
  await cancelRestore(link);
  await expect.poll(metrics).toMatch(/^odradek_controller_topics_restoring 0$/m);
});
