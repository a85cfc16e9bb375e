/** The grants that the guide lists are sufficient, and a missing one is reported. */

import { expect, onTestFinished, test } from 'vitest';
import { UnrecoverableError } from '../../../src/client/node.ts';
import { startCluster } from '../../../src/testing/index.ts';

test('a worker needs permissions only on its own queue', async () => {
  const security = { acls: true, allowEveryoneIfNoAclFound: true };
  const cluster = await startCluster({ config: { security } });
  onTestFinished(() => cluster.stop());
  const admin = cluster.client().admin();
  const allow = { permission: 'allow', principal: 'User:*' } as const;
  const topics = ['emails', 'dlq.emails'].flatMap((name) => [
    { ...allow, resource: 'topic', name } as const,
    { ...allow, resource: 'topic', name: `${name}.`, pattern: 'prefixed' } as const,
  ]);
  const group = { ...allow, resource: 'group', name: 'emails' } as const;
  const setup = [
    ...topics.map((topic) => ({ ...topic, operation: 'create' }) as const),
    { ...group, operation: 'alterConfigs' } as const,
  ];
  await admin.createAcls([
    { ...allow, resource: 'cluster', name: 'kafka-cluster', operation: 'alter' },
    ...topics.flatMap((topic) => (['read', 'write'] as const).map((operation) => ({ ...topic, operation }))),
    { ...group, operation: 'read' },
    { ...group, operation: 'describeConfigs' },
    { ...allow, resource: 'transactionalId', name: 'emails.', pattern: 'prefixed', operation: 'write' },
    ...setup,
    // Once a resource has an entry, everything that is not granted is denied.
    ...(['topic', 'group', 'transactionalId'] as const).map(
      (resource) => ({ ...allow, principal: 'User:other', resource, name: '*', operation: 'all' }) as const,
    ),
  ]);
  const roundTrip = async (attempts: number) => {
    const queue = cluster.client().queue('emails');
    const worker = queue.work((_, { transaction }) => transaction(() => 'sent'), { attempts });
    worker.on('error', () => {});
    return worker
      .ready()
      .then(() => queue.request(1))
      .finally(() => queue.close());
  };
  expect(await roundTrip(3)).toBe('sent');

  // An operator also needs the transactional id of redrives.
  const failing = cluster.client().queue('emails');
  await failing.add(0);
  failing.work(() => Promise.reject(new UnrecoverableError('no'))).on('failed', () => {});
  await expect.poll(() => failing.describe()).toMatchObject({ dead: 1 });
  await failing.close();
  await expect(admin.redriveDeadLetters('emails', 'all')).rejects.toThrow(/transactional/i);
  await admin.createAcls([
    { ...allow, resource: 'transactionalId', name: 'dlq.emails.removed', operation: 'write' },
  ]);
  expect(await admin.redriveDeadLetters('emails', 'all')).toMatchObject({ count: 1 });

  await admin.createAcls(setup.map((entry) => ({ ...entry, permission: 'deny' })));
  expect(await roundTrip(3)).toBe('sent');
  await expect(roundTrip(4)).rejects.toMatchObject({ code: 'GROUP_AUTHORIZATION_FAILED' });
});

test('a principal that may not read plain jobs counts them, and fails to remove them', async () => {
  const cluster = await startCluster({
    edition: 2027,
    config: { security: { acls: true, allowEveryoneIfNoAclFound: true } },
  });
  onTestFinished(() => cluster.stop());
  const client = cluster.client();
  const queue = client.queue('emails');
  await queue.addMany([{ value: 1 }, { value: 2, jobId: 'tracked' }]);
  await client
    .admin()
    .createAcls([
      { permission: 'allow', principal: 'User:*', resource: 'topic', name: 'emails', operation: 'write' },
    ]);
  await expect.poll(() => queue.countJobs()).toMatchObject({ waiting: 2 });
  expect((await queue.listJobs({ state: 'waiting' })).jobs).toMatchObject([{ id: 'tracked' }]);
  expect(await queue.getJob('unknown')).toBeUndefined();
  await expect(queue.clean({ state: 'waiting' })).rejects.toMatchObject({
    code: 'TOPIC_AUTHORIZATION_FAILED',
  });
});
