/** A status route passes jobs to `JSON.stringify`, whatever their values, results and progress contain. */

import assert from 'node:assert';
import { deserialize, serialize } from 'node:v8';
import { expect, test } from 'vitest';
import { type JobStatus, json, OdradekClient, type Serde, text } from '../../../src/client/index.ts';
import { silentLogger } from '../../../src/core/client/cluster/rpc.ts';
import { fromPlain } from '../../../src/values/plain.ts';
import { simulatedQueue } from './simulated-queue.ts';

const BIG = 2n ** 63n - 1n;
const DIGITS = '9223372036854775807';
const VALUE = { account: BIG, lines: [{ id: BIG, count: 2 }] };
const PRINTED = { account: DIGITS, lines: [{ id: DIGITS, count: 2 }] };

const printed = (value: unknown) => JSON.parse(JSON.stringify(value));

async function all<T>(items: AsyncIterable<T>): Promise<T[]> {
  const found: T[] = [];
  for await (const item of items) found.push(item);
  return found;
}

test('a 64-bit integer in the value of a job is printed as a string, also in a copy of the job', async () => {
  const { queue, run } = await simulatedQueue();
  await run(queue.add(VALUE, { jobId: 'tracked' }));
  await run(queue.add(BIG, { jobId: 'bare' }));
  await run(queue.add(VALUE, { delayMs: 60_000 }));
  await run(queue.schedule('daily', VALUE, { everyMs: 86_400_000 }));
  const plain = await run(queue.add(VALUE));
  const jobs = [
    await run(queue.getJob('tracked')),
    await run(queue.getJob(plain.id)),
    (await run(queue.listJobs({ state: 'waiting' }))).jobs[0],
    (await run(all(queue.delayed())))[0],
    (await run(all(queue.schedules())))[0],
  ];
  for (const job of jobs) {
    expect(printed({ job }).job).toMatchObject({ id: job?.id, value: PRINTED });
    expect(printed({ ...job }).value).toEqual(PRINTED);
    expect(printed(job?.value)).toEqual(PRINTED);
  }
  expect(printed(await run(queue.getJob('bare')))).toMatchObject({ state: 'waiting', value: DIGITS });
});

test('results, progress and dead letters are printed too', async () => {
  const { world, cluster, run } = await simulatedQueue();
  const { network: dialer, clock, timers, random } = world.node('exact').platform;
  const client = new OdradekClient(
    { bootstrap: cluster.bootstrap, json: { numbers: 'exact' } },
    { dialer, clock, timers, random, logger: silentLogger },
  );
  const queue = client.queue('jobs');
  const statuses: (JobStatus | undefined)[] = [];
  queue.work(
    async ({ id }, { progress, children }) => {
      if (id === 'dead') throw new Error('hopeless');
      statuses.push(...(await children()));
      await progress(BIG);
      return VALUE;
    },
    { attempts: 1 },
  );
  await run(queue.add(VALUE, { jobId: 'dead' }));
  await run(queue.addFlow({ jobId: 'parent', value: 1, children: [{ value: 2 }] }));
  expect(printed(await run(queue.waitForJob('parent')))).toEqual(PRINTED);
  statuses.push(
    await run(queue.getJob('parent')),
    ...(await run(all(queue.watchJob('parent')))),
    (await run(client.admin().findJob('jobs', 'parent')))?.status,
  );
  expect(printed(statuses)).toMatchObject(Array(4).fill({ result: PRINTED, progress: DIGITS }));
  // The dead letter follows the status.
  await world.run(world.nowMs + 200);
  expect(printed(await run(queue.deadLetters.list())).letters).toMatchObject([{ value: PRINTED }]);
});

test('a job compares, clones and is sent on as the plain object that it is', async () => {
  const { queue, run } = await simulatedQueue();
  await run(queue.add(VALUE, { jobId: 'big' }));
  await run(queue.add({ small: 1 }, { jobId: 'small' }));
  const job = await run(queue.getJob('big'));
  assert.deepStrictEqual(job?.value, VALUE);
  assert.deepStrictEqual(job, { ...job });
  expect(job).toStrictEqual(structuredClone(job));
  expect(text(json().serialize(job, 't'))).toContain(
    `"value":{"account":${DIGITS},"lines":[{"id":${DIGITS},`,
  );
  expect(fromPlain(job?.value)).toEqual(fromPlain(VALUE));
  await run(queue.add(job?.value, { jobId: 'copy' }));
  expect((await run(queue.getJob('copy')))?.value).toEqual(VALUE);
  expect(await run(queue.getJob('small'))).not.toHaveProperty('toJSON');
});

test('the frozen and circular values of another serde are printed', async () => {
  const value: Serde<unknown> = { serialize, deserialize: (bytes) => Object.freeze(deserialize(bytes)) };
  const { queue, run } = await simulatedQueue(1, { value });
  const circular: Record<string, unknown> = { at: new Date(0), ids: BigInt64Array.of(BIG) };
  circular.self = circular;
  await run(queue.add(circular, { jobId: 'circular' }));
  expect(printed(await run(queue.getJob('circular'))).value).toEqual({
    at: '1970-01-01T00:00:00.000Z',
    ids: { 0: DIGITS },
    self: '[Circular]',
  });
});
