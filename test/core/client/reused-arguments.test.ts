import { expect, test } from 'vitest';
import { simulated } from './support/simulated.ts';

test('the caller of an admin call for groups can reuse its arguments at once', async () => {
  const { program, run } = await simulated(1, 1);
  const admin = program('app').client.admin();
  await run(admin.createTopic({ name: 'a', partitions: 1, replicationFactor: 1 }));
  const offset = { topic: 'a', partition: 0, offset: 1 };
  const altering = [admin.alterOffsets('first', [offset])];
  offset.offset = 2;
  altering.push(admin.alterOffsets('second', [offset]));
  await run(Promise.all(altering));
  expect(await run(admin.fetchOffsets('first'))).toMatchObject([{ offset: 1 }]);

  const ids = ['first'];
  const deleting = admin.deleteGroups(ids);
  ids[0] = 'second';
  await run(deleting);
  expect(await run(admin.listGroups())).toMatchObject([{ groupId: 'second' }]);
});
