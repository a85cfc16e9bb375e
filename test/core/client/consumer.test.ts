import { describe, expect, test } from 'vitest';
import { Consumer } from '../../../src/core/client/consumer/consumer.ts';
import { LogTruncationError } from '../../../src/core/client/errors.ts';
import { json, type Serde, string } from '../../../src/core/client/serde.ts';
import { append, appendAt, P0, setUp } from './support/consuming.ts';
import { FakeCluster } from './support/fake-cluster.ts';
import { FakeLog } from './support/fake-log.ts';

const range = (from: number, to: number) => Array.from({ length: to - from }, (_, i) => String(from + i));

describe('assign', () => {
  test('reads from the earliest offset and waits for more', async () => {
    const { fake, log, consumer, run, poll } = setUp();
    append(log, ...range(0, 3));
    append(log, '3');
    await run(consumer.assign([P0]));
    expect(await poll()).toEqual(['0', '1', '2', '3']);
    expect(await poll(50)).toEqual([]);
    fake.world.schedule(300, 'append', () => append(log, '4'));
    expect(await poll(2000)).toEqual(['4']);
    expect(await run(consumer.position(P0))).toBe(5);
    expect(consumer.lag(P0)).toBe(0);
    await run(consumer.close());
  });

  test('waits for a newly added partition, but only briefly for one that does not exist', async () => {
    const { fake, topic, consumer, run, poll } = setUp();
    const added = { topic: 't', partition: 1 };
    await run(consumer.assign([P0]));
    fake.world.schedule(700, 'add a partition', () => topic.partitions.push(new FakeLog(2)));
    await run(consumer.assign([P0, added]));
    append(topic.partitions[1], 'x');
    expect(await poll()).toEqual(['x']);
    const startedMs = fake.nowMs;
    await expect(run(consumer.assign([{ topic: 't', partition: 7 }]))).rejects.toMatchObject({
      code: 'INVALID_STATE',
    });
    expect(fake.nowMs - startedMs).toBeLessThan(6_000);
    await run(consumer.close());
  });

  test('assign commits the offsets of the partitions that it removes', async () => {
    const { log, consumer, run, poll } = setUp({ group: 'g' }, 2);
    append(log, '0', '1');
    await run(consumer.assign([P0]));
    expect(await poll(5000)).toEqual(['0', '1']);
    await run(consumer.assign([{ topic: 't', partition: 1 }]));
    append(log, '2');
    await run(consumer.assign([P0]));
    expect(await poll(5000)).toEqual(['2']);
  });

  test('a new assign cancels an earlier one that is waiting for a partition', async () => {
    const { fake, topic, consumer, run } = setUp();
    const first = consumer.assign([P0, { topic: 't', partition: 1 }]);
    await fake.world.run(100);
    await run(consumer.unsubscribe());
    await run(consumer.assign([P0]));
    topic.partitions.push(new FakeLog(2));
    await run(first);
    expect(consumer.assignment()).toEqual([P0]);
    await run(consumer.close());
  });

  test('starts at the end when configured to', async () => {
    const { log, consumer, run, poll } = setUp({ from: 'latest' });
    append(log, 'old');
    await run(consumer.assign([P0]));
    expect(await run(consumer.position(P0))).toBe(1);
    append(log, 'new');
    expect(await poll()).toEqual(['new']);
    await run(consumer.close());
  });

  test('poll returns at most pollRecordsMax records and resumes within a batch', async () => {
    const { log, consumer, run, poll } = setUp({ pollRecordsMax: 2 });
    append(log, ...range(0, 5));
    await run(consumer.assign([P0]));
    expect([await poll(), await poll(), await poll()]).toEqual([['0', '1'], ['2', '3'], ['4']]);
    await run(consumer.close());
  });

  test('seek, seekToBeginning, seekToEnd', async () => {
    const { log, consumer, run, poll } = setUp();
    append(log, ...range(0, 5));
    await run(consumer.assign([P0]));
    consumer.seek({ ...P0, offset: 3 });
    expect(await poll()).toEqual(['3', '4']);
    consumer.seekToBeginning();
    expect((await poll()).length).toBe(5);
    consumer.seekToEnd();
    expect(await run(consumer.position(P0))).toBe(5);
    expect(() => consumer.seek({ ...P0, offset: -3 })).toThrow(/not an offset/);
    expect(() => consumer.seek({ topic: 't', partition: 9, offset: 0 })).toThrow(/not assigned/);
    await run(consumer.close());
  });

  test('pause withholds prefetched records, and resume returns them', async () => {
    const { log, consumer, run, poll } = setUp({ pollRecordsMax: 1 });
    append(log, ...range(0, 3));
    await run(consumer.assign([P0]));
    expect(await poll()).toEqual(['0']);
    consumer.pause([P0]);
    expect(await poll(100)).toEqual([]);
    consumer.resume([P0]);
    expect(await poll()).toEqual(['1']);
    await run(consumer.close());
  });

  test('records buffered for paused partitions do not block other partitions', async () => {
    const { fake, topic, log, consumer, run, poll } = setUp({ prefetchBytesMax: 1000, pollRecordsMax: 1 }, 2);
    for (let i = 0; i < 20; i++) append(log, String(i).repeat(100));
    await run(consumer.assign([P0, { topic: 't', partition: 1 }]));
    expect((await poll())[0]?.[0]).toBe('0');
    await fake.world.run(fake.nowMs + 1000);
    consumer.pause([P0]);
    for (const value of ['a', 'b', 'c']) {
      append(topic.partitions[1], value);
      expect(await poll(60_000)).toEqual([value]);
    }
    consumer.resume([P0]);
    expect((await poll())[0]?.[0]).toBe('1');
    await run(consumer.close());
  });

  test('follows leader changes, even if the old leader is unresponsive', async () => {
    const { fake, log, consumer, run, poll } = setUp();
    append(log, '0');
    await run(consumer.assign([P0]));
    expect(await poll()).toEqual(['0']);
    fake.fault = (_, nodeId) => ({ kind: nodeId === 1 ? 'hang' : 'ok' });
    fake.moveLeader(log, 2);
    append(log, '1');
    expect(await poll(5000)).toEqual(['1']);
    await run(consumer.close());
  });

  test('a leader hint causes only one position lookup, even if the response is slow', async () => {
    const { fake, log, consumer, run, poll } = setUp();
    append(log, '0');
    await run(consumer.assign([P0]));
    expect(await poll()).toEqual(['0']);
    let questions = 0;
    fake.fault = (api) => {
      const isFirst = api === 'OffsetForLeaderEpoch' && questions++ === 0;
      return { kind: 'ok', delayMs: isFirst ? 500 : 1 };
    };
    fake.moveLeader(log, 2);
    append(log, '1');
    expect(await poll(2000)).toEqual(['1']);
    expect(await poll(2000)).toEqual([]);
    expect(questions).toBe(1);
    await run(consumer.close());
  });

  test('a deserializer that fails names the record, and seek goes past it', async () => {
    const fake = new FakeCluster(1);
    const log = fake.addTopic('t', 1).partitions[0] as FakeLog;
    append(log, '1', '{', '3');
    const consumer = new Consumer(fake.connect(), { value: json<number>(), autoOffsetReset: 'earliest' });
    await fake.world.settle(consumer.assign([P0]));
    expect((await fake.world.settle(consumer.poll())).map(({ value }) => value)).toEqual([1]);
    await expect(fake.world.settle(consumer.poll())).rejects.toThrow(/offset 1 cannot be deserialized/);
    consumer.seek({ ...P0, offset: 2 });
    expect((await fake.world.settle(consumer.poll())).map(({ value }) => value)).toEqual([3]);
    await fake.world.settle(consumer.close());
  });

  test('corruption in transit is reported, and the next poll refetches the same offset', async () => {
    const { log, consumer, run, poll } = setUp();
    append(log, 'fine');
    const bytes = log.batches[0]?.bytes as Uint8Array;
    const last = bytes.length - 2;
    bytes[last] = (bytes[last] as number) ^ 1;
    await run(consumer.assign([P0]));
    await expect(run(consumer.poll())).rejects.toMatchObject({ code: 'CORRUPT_MESSAGE' });
    bytes[last] = (bytes[last] as number) ^ 1;
    expect(await poll()).toEqual(['fine']);
    await run(consumer.close());
  });

  test('reads from every broker even if the buffer cannot hold a full fetch from each', async () => {
    const fake = new FakeCluster(1, 6);
    const { partitions } = fake.addTopic('t', 6);
    const consumer = new Consumer(fake.connect(), { value: string, from: 'earliest' });
    await fake.world.settle(consumer.assign(partitions.map((_, partition) => ({ topic: 't', partition }))));
    await fake.world.run(fake.nowMs + 2000);
    append(partitions[5], '5');
    const records = await fake.world.settle(consumer.poll(60_000));
    expect(records.map(({ value }) => value)).toEqual(['5']);
    await fake.world.settle(consumer.close());
  });

  test('no partition starves when the buffer cannot hold records from all of them', async () => {
    const options = { prefetchBytesMax: 1000, pollRecordsMax: 1 };
    const { fake, topic, consumer, run, poll } = setUp(options, 9);
    // Put all partitions on one broker, each with more records than the test reads.
    for (const log of topic.partitions) fake.moveLeader(log, 1);
    for (let i = 0; i < 60; i++)
      for (const [partition, log] of topic.partitions.entries()) append(log, String(partition).repeat(100));
    await run(consumer.assign(topic.partitions.map((_, partition) => ({ topic: 't', partition }))));
    const seen = new Set<string | undefined>();
    for (let i = 0; i < 60; i++) seen.add((await poll())[0]?.[0]);
    expect([...seen].sort()).toEqual(range(0, 9));
    await run(consumer.close());
  });

  test('an aborted poll rejects and leaves the consumer usable', async () => {
    const { fake, log, consumer, run, poll } = setUp();
    await run(consumer.assign([P0]));
    const controller = new AbortController();
    fake.world.schedule(100, 'abort', () => controller.abort());
    await expect(run(consumer.poll(10_000, { signal: controller.signal }))).rejects.toMatchObject({
      code: 'ABORTED',
    });
    append(log, 'x');
    expect(await poll()).toEqual(['x']);
    await run(consumer.close());
  });

  test('rejects concurrent polls, and mixing subscribe with assign', async () => {
    const { consumer, run } = setUp({ group: 'g' });
    await expect(consumer.poll()).rejects.toMatchObject({ code: 'INVALID_STATE' });
    await run(consumer.assign([P0]));
    const first = consumer.poll(10);
    await expect(consumer.poll()).rejects.toMatchObject({ code: 'INVALID_STATE' });
    await run(first);
    expect(() => consumer.subscribe('t')).toThrow(/both subscribe and assign/);
    await run(consumer.close());
    await expect(consumer.poll()).rejects.toMatchObject({ code: 'CLOSED' });
  });
});

