/** A request is never first sent after its call has failed. */

import { expect, test } from 'vitest';
// Modules load in real time, which a simulated world does not wait for.
import '../../../src/client/admin/operations.ts';
import '../../../src/queues/client/admin/queues.ts';
import { string } from '../../../src/client/index.ts';
import '../../../src/queues/client/engine.ts';
import { simulated } from '../../core/client/support/simulated.ts';

const AT = { topic: 't', partition: 0 };

/** A client that knows the cluster. After `reconnect`, its next request waits for a slow handshake. */
async function start() {
  const scene = await simulated(1, 1, { topicDefaults: { replicationFactor: 1 } });
  const { world, program, run, wait } = scene;
  const other = program('other').client;
  const admin = other.admin();
  await run(admin.createTopic({ name: 't', partitions: 1 }));
  await run(admin.alterOffsets('g', [{ ...AT, offset: 0 }]));
  const { client, machine } = program('app');
  await run(client.admin().listGroups());
  const reconnect = async () => {
    world.network.resetConnections('app', 'n1');
    await wait(1);
    world.network.links.delay('app', 'n1', 200);
  };
  const abortedIn = (ms: number) => {
    const controller = new AbortController();
    machine.platform.timers.set(ms, () => controller.abort());
    return { signal: controller.signal };
  };
  const limitOf = (code: string) => (code === 'ABORTED' ? abortedIn(100) : { timeoutMs: 100 });
  const stored = async () => {
    const consumer = other.consumer({ value: string, from: 'earliest' });
    await run(consumer.assign([AT]));
    return (await run(consumer.poll(1000))).map(({ value }) => value);
  };
  const fails = async (call: Promise<unknown>, code: string) => {
    await expect(run(call)).rejects.toMatchObject({ code });
    await wait(10_000);
  };
  return { ...scene, other, admin, client, reconnect, limitOf, stored, fails };
}

const CODES = ['TIMED_OUT', 'ABORTED'];

test.each(CODES)('a deletion behind a handshake is not sent after %s', async (code) => {
  const { run, admin, client, reconnect, limitOf, fails } = await start();
  await reconnect();
  await fails(client.admin().deleteGroups(['g'], limitOf(code)), code);
  expect(await run(admin.listGroups())).toHaveLength(1);
});

test('the limit of an admin client stops its waiting requests too', async () => {
  const { run, admin, client, reconnect, fails } = await start();
  await reconnect();
  await fails(client.admin({ timeoutMs: 100 }).createTopic({ name: 'late' }), 'REQUEST_TIMED_OUT');
  expect(await run(admin.listTopics())).toHaveLength(1);
});

test('a change behind the limit of requests in flight is not sent', async () => {
  const { world, run, admin, client, fails } = await start();
  world.network.links.delay('app', 'n1', 200);
  for (let count = 0; count < 64; count++) void client.admin().createTopic({ name: `t${count}` });
  await fails(client.admin().createTopic({ name: 'late' }, { timeoutMs: 100 }), 'TIMED_OUT');
  expect(await run(admin.listTopics())).toHaveLength(65);
});

test.each(CODES)(
  'a commit is not sent after %s, but one in the background is, before close',
  async (code) => {
    const { run, admin, client, reconnect, limitOf, fails } = await start();
    const consumer = client.consumer({ group: 'g', autoCommit: false });
    await run(consumer.assign([AT]));
    await run(consumer.commitSync([{ ...AT, offset: 1 }]));
    await reconnect();
    await fails(consumer.commitSync([{ ...AT, offset: 2 }], limitOf(code)), code);
    expect(await run(admin.fetchOffsets('g'))).toMatchObject([{ offset: 1 }]);
    await reconnect();
    consumer.commitAsync([{ ...AT, offset: 3 }]);
    await run(client.close());
    expect(await run(admin.fetchOffsets('g'))).toMatchObject([{ offset: 3 }]);
  },
);

test.each(CODES)('a record is not sent after %s, and the next ones are stored in order', async (code) => {
  const { run, wait, client, reconnect, limitOf, stored } = await start();
  const producer = client.producer({ value: string });
  await run(producer.send({ ...AT, value: 'first' }));
  await reconnect();
  const late = producer.send({ ...AT, value: 'late' }, limitOf(code)).catch((error) => error.code);
  await wait(50);
  const second = producer.send({ ...AT, value: 'second' });
  expect(await run(late)).toBe(code);
  await run(Promise.all([second, producer.send({ ...AT, value: 'third' })]));
  expect(await stored()).toEqual(['first', 'second', 'third']);
});

test('an aborted record leaves the batch that is being filled, and its neighbors stay', async () => {
  const { run, client, stored } = await start();
  const producer = client.producer({ value: string });
  await run(producer.send({ ...AT, value: 'first' }));
  const controller = new AbortController();
  const sends = [
    producer.send({ ...AT, value: 'before' }),
    producer.send({ ...AT, value: 'aborted' }, { signal: controller.signal }),
    producer.send({ ...AT, value: 'after' }),
  ];
  controller.abort();
  const [, aborted] = await run(Promise.allSettled(sends));
  expect(aborted).toMatchObject({ reason: { code: 'ABORTED', maybeWritten: false } });
  expect(await stored()).toEqual(['first', 'before', 'after']);
  expect(producer.bufferedBytes).toBe(0);
});

test.each(CODES)('a tracked job is not added after %s, but one that shares its request is', async (code) => {
  const { run, client, reconnect, limitOf, fails } = await start();
  const queue = client.queue<number>('q');
  await run(queue.add(0, { jobId: 'first' }));
  await reconnect();
  const late = queue.add(1, { jobId: 'late', ...limitOf(code) });
  const kept = queue.add(2, { jobId: 'kept' });
  await fails(late, code);
  await run(kept);
  const jobs = await run(Promise.all([queue.getJob('late'), queue.getJob('kept')]));
  expect(jobs.map((job) => job?.id)).toEqual([undefined, 'kept']);
});
