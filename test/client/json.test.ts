/** The client option `json`, and values with bigints or NaN, on every path of a client. */

import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { OdradekLive } from '../../src/client/live/node.ts';
import { type JsonOptions, json, UnrecoverableError } from '../../src/client/node.ts';
import { silentLogger } from '../../src/core/client/cluster/rpc.ts';
import { errorText } from '../../src/core/client/error-report.ts';
import { jobIn, statusRecord } from '../../src/queues/jobs/job-format.ts';
import { TrackedJob } from '../../src/queues/jobs/tracked-job.ts';
import { startCluster, type TestCluster } from '../../src/testing/index.ts';

const ID = 1798540000123456789n;

let cluster: TestCluster;
beforeAll(async () => {
  cluster = await startCluster();
});
afterAll(() => cluster.stop());

function clientWith(options: JsonOptions) {
  const warned: string[] = [];
  const logger = { ...silentLogger, warn: (_: object, message: string) => void warned.push(message) };
  const client = cluster.client({ json: options, logger });
  onTestFinished(() => client.close());
  const lostFields = () => warned.flatMap((message) => /the field "(\w+)"/.exec(message)?.[1] ?? []);
  return { client, lostFields };
}

async function first<T>(records: AsyncIterable<T>): Promise<T | undefined> {
  for await (const record of records) return record;
  return undefined;
}

const MODES = [
  { name: 'default', options: {}, id: ID, inStatus: Number(ID) },
  { name: 'exact', options: { numbers: 'exact' }, id: ID, inStatus: ID },
  { name: 'rounded', options: { numbers: 'rounded' }, id: Number(ID), inStatus: Number(ID) },
] as const;

test.each(MODES)('every reader of a topic has $name numbers', async ({ name: topic, options, id }) => {
  const { client } = clientWith(options);
  const live = new OdradekLive({ bootstrap: cluster.bootstrap, json: options });
  onTestFinished(() => live.close());
  await client.admin().createTopic({ name: topic, partitions: 1 });
  await client.admin().alterConfigs({ group: topic }, { 'share.auto.offset.reset': 'earliest' });
  const value = json();
  await client.producer({ value }).send({ topic, key: 'k', value: { id: ID } });

  const consumer = client.consumer({ value, autoOffsetReset: 'earliest' });
  await consumer.assign([{ topic, partition: 0 }]);
  expect((await first(consumer))?.value).toEqual({ id });
  const shared = client.shareConsumer({ group: topic, topics: [topic], value });
  await expect.poll(async () => (await shared.poll())[0]?.value).toEqual({ id });
  for (const reader of [client, live]) {
    expect((await first(reader.subscribe(topic, { value, from: 'earliest' })))?.value).toEqual({ id });
    expect((await reader.get(topic, 'k', { value }))?.value).toEqual({ id });
    expect((await reader.getLast(topic, 'k', 1, { value }))[0]?.value).toEqual({ id });
    const table = reader.table(topic, { value });
    await expect.poll(() => table.get('k')).toEqual({ id });
  }
});

test.each(MODES)('jobs, replies and statuses have $name numbers', async ({ name, options, id, inStatus }) => {
  const queue = clientWith(options).client.queue<{ id: unknown; fails?: true }>(`jobs-${name}`);
  const seen: unknown[] = [];
  queue
    .work(async ({ value }, { progress }) => {
      if (value.fails) throw new UnrecoverableError('failed');
      seen.push(value.id);
      await progress({ id: ID });
      return { id: ID };
    })
    .on('failed', () => {});
  expect(await queue.request({ id: ID })).toEqual({ id });
  expect(await queue.request({ id: ID }, { jobId: 'one' })).toEqual({ id: inStatus });
  expect(await queue.getJob('one')).toMatchObject({ progress: { id: inStatus }, result: { id: inStatus } });
  expect(seen).toEqual([id, id]);
  await queue.add({ id: ID, fails: true });
  await expect.poll(async () => (await queue.deadLetters.list()).letters[0]?.value).toMatchObject({ id });
});

test('lost values are written, and reported to the logger of the client', async () => {
  const { client, lostFields } = clientWith({});
  const queue = client.queue('lossy');
  queue.work(async ({ value }, { progress }) => {
    await progress({ progress: new Set() });
    return { value, result: new Error('gone') };
  });
  expect(await queue.request({ job: 1 / 0 }, { jobId: 'one' })).toEqual({ value: { job: null }, result: {} });
  await client.admin().createTopic({ name: 'ratios' });
  await client.producer({ value: json() }).send({ topic: 'ratios', key: 'k', value: { record: 0 / 0 } });
  expect((await client.get('ratios', 'k'))?.value).toBe('{"record":null}');
  expect(lostFields()).toEqual(['job', 'progress', 'result', 'record']);
});

test('onLoss of the client rejects them', async () => {
  const { client } = clientWith({ onLoss: 'throw' });
  const rejection = { code: 'SERIALIZATION_FAILED', message: expect.stringContaining('"ratio"') };
  const value = { ratio: 0 / 0 };
  await expect(client.producer({ value: json() }).send({ topic: 't', value })).rejects.toMatchObject(
    rejection,
  );
  await expect(client.queue('strict').add(value)).rejects.toMatchObject(rejection);
  expect(() => clientWith({ onLoss: true } as never)).toThrow('client: json.onLoss must be');
});

test('error messages show bigints', () => {
  expect(errorText({ id: ID })).toBe(`{"id":${ID}}`);
  const { client } = clientWith({});
  expect(() => client.consumer({ autoOffsetReset: { durationMs: ID } as never })).toThrow(
    `not {"durationMs":${ID}}`,
  );
  expect(() => json({ numbers: Object.assign(Object.create(null), { id: ID }) })).toThrow(`not {"id":${ID}}`);
});

test.each([`${ID}`, 'null', '"a,\\"}"', `{"progress":[1,{"id":${ID}}],"b":2}`])(
  'a node that loads a status keeps its progress %s',
  (progress) => {
    const job = new TrackedJob('progress', 'token', 'queue', 'topic', 0);
    job.progress = progress;
    for (const result of [undefined, '"result":{"progress":1}'])
      expect(
        jobIn({ ...statusRecord('progress', Object.assign(job, { result }), true), headers: [] })?.progress,
      ).toBe(progress);
  },
);
