import { expect, test } from 'vitest';
import { counting, each, setUp } from './support.ts';

test.each([
  ['group', 'app', 'GROUP_AUTHORIZATION_FAILED'],
  ['topic', 'app-counts-changelog', 'TOPIC_AUTHORIZATION_FAILED'],
] as const)('a reset that may not delete the %s %s changes nothing', async (resource, name, code) => {
  const t = await setUp(undefined, 1, { security: { acls: true, allowEveryoneIfNoAclFound: true } });
  const start = () =>
    t.launch((app) => {
      counting(app);
      app
        .table('other')
        .toStream()
        .forEach(() => {});
    });
  await t.run(t.admin.createTopic({ name: 'other', partitions: 2 }));
  const first = start();
  await t.send();
  await first.processed(8);
  await first.stop();
  const topics = await t.run(t.admin.listTopics());
  expect(topics.filter((topic) => topic.name.endsWith('-changelog'))).toHaveLength(2);
  const acl = { principal: 'User:*', resource, name } as const;
  await t.run(
    t.admin.createAcls([
      { ...acl, permission: 'allow', operation: 'all' },
      { ...acl, permission: 'deny', operation: 'delete' },
    ]),
  );

  const error = await t.run(t.admin.resetStreamsGroup('app').catch((caught: unknown) => caught));
  expect(await t.run(t.admin.listTopics())).toEqual(topics);
  expect(error).toMatchObject({
    code,
    message: expect.stringContaining(`odradek acls allow PRINCIPAL delete --${resource} ${name}`),
  });
  await t.run(t.admin.resetStreamsGroup('app', { dryRun: true }));
  const second = start();
  await t.send();
  await second.processed(8);
  await second.stop();
  expect(await t.table()).toEqual(each(2));
});
