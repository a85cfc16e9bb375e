/** Each default of the client, with the edition and without one. */

import '../../src/queues/client/admin/queues.ts';
import '../../src/queues/client/engine.ts';
import { describe, expect, test } from 'vitest';
import { type ConsumerOptions, json, string } from '../../src/client/index.ts';
import { OdradekLive } from '../../src/client/live/node.ts';
import { Odradek } from '../../src/client/node.ts';
import { simulated } from '../core/client/support/simulated.ts';

async function setUp(edition?: number) {
  const sim = await simulated(1, 1, { topicDefaults: { replicationFactor: 1 } });
  const { client, warnings } = sim.program('app', undefined, edition);
  await sim.run(client.admin().createTopic({ name: 't' }));
  const producer = client.producer();
  const read = async (options: Omit<ConsumerOptions, 'value'>) => {
    const consumer = client.consumer({ ...options, value: string });
    consumer.subscribe('t');
    const values = sim.follow(consumer);
    await sim.wait(5_000);
    await sim.run(consumer.close());
    return values;
  };
  return {
    ...sim,
    client,
    read,
    send: (value: string, key: string | null = 'ada') => sim.run(producer.send({ topic: 't', key, value })),
    warned: () => warnings.map(({ message }) => message),
  };
}

describe.each([2027, undefined])('with the edition %s', (edition) => {
  const warningOf = (text: string) => (edition ? [] : [expect.stringMatching(`${text}.*edition 2027`)]);

  test('the values of tables, subscriptions and lookups', async () => {
    const { client, run, send, follow, warned } = await setUp(edition);
    await send('{"cents":5}');
    expect((await run(client.get('t', 'ada', { value: string })))?.value).toBe('{"cents":5}');
    expect(warned()).toEqual([]);
    const followed = follow(client.subscribe('t', { from: 'earliest' }));
    const table = client.table('t');
    await run(table.ready);
    const found = [await run(client.get('t', 'ada')), ...(await run(client.getLast('t', 'ada', 1)))];
    expect([table.get('ada'), ...followed, ...found.map((each) => each?.value)]).toEqual(
      Array(4).fill(edition ? { cents: 5 } : '{"cents":5}'),
    );
    expect(warned()).toEqual(warningOf('returned as strings'));
  });

  test('the records of an aborted transaction', async () => {
    const { client, run, send, read, warned } = await setUp(edition);
    const aborted = client.producer({ transactionalId: 'tx' }).transaction(async (tx) => {
      await tx.send({ topic: 't', value: 'aborted' });
      throw new Error('undo');
    });
    await expect(run(aborted)).rejects.toThrow('undo');
    await send('kept');
    expect(
      await read({ group: 'a', autoOffsetReset: 'earliest', isolationLevel: 'read_uncommitted' }),
    ).toEqual(['aborted', 'kept']);
    expect(warned()).toEqual([]);
    expect(await read({ group: 'b', autoOffsetReset: 'earliest' })).toEqual(
      edition ? ['kept'] : ['aborted', 'kept'],
    );
    expect(warned()).toEqual(warningOf('even if they abort'));
  });

  test('the start of a group', async () => {
    const { send, read, warned } = await setUp(edition);
    await send('1');
    expect(await read({ group: 'new' })).toEqual(edition ? ['1'] : []);
    expect(await read({ group: 'a', from: 'earliest' })).toEqual(['1']);
    expect(await read({ group: 'b', from: 'latest' })).toEqual([]);
    await send('2');
    expect(await read({ group: 'a', from: 'earliest' })).toEqual(edition ? ['2'] : ['1', '2']);
    expect(await read({ group: 'b', from: 'latest' })).toEqual(edition ? ['2'] : []);
    expect(warned()).toEqual(warningOf('ignores'));
  });

  test.each([Number.NaN, Buffer.from('a')])('the loss of %s in JSON', async (field) => {
    const { client, run, warned } = await setUp(edition);
    const sent = client.producer({ value: json() }).send({ topic: 't', value: { field } });
    expect(await run(sent.catch((error) => error))).toMatchObject(
      edition ? { code: 'SERIALIZATION_FAILED' } : { offset: 0 },
    );
    expect(warned()).toEqual(warningOf('"field"'));
  });

  test('a long integer in the result of a job', async () => {
    const { client, run, warned } = await setUp(edition);
    const queue = client.queue('jobs');
    queue.work(() => 2n ** 53n + 1n);
    expect(await run(queue.request(1, { jobId: 'a' }))).toBe(edition ? 2n ** 53n + 1n : 2 ** 53);
    expect(warned()).toEqual(warningOf('rounded'));
  });

  test('a job that arrives after the call that follows it', async () => {
    const { client, run, wait } = await setUp(edition);
    const queue = client.queue('jobs');
    queue.work(() => 'done');
    const results = Promise.all([queue.waitForJob('a'), queue.watchJob('a')[Symbol.asyncIterator]().next()]);
    await wait(3_000);
    await run(queue.add(1, { jobId: 'a' }));
    expect(await run(results)).toMatchObject(['done', { done: !edition }]);
    await expect(run(queue.waitForJob('b', { timeoutMs: 500 }))).rejects.toMatchObject({
      code: 'JOB_NOT_FOUND',
    });
  });
});

