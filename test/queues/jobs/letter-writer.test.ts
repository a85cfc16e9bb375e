/** The dead letters that the owner writes itself, as for a failed parent. */

import { expect, test, vi } from 'vitest';
import { UnrecoverableError } from '../../../src/client/index.ts';
import { LeaderClient } from '../../../src/core/cluster/metadata/leader-client.ts';
import { KafkaError } from '../../../src/core/protocol/errors/errors.ts';
import { TransactionalWriter } from '../../../src/queues/scheduler/transactional-writer.ts';
import { simulatedQueue } from '../client/simulated-queue.ts';

async function setUp(nodes: 1 | 3, values = ['parent']) {
  const t = await simulatedQueue(nodes);
  await t.run(t.queue.configure());
  for (const value of values)
    await t.run(
      t.queue.addFlow({ jobId: value.slice(0, 6), value, children: [{ value: 0, jobId: value[0] }] }),
    );
  const image = () => t.cluster.controller?.node?.store.image;
  const owner = t.cluster.member(image()?.topicByName('jobs.status')?.partitions[0]?.leader ?? -1);
  const lettersAfter = async (ms: number) => {
    await t.wait(ms);
    return (await t.deadLetters()).map(({ id }) => id);
  };
  return { ...t, owner, lettersAfter, lettersId: image()?.topicByName('dlq.jobs')?.id };
}

test.each(['response is lost', 'owner loses power'])(
  'a dead letter is written once if its %s',
  async (fault) => {
    const t = await setUp(3);
    const { produce } = LeaderClient.prototype;
    let faults = 0;
    using _lost = vi.spyOn(LeaderClient.prototype, 'produce').mockImplementation(async function (
      this: LeaderClient,
      ...args
    ) {
      const response = await produce.apply(this, args);
      if (args[0] !== t.lettersId || faults++ > 0) return response;
      if (fault === 'owner loses power') t.world.schedule(0, fault, () => t.cluster.kill(t.owner, 'power'));
      throw new KafkaError('REQUEST_TIMED_OUT');
    });
    void t.queue.cancel('p').catch(() => {});
    expect(await t.lettersAfter(20_000)).toEqual(['parent']);
    expect(faults).toBeGreaterThan(1);
  },
);

test('a dead letter is not written again if the response to its commit is lost', async () => {
  const t = await setUp(1);
  const { transact } = TransactionalWriter.prototype;
  using _lost = vi.spyOn(TransactionalWriter.prototype, 'transact').mockImplementationOnce(async function (
    this: TransactionalWriter,
    body,
  ) {
    await transact.call(this, body);
    throw new KafkaError('REQUEST_TIMED_OUT');
  });
  await t.run(t.queue.cancel('p'));
  expect(await t.lettersAfter(5_000)).toEqual(['parent']);
  expect(await t.run(t.queue.deadLetters.redrive('all'))).toMatchObject({ count: 1 });
});

test('a dead letter that its topic rejects does not hold up the others, or any job', async () => {
  const t = await setUp(1, ['a-tiny', `b-huge${'x'.repeat(5_000)}`, 'c-tiny']);
  await t.run(t.client.admin().alterConfigs('dlq.jobs', { 'max.message.bytes': 2_000 }));
  await t.run(Promise.all(['a', 'b', 'c'].map((id) => t.queue.cancel(id))));
  expect(await t.lettersAfter(2_000)).toEqual(['a-tiny', 'c-tiny']);
  t.work(() => Promise.reject(new UnrecoverableError('no')));
  await t.run(t.queue.add(0, { jobId: 'later' }));
  expect(await t.lettersAfter(2_000)).toEqual(['a-tiny', 'c-tiny', 'later']);
});