describe('invalid positions', () => {
  const NO_POLICY = { from: 'earliest', autoOffsetReset: 'none' } as const;

  test('expired records: reset by policy, or a typed error', async () => {
    for (const autoOffsetReset of ['earliest', 'latest', 'none'] as const) {
      const { log, consumer, run, poll } = setUp({ autoOffsetReset, from: 'earliest' });
      for (const value of range(0, 5)) append(log, value);
      await run(consumer.assign([P0]));
      consumer.seek({ ...P0, offset: 1 });
      log.expireTo(3);
      if (autoOffsetReset === 'none') {
        await expect(run(consumer.poll())).rejects.toMatchObject({ code: 'OFFSET_OUT_OF_RANGE' });
      } else {
        expect(await poll(300)).toEqual(autoOffsetReset === 'earliest' ? ['3', '4'] : []);
        expect(await run(consumer.position(P0))).toBe(5);
      }
      await run(consumer.close());
    }
  });

  test.each([{ durationMs: 3_600_000 }, 'by_duration:PT1H', 'by_duration:PT0.001S'] as const)(
    'without an offset, reading begins with the records of the last %o (KIP-1106)',
    async (autoOffsetReset) => {
      const { cluster, log, consumer, run, poll } = setUp({ autoOffsetReset });
      const nowMs = cluster.runtime.clock.wallMs();
      for (const minutes of [90, 50, 10]) appendAt(nowMs - minutes * 60_000, log, String(minutes));
      await run(consumer.assign([P0]));
      expect(await poll()).toEqual(autoOffsetReset === 'by_duration:PT0.001S' ? [] : ['50', '10']);
      append(log, 'new');
      expect((await poll()).at(-1)).toBe('new');
      await run(consumer.close());
    },
  );

  test('an invalid reset policy is rejected', () => {
    for (const autoOffsetReset of ['first', 'by_duration:P1M', 'by_duration:', { durationMs: -1 }])
      expect(() => setUp({ autoOffsetReset: autoOffsetReset as never })).toThrow(/autoOffsetReset must be/);
  });

  test('no committed offset and no policy is a typed error', async () => {
    const { consumer, run } = setUp({ group: 'g', autoOffsetReset: 'none' });
    await run(consumer.assign([P0]));
    await expect(run(consumer.poll())).rejects.toMatchObject({ code: 'NO_OFFSET', topic: 't', partition: 0 });
    await run(consumer.close());
  });

  test('without a policy, a truncated log is a typed error (KIP-320)', async () => {
    const { fake, log, consumer, run, poll } = setUp(NO_POLICY);
    for (const value of range(0, 5)) append(log, value);
    await run(consumer.assign([P0]));
    expect((await poll()).length).toBe(5);
    log.truncateTo(3);
    fake.moveLeader(log, 2);
    for (const value of ['a', 'b', 'c', 'd']) append(log, value);
    const error = await run(consumer.poll(5000)).catch((e: unknown) => e);
    expect(error).toBeInstanceOf(LogTruncationError);
    expect(error).toMatchObject({ code: 'LOG_TRUNCATED', offset: 5, divergentOffset: 3 });
    // The partition returns no records until the application seeks.
    expect(await poll(500)).toEqual([]);
    consumer.seek({ ...P0, offset: 3 });
    expect(await poll()).toEqual(['a', 'b', 'c', 'd']);
    await run(consumer.close());
  });

  test.each(['earliest', 'latest'] as const)(
    'with the policy %s, a consumer reports truncation and resumes at the diverging offset',
    async (autoOffsetReset) => {
      const { fake, log, cluster, consumer, run, poll, committed } = setUp({
        group: 'g',
        from: 'earliest',
        autoOffsetReset,
      });
      const truncations: object[] = [];
      cluster.events.on('truncated', (event) => truncations.push(event));
      for (const value of range(0, 5)) append(log, value);
      await run(consumer.assign([P0]));
      expect((await poll()).length).toBe(5);
      log.truncateTo(3);
      fake.moveLeader(log, 2);
      append(log, 'a');
      expect(await poll(5000)).toEqual(['a']);
      expect(truncations).toEqual([{ ...P0, offset: 5, divergentOffset: 3 }]);
      await run(consumer.close());
      expect(committed()).toBe(4);
    },
  );

  test('truncation is detected even if the new leader has a longer log from an older epoch', async () => {
    const { fake, log, consumer, run, poll } = setUp();
    append(log, 'a');
    fake.moveLeader(log, 2);
    append(log, 'b');
    await run(consumer.assign([P0]));
    expect(await poll()).toEqual(['a', 'b']);
    // The first leader returns with its unreplicated records and wins an unclean election.
    log.truncateTo(1);
    log.leaderEpoch = 0;
    append(log, 'x', 'y', 'z');
    log.leaderEpoch = 1;
    fake.moveLeader(log, 1);
    append(log, 'c');
    expect(await poll(5000)).toEqual(['x', 'y', 'z', 'c']);
    await run(consumer.close());
  });

  test('the reset policy applies if the log diverges before the offset that a previous consumer committed', async () => {
    const { fake, topic, log, consumer, run, poll } = setUp({ group: 'g' });
    append(log, 'x', 'y', 'z');
    fake.coordinator.committed.set(`${topic.topicId}:0`, { offset: 2, leaderEpoch: 1, metadata: null });
    log.leaderEpoch = 1;
    fake.moveLeader(log, 2);
    await run(consumer.assign([P0]));
    expect(await poll(5000)).toEqual(['x', 'y', 'z']);
    await run(consumer.close());
  });

  test('an idle consumer periodically recommits its offsets so that they do not expire', async () => {
    const { fake, log, consumer, run, poll, committed } = setUp({ group: 'g' });
    append(log, 'a');
    await run(consumer.assign([P0]));
    expect([await poll(), await poll(10)]).toEqual([['a'], []]);
    consumer.pause([P0]);
    await fake.world.run(fake.nowMs + 10_000);
    expect(committed()).toBe(1);
    fake.coordinator.committed.clear();
    await fake.world.run(fake.nowMs + 600_000);
    expect(committed()).toBeUndefined();
    await fake.world.run(fake.nowMs + 3_600_000);
    expect(committed()).toBe(1);
    await run(consumer.close());
  });

  test('metadata refreshes for a deleted topic back off', async () => {
    const { fake, consumer, run, poll } = setUp();
    await run(consumer.assign([P0]));
    await poll(100);
    fake.topics.delete('t');
    await fake.world.run(fake.nowMs + 600_000);
    const requested = fake.sent.filter(({ api }) => api === 'Metadata');
    expect(requested.length).toBeGreaterThan(500);
    expect(requested.length).toBeLessThan(1_000);
    await run(consumer.close());
  });

  test('a consumer that has read nothing continues when its topic is recreated', async () => {
    const { fake, consumer, run, poll } = setUp();
    await run(consumer.assign([P0]));
    expect(await poll(100)).toEqual([]);
    append(fake.addTopic('t', 1).partitions[0], 'c');
    expect(await poll(5000)).toEqual(['c']);
    await run(consumer.close());
  });

  test('a committed offset beyond the end of the log is a truncation too', async () => {
    const { fake, topic, log, consumer, run } = setUp({ group: 'g', autoOffsetReset: 'none' });
    append(log, '0');
    fake.coordinator.committed.set(`${topic.topicId}:0`, { offset: 9, leaderEpoch: -1, metadata: null });
    await run(consumer.assign([P0]));
    await expect(run(consumer.poll(5000))).rejects.toMatchObject({ code: 'LOG_TRUNCATED', offset: 9 });
    await run(consumer.close());
  });

  test('a committed offset whose epoch ended earlier is a truncation', async () => {
    const { fake, topic, log, consumer, run } = setUp({ group: 'g', autoOffsetReset: 'none' });
    for (const value of range(0, 5)) append(log, value);
    fake.coordinator.committed.set(`${topic.topicId}:0`, { offset: 5, leaderEpoch: 0, metadata: null });
    log.truncateTo(2);
    fake.moveLeader(log, 3);
    for (const value of range(0, 9)) append(log, value);
    await run(consumer.assign([P0]));
    await expect(run(consumer.poll(5000))).rejects.toMatchObject({ divergentOffset: 2 });
    await run(consumer.close());
  });
});

test('any object with the right methods works as a serde', async () => {
  const celsius: Serde<{ degrees: number }> = {
    serialize: ({ degrees }) => new Uint8Array([degrees]),
    deserialize: ([degrees = 0]) => ({ degrees }),
  };
  expect(celsius.deserialize(celsius.serialize({ degrees: 21 }, 't'), 't')).toEqual({ degrees: 21 });
  expect(string.deserialize(string.serialize('größer', 't'), 't')).toBe('größer');
  expect(() => string.deserialize(new Uint8Array([0xff]), 't')).toThrow();
  expect(json<{ a: number }>().deserialize(json().serialize({ a: 1 }, 't'), 't')).toEqual({ a: 1 });
  expect(() => json().serialize(undefined, 't')).toThrow(/no JSON form/);
});