test.each([2026, '2027', null])('the edition %j is rejected', (edition) => {
  for (const Client of [Odradek, OdradekLive])
    expect(() => new Client({ bootstrap: 'ws://127.0.0.1:1', edition: edition as number })).toThrow(
      'edition must be 2027',
    );
});

test('a group cannot have two different starts', async () => {
  const { client } = await setUp(2027);
  expect(() => client.consumer({ group: 'a', from: 'earliest', autoOffsetReset: 'none' })).toThrow(
    'remove from',
  );
});

describe('a warning reports', () => {
  test('a stored setting that a worker no longer names', async () => {
    const { client, run, warned } = await setUp();
    const deploy = (options: object) =>
      run(
        client
          .queue('jobs')
          .work(() => {}, options)
          .ready(),
      );
    await deploy({ attempts: 2, orderBy: 'key' });
    await deploy({ attempts: 2, orderBy: 'key' });
    expect(warned()).toEqual([]);
    await deploy({ orderBy: 'key' });
    expect(warned()).toEqual([expect.stringContaining('does not name: share.delivery.count.limit=2. ')]);
  });

  test('jobs that countJobs omits', async () => {
    const { client, run, warned } = await setUp();
    await run(client.queue('jobs').add(1, { jobId: 'a' }));
    await run(client.queue('jobs').countJobs());
    expect(warned()).toEqual([]);
    await run(client.queue('jobs').add(2));
    expect(await run(client.queue('jobs').countJobs())).toMatchObject({ waiting: 1 });
    expect(warned()).toEqual([expect.stringContaining('not tracked')]);
  });

  test('a dead letter right after a retry', async () => {
    const { client, run, wait, warned } = await setUp();
    const queue = client.queue('jobs');
    queue.work(() => Promise.reject(new Error('no')), { attempts: 2 });
    await run(queue.add(1));
    await wait(5_000);
    expect(warned()).toEqual(['A job failed', 'A job failed permanently']);
  });

  test('records that were deleted before a group read them', async () => {
    const { client, run, send, read, warned } = await setUp(2027);
    await send('1');
    await read({ group: 'a' });
    for (const value of '23') await send(value);
    await run(client.admin().deleteRecords([{ topic: 't', partition: 0, offset: 2 }]));
    expect(await read({ group: 'a' })).toEqual(['3']);
    expect(warned()).toEqual([expect.stringContaining('deleted before')]);
  });

  test('the records that a table skips', async () => {
    const { client, run, send, warned } = await setUp(2027);
    await send('{');
    await send('1', null);
    await run(client.table('t', { onDeserializationError: 'skip' }).ready);
    expect(warned()).toEqual([
      expect.stringContaining('cannot be deserialized'),
      expect.stringContaining('without a key'),
    ]);
  });

  test('a subscribed topic that does not exist', async () => {
    const { client, follow, wait, warned } = await setUp(2027);
    const consumer = client.consumer({ group: 'a' });
    consumer.subscribe(['t', 'typo']);
    follow(consumer);
    await wait(30_000);
    expect(warned()).toEqual([expect.stringContaining('typo, which does not exist')]);
  });

  test('a consumer that cannot reach the cluster', async () => {
    const { client, cluster, follow, wait, warned } = await setUp(2027);
    const consumer = client.consumer({ group: 'a' });
    consumer.subscribe('t');
    follow(consumer);
    await wait(3_000);
    cluster.kill(cluster.member(1), 'process');
    await wait(60_000);
    expect(warned()).toContainEqual(expect.stringContaining('keeps trying'));
  });
});
