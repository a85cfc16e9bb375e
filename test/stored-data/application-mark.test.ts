/** The fixture has a model, and the mark and the ACL entries that `apply` stored for it. Never regenerate it. */
import { expect, test } from 'vitest';
import { applyApp } from '../../src/app/apply/apply.ts';
import { readMarks } from '../../src/app/apply/mark-store.ts';
import { defineApp, typed } from '../../src/app/index.ts';
import type { AppModel } from '../../src/app/model.ts';
import type { AclEntry } from '../../src/core/client/admin/types.ts';
import { startCluster } from '../../src/testing/index.ts';
import { appOf, topic } from '../app/apply/models.ts';
import stored from './application-mark-1.json' with { type: 'json' };
import raised from './application-mark-raised.json' with { type: 'json' };
import revised from './application-mark-revision.json' with { type: 'json' };

test('a mark of version 1 still owns its topics and its grants', async () => {
  await using cluster = await startCluster({
    config: { security: { acls: true, superUsers: ['User:ANONYMOUS'] } },
    topics: [{ name: '_applications', partitions: 1, configs: { 'cleanup.policy': 'compact' } }],
  });
  const client = cluster.client();
  const admin = client.admin();
  const idOf = (name: string) =>
    stored.mark.parts.find((part) => part.topic === name)?.topicId ?? expect.unreachable();
  const value = JSON.stringify(stored.mark).replace(
    idOf('orders'),
    await admin.createTopic({ name: 'orders', partitions: 2, configs: stored.model.topics[0].configs }),
  );
  await client.producer().send({ topic: '_applications', key: 'shop', value });
  await admin.createAcls(
    stored.acls.map((text): AclEntry => {
      const [permission, principal, operation, resource, pattern, name, keys] = text.split(' ');
      return { permission, principal, operation, resource, pattern, name, host: '*', keys } as AclEntry;
    }),
  );

  const { steps } = await applyApp(client, stored.model as AppModel);
  expect(steps.filter(({ type }) => type === 'grant' || type === 'revoke')).toEqual([]);
  const withoutIds = (mark: unknown) =>
    JSON.stringify(mark, (key, each) => (key === 'topicId' ? undefined : each));
  expect(withoutIds(await readMarks(client, undefined))).toBe(withoutIds([stored.mark]));

  await applyApp(client, appOf('shop'), { prune: true });
  expect(await admin.listAcls()).toMatchObject([{ name: 'orders', operation: 'write' }]);
});

test('a mark with wasViewed still keeps the records of its topic', async () => {
  await using cluster = await startCluster({
    topics: [{ name: '_applications', partitions: 1, configs: { 'cleanup.policy': 'compact' } }],
  });
  const client = cluster.client();
  const value = JSON.stringify(stored.markAfterLastView).replace(
    stored.markAfterLastView.parts[0].topicId,
    await client.admin().createTopic({ name: 'orders', configs: { 'retention.ms': '-1' } }),
  );
  await client.producer().send({ topic: '_applications', key: 'shop', value });
  const { steps, notes } = await applyApp(client, appOf('shop', { topics: [topic('orders')] }));
  expect(steps).toEqual([]);
  expect(notes.join()).toContain('orders keeps all records');
});

test('a mark with raisedFrom still lets a rollback keep the raised retention', async () => {
  await using cluster = await startCluster({
    topics: [{ name: '_applications', partitions: 1, configs: { 'cleanup.policy': 'compact' } }],
  });
  const client = cluster.client();
  const value = JSON.stringify(raised).replace(
    raised.parts[0].topicId,
    await client.admin().createTopic({ name: 'orders', configs: { 'retention.ms': '2592000000' } }),
  );
  await client.producer().send({ topic: '_applications', key: 'shop', value });
  const { steps, notes } = await applyApp(client, appOf('shop', { topics: [topic('orders')] }));
  expect(steps).toEqual([]);
  expect(notes.join()).toContain('keeps retention.ms at 2592000000');
});

test('a mark with a revision still shows whether its view has changed', async () => {
  await using cluster = await startCluster({
    topics: [{ name: '_applications', partitions: 1, configs: { 'cleanup.policy': 'compact' } }],
  });
  const client = cluster.client();
  let value = JSON.stringify(revised);
  for (const { topic: name, topicId } of revised.parts) {
    const configs = { 'cleanup.policy': 'compact' };
    value = value.replace(topicId, await client.admin().createTopic({ name, partitions: 1, configs }));
  }
  await client.producer().send({ topic: '_applications', key: 'shop', value });
  const revisionSteps = async (revision: string) => {
    const app = defineApp({ name: 'shop', edition: 2027 })
      .topic('rows', { value: typed<number>(), partitions: 1, compact: true })
      .view('prices', ({ rows }) => rows.map((n) => n), { revision });
    const { steps } = await applyApp(client, await app.describe(), {
      revisions: await app.viewRevisions?.(),
    });
    return steps.filter(({ type }) => type === 'revise');
  };
  expect(await revisionSteps('first')).toEqual([]);
  expect(await revisionSteps('second')).toMatchObject([{ from: 'first', to: 'second' }]);
});
