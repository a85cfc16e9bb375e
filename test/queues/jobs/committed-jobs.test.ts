/** The claimable jobs and receipts of transactions, as the source of an outbox writes them. */

import { expect, test } from 'vitest';
import type { JobOptions } from '../../../src/client/node.ts';
import type { NewJob } from '../../../src/queues/protocol/job-calls.ts';
import { receiptKeyOf } from '../../../src/queues/protocol/job-receipts.ts';
import { JOB_COMMAND } from '../../../src/queues/protocol/messages/update-jobs.ts';
import { simulatedQueue } from '../client/simulated-queue.ts';
import { claimableQueue, idsOf } from './support.ts';

async function setUp(...args: Parameters<typeof simulatedQueue>) {
  const t = await simulatedQueue(...args);
  const { tracked, adder } = await t.run(t.queue.internalEngine());
  const producer = t.client.producer({ transactionalId: 'source' });
  let receipts = 0;
  await t.run(tracked.requireCommittedJobs());
  return {
    ...t,
    tracked,
    bull: claimableQueue(t, 'jobs'),
    async commit(...jobs: Partial<NewJob>[]) {
      const whole = jobs.map((job) => ({ name: 'n', value: '1', addedAt: 1, ...job }));
      await t.run(
        producer.transaction((tx) => Promise.all(whole.map((job) => tracked.addClaimable(job, tx)))),
      );
      await t.run(tracked.topicOf().count());
    },
    async receiptFor(value: string, job: JobOptions) {
      const name = `r${++receipts}`;
      await t.run(producer.transaction((transaction) => adder.addTracked(value, job, { transaction }, name)));
      await t.run(tracked.topicOf().count());
      return receiptKeyOf(name);
    },
  };
}

test('a committed job wakes a waiting worker at once, and is not added again after a restart', async () => {
  const t = await setUp();
  const args = { client: 'w', dueAt: 0, knowsPlainJobs: true };
  let isWoken = false;
  void t.bull.session.wait('work', args, 10_000, new AbortController().signal).then(() => (isWoken = true));
  await t.wait(100);
  expect(isWoken).toBe(false);
  await t.commit({}, {});
  await t.until(() => isWoken, 20);
  t.cluster.kill(t.cluster.member(1), 'power');
  await t.start();
  expect(await t.bull.statesOf(['1', '2', '3'])).toEqual(['waiting', 'waiting', null]);
});

test('a queue that rejects new jobs still gets a committed one', async () => {
  const { bull, commit } = await setUp(1, {}, { limits: { trackedJobsBytesMax: 2 ** 17 } });
  await bull.add(idsOf('v', 300));
  while (await bull.claim());
  await expect(bull.add(['direct'])).rejects.toThrow('trackedJobsBytesMax');
  await commit({ id: 'committed' });
  expect(await bull.statesOf(['committed'])).toEqual(['waiting']);
});

test('the command requires a transaction, and cannot name another queue', async () => {
  const { bull, commit, run, tracked } = await setUp();
  const sent = tracked.topicOf().send({ type: JOB_COMMAND.addClaimable, id: 'a', token: 't' });
  await expect(run(sent)).rejects.toThrow('only a transaction');
  await commit({ id: 'a', parent: { queue: 'other', id: 'p' } }, { id: 'b', queue: 'other' }, { id: 'c' });
  expect(await bull.statesOf(['a', 'b', 'c'])).toEqual([null, null, 'waiting']);
});

test('a duplicate jobId is logged, and its receipt names the job that has the id', async () => {
  const { commit, receiptFor, queue, run, work, world } = await setUp();
  await commit({ id: 'bull' }, { id: 'bull' });
  await receiptFor('first', { jobId: 'a' });
  const duplicate = await receiptFor('second', { jobId: 'a' });
  const rejected = await receiptFor('third', { jobId: 'bull', rerun: true });
  expect(world.log.filter(({ message }) => message.startsWith('Ignored jobs'))).toMatchObject([
    { fields: { queue: 'jobs', ids: ['bull'] } },
    { fields: { queue: 'jobs', ids: ['a'] } },
  ]);
  work(({ value }) => value);
  expect(await run(queue.waitForJob(duplicate))).toBe('first');
  await expect(run(queue.waitForJob(rejected))).rejects.toMatchObject({ code: 'JOB_FAILED' });
  await expect(run(queue.waitForJob(receiptKeyOf('none')))).rejects.toMatchObject({ code: 'JOB_NOT_FOUND' });
});

test.each(['second', 'JOB_CANCELLED'])(
  'the receipt of a job that waits for its id ends with %s',
  async (end) => {
    const { receiptFor, queue, run, work, sleep, until, wait } = await setUp();
    await receiptFor('first', { jobId: 'a' });
    const { started } = work(({ value }) => sleep(3_000).then(() => value));
    await until(() => started.length === 1);
    const receipt = await receiptFor('second', { jobId: 'a', rerun: true });
    const outcome = () => queue.waitForJob(receipt).catch(({ code }) => code);
    const early = outcome();
    await wait(100);
    if (end === 'JOB_CANCELLED') await run(queue.cancel('a'));
    expect([await run(early), await run(outcome())]).toEqual([end, end]);
  },
);
