/** The checksum of a response leaves out the records, so whoever reads batches must verify and refetch them. */

import { expect, test } from 'vitest';
import '../../../src/queues/client/admin/queues.ts';
import { start } from '../../backups/backed-up-cluster.ts';

const VALUES = Array.from({ length: 10 }, (_, i) => `${i}`.padEnd(5000));
const CORRUPTION = { corruptRate: 0.2 };

test('dead letters are fetched again if they were corrupted in transit', async () => {
  const t = await start();
  await t.settle(t.admin.createTopics(['jobs', 'dlq.jobs'].map((name) => ({ name, partitions: 1 }))));
  await t.write(VALUES, 'key', 'dlq.jobs');
  t.world.network.disturb(CORRUPTION);
  for (let reads = 0; reads < 20; reads++)
    expect((await t.settle(t.admin.listDeadLetters('jobs'))).letters).toHaveLength(VALUES.length);
});

test('a backup reads batches again if they were corrupted in transit', async () => {
  const t = await start();
  await t.write([...VALUES, ...VALUES]);
  t.world.network.disturb(CORRUPTION);
  expect(await t.values(await t.backUp())).toEqual([...VALUES, ...VALUES]);
});
