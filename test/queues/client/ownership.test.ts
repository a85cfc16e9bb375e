import { expect, test } from 'vitest';
import { simulatedQueue } from './simulated-queue.ts';

async function beside(...topics: string[]) {
  const scene = await simulatedQueue();
  const admin = scene.client.admin();
  const producer = scene.client.producer();
  const create = async (name: string) => {
    await scene.run(admin.createTopic({ name, partitions: 1 }));
    await scene.run(producer.send({ topic: name, value: '"unrelated"' }));
  };
  for (const name of topics) await create(name);
  return { ...scene, admin, create };
}

test('an unrelated topic receives no jobs or replies, and loses no records to a purge', async () => {
  const { queue, admin, run } = await beside('jobs.delayed', 'jobs.low', 'jobs.replies', 'dlq.jobs');
  const calls = {
    'jobs.delayed': () => queue.add('a', { delayMs: 10 }),
    'jobs.low': () => queue.add('a', { priority: 'low' }),
    'jobs.replies': () => queue.request('a'),
    'dlq.jobs': () => queue.deadLetters.purge('all'),
  };
  for (const [topic, call] of Object.entries(calls))
    for (const _ of ['unknown', 'cached'])
      await expect(run<unknown>(call())).rejects.toThrow(`needs the name ${topic}, but`);
  await run(queue.add('plain'));
  expect(await run(queue.describe())).toMatchObject({ waiting: 1, dead: 0, problems: { length: 4 } });
  await run(admin.deleteTopics(['jobs.delayed']));
  expect(await run(calls['jobs.delayed']())).toMatchObject({ duplicate: false });
});

test('a worker runs the records of jobs.high only once that topic is adopted', async () => {
  const { work, admin, run, wait, until } = await beside('jobs.high');
  const { worker, started } = work();
  await expect(run(worker.ready())).rejects.toThrow('odradek queues adopt jobs --priority high');
  await wait(3_000);
  expect(started).toEqual([]);
  await run(admin.alterConfigs('jobs.high', { 'queue.group': 'jobs' }));
  await until(() => started.length === 1);
});

test('a running worker ignores unrelated topics that appear later', async () => {
  const { work, add, create, run, wait } = await beside();
  const { worker, started } = work();
  await run(worker.ready());
  await create('jobs.high');
  await add('own');
  await wait(12_000);
  expect(started).toEqual(['own#1']);
});

test('an unrelated topic stops a new queue, but not one that was running beside it', async () => {
  const { queue, admin, work, add, run, until } = await beside('jobs.delayed');
  await expect(run(queue.configure())).rejects.toThrow('needs the name jobs.delayed');
  await run(admin.alterConfigs({ group: 'jobs' }, { 'share.auto.offset.reset': 'earliest' }));
  const { started, warnings } = work();
  await add('a');
  await until(() => started.length === 1);
  expect(warnings).toMatchObject([{ message: expect.stringContaining('needs the name jobs.delayed') }]);
});

test('a topic that a producer wrote first works as a queue, is listed, and says how to adopt it', async () => {
  const { queue, admin, work, run, until } = await beside('jobs');
  const { started, warnings, worker } = work();
  await until(() => started.length === 1);
  const remedy = expect.stringContaining('odradek queues adopt jobs');
  expect(warnings).toMatchObject([{ message: remedy }]);
  expect(await run(admin.listQueues())).toEqual(['jobs']);
  expect((await run(queue.describe())).problems).toEqual([remedy]);
  await run(worker.close());
  expect(await run(admin.deleteQueue('jobs'))).not.toContain('jobs');
});

test('a queue that is created while a node is down replicates to it when it returns', async () => {
  const { cluster, client, work, add, run, wait, until } = await simulatedQueue(3);
  const down = cluster.member(3);
  cluster.kill(down, 'power');
  await wait(10_000);
  await add('a');
  const { completed } = work();
  await until(() => completed.length === 1);
  cluster.start(down);
  await wait(10_000);
  const topics = await run(client.admin().describeTopics(['jobs', 'jobs.delayed', 'dlq.jobs']));
  expect(topics.map(({ partitions }) => partitions[0]?.isr.length)).toEqual([3, 3, 3]);
});
