/** Checks what the introduction and the guides say about partitioners and about the division of partitions in a group. */

import { describe, expect, test } from 'vitest';
import { block, blocksOf, expectTranscript, promisedOutput, shop, table } from './guide-examples.ts';

test('introduction.md: the commands print what the page shows', async () => {
  const { cluster } = await shop(0);
  const transcript = blocksOf('../getting-started/introduction').map(({ code }) => code);
  await expectTranscript(transcript.join(''), cluster.bootstrap);
});

describe('produce.md', () => {
  const headings = [
    'Partition by key',
    'Sticky partitioning without a key',
    'Round-robin',
    'Custom partitioner',
  ];

  test('this file runs every fragment', () => {
    const fragments = blocksOf('produce').filter(({ language }) => language === 'ts');
    expect(fragments.map(({ heading }) => heading)).toEqual(headings);
  });

  test.each(headings)('%s: the records go to the partitions that the comment names', async (heading) => {
    const { own, fragment } = await shop(0);
    await own.admin().createTopic({ name: 'sales', partitions: 3 });
    const code = block('produce', heading).replace("'orders'", "'sales'");
    const { printed, done } = fragment(code);
    await done;
    expect(printed).toHaveLength(1);
    expect(printed).toEqual(promisedOutput(code));
  });
});

test('consumer-groups.md: members divide six partitions as the table says, and an idle one takes over', async () => {
  const { own } = await shop(0);
  await own.admin().createTopic({ name: 'sales', partitions: 6 });
  const join = () => {
    const consumer = own.consumer({ group: 'statistics' });
    consumer.subscribe('sales');
    return { consumer, done: consumer.run(() => {}) };
  };
  const members: ReturnType<typeof join>[] = [];
  const counts = () => members.map(({ consumer }) => consumer.assignment().length);
  const shares = () =>
    counts()
      .sort((a, b) => b - a)
      .join(', ');

  const [, ...rows] = table('consumer-groups', 'How partitions are divided');
  for (const [count, expected] of rows) {
    while (members.length < Number(count)) members.push(join());
    await expect.poll(shares).toBe(expected);
  }
  const [leaving] = members.splice(counts().indexOf(1), 1);
  await leaving.consumer.close();
  await expect.poll(shares).toBe('1, 1, 1, 1, 1, 1');
  await own.close();
  await Promise.all([leaving, ...members].map(({ done }) => done));
});
