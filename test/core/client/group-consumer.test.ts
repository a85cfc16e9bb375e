import { expect, test } from 'vitest';
import { Admin } from '../../../src/client/admin/admin.ts';
import { Consumer } from '../../../src/core/client/consumer/consumer.ts';
import { consumerSettings } from '../../../src/core/client/consumer/options.ts';
import { string } from '../../../src/core/client/serde.ts';
import { append, P0, setUp } from './support/consuming.ts';

const range = (from: number, to: number) => Array.from({ length: to - from }, (_, i) => String(from + i));

test('joins, reads all partitions and commits on close, and the next member resumes there', async () => {
  const { fake, topic, log, cluster, consumer, run, poll, committed } = setUp({ group: 'g' }, 2);
  append(log, '0', '1');
  append(topic.partitions[1], '2');
  consumer.subscribe('t');
  const values = [...(await poll(5000)), ...(await poll(500))];
  expect(values.sort()).toEqual(['0', '1', '2']);
  expect(consumer.assignment().length).toBe(2);
  await run(consumer.close());
  expect(committed()).toBe(2);
  expect(fake.coordinator.members.size).toBe(0);
  append(log, '3');
  const next = new Consumer(cluster, { group: 'g', value: string });
  next.subscribe(['t']);
  expect((await run(next.poll(5000))).map(({ value }) => value)).toEqual(['3']);
  expect(await run(next.committed([P0, { topic: 't', partition: 1 }]))).toMatchObject([
    { offset: 2 },
    { offset: 1 },
  ]);
  await run(next.close());
});

test('the listener can commit revoked partitions, including during close', async () => {
  const { log, consumer, run, poll, committed } = setUp({ group: 'g', autoCommit: false });
  append(log, '0', '1');
  consumer.subscribe('t', { onRevoked: () => consumer.commitSync([{ ...P0, offset: 1 }]) });
  await poll(5000);
  await run(consumer.close());
  expect(committed()).toBe(1);
  await expect(consumer.commitSync()).rejects.toMatchObject({ code: 'CLOSED' });
});

test('close honours its timeout and calls the listener when the coordinator is unresponsive', async () => {
  const { fake, log, consumer, run, poll } = setUp({ group: 'g' });
  append(log, '0', '1');
  const revoked: number[] = [];
  consumer.subscribe('t', { onRevoked: (partitions) => void revoked.push(partitions.length) });
  await poll(5000);
  await poll(10);
  fake.fault = () => ({ kind: 'hang' });
  // Wait until a heartbeat is also in flight.
  await fake.world.run(fake.nowMs + 6000);
  const beganMs = fake.nowMs;
  await run(consumer.close({ timeoutMs: 100 }));
  expect(fake.nowMs - beganMs).toBeLessThan(105);
  expect(revoked).toEqual([1]);
});

test('close waits for asynchronous commits, and a second close waits for the first', async () => {
  const { fake, log, consumer, run, poll, committed } = setUp({ group: 'g', autoCommit: false });
  append(log, '0', '1');
  consumer.subscribe('t');
  await poll(5000);
  fake.fault = (api) => ({ kind: 'ok', delayMs: api === 'OffsetCommit' ? 500 : 1 });
  const outcomes: (Error | undefined)[] = [];
  consumer.commitAsync(undefined, (error) => outcomes.push(error));
  void consumer.close();
  await run(consumer.close());
  expect(outcomes).toEqual([undefined]);
  expect(committed()).toBe(2);
});

test('an automatic commit covers only records returned before the latest poll', async () => {
  const { fake, log, consumer, run, poll, committed } = setUp({
    group: 'g',
    pollRecordsMax: 2,
    autoCommitIntervalMs: 100,
  });
  append(log, ...range(0, 6));
  consumer.subscribe('t');
  expect(await poll(5000)).toEqual(['0', '1']);
  // These two records are not marked as processed until the next poll, so only the start offset is committed.
  await fake.world.run(fake.nowMs + 1000);
  expect(committed()).toBe(0);
  expect(await poll()).toEqual(['2', '3']);
  await fake.world.run(fake.nowMs + 1000);
  expect(committed()).toBe(2);
  await run(consumer.close());
  expect(committed()).toBe(4);
});

test('for await yields single records, and the record on which the loop exits is not committed', async () => {
  const { log, consumer, run, poll, committed } = setUp({ group: 'g' });
  append(log, ...range(0, 6));
  consumer.subscribe('t');
  const seen: (string | null)[] = [];
  const loop = async () => {
    for await (const { value } of consumer) {
      seen.push(value);
      if (value === '3') break;
    }
  };
  await run(loop());
  expect(seen).toEqual(['0', '1', '2', '3']);
  await run(consumer.close());
  expect(committed()).toBe(3);
  await expect(poll()).rejects.toMatchObject({ code: 'CLOSED' });
});

test('close does not commit the record that for await is processing', async () => {
  const { log, consumer, run, committed } = setUp({ group: 'g' });
  append(log, ...range(0, 6));
  consumer.subscribe('t');
  const loop = async () => {
    // Simulate a shutdown signal that arrives while a record is being processed.
    for await (const { value } of consumer) if (value === '3') await consumer.close();
  };
  await run(loop());
  expect(committed()).toBe(3);
});

test('closing a consumer ends its for await', async () => {
  const { fake, consumer, run } = setUp({ group: 'g' });
  consumer.subscribe('t');
  const loop = async () => {
    for await (const _ of consumer) throw new Error('there is nothing to read');
    return 'ended';
  };
  const ended = loop();
  await fake.world.run(500);
  await run(consumer.close());
  expect(await run(ended)).toBe('ended');
});

test('manual commits use the current position or explicit offsets, and stay in order', async () => {
  const { fake, log, consumer, run, poll, committed } = setUp({ group: 'g', autoCommit: false });
  append(log, ...range(0, 6));
  consumer.subscribe('t');
  expect((await poll(5000)).length).toBe(6);
  let slow = true;
  fake.fault = (api) => {
    const isFirst = api === 'OffsetCommit' && slow;
    if (isFirst) slow = false;
    return isFirst ? { kind: 'lose-request' } : { kind: 'ok' };
  };
  const results: (Error | undefined)[] = [];
  consumer.commitAsync([{ ...P0, offset: 2 }], (error) => results.push(error));
  consumer.commitAsync([{ ...P0, offset: 4 }], (error) => results.push(error));
  await run(consumer.commitSync([{ ...P0, offset: 5, metadata: 'note' }]));
  expect(results).toEqual([undefined, undefined]);
  expect(await run(consumer.committed([P0]))).toMatchObject([{ offset: 5, metadata: 'note' }]);
  await run(consumer.commitSync());
  expect(committed()).toBe(6);
  await run(consumer.close());
});

test('a commit with explicit offsets is not overtaken by one without', async () => {
  const { log, consumer, run, poll, committed } = setUp({ group: 'g', autoCommit: false });
  append(log, ...range(0, 6));
  consumer.subscribe('t');
  await poll(5000);
  consumer.commitAsync([{ ...P0, offset: 2 }]);
  await run(consumer.commitSync());
  await poll(100);
  expect(committed()).toBe(6);
  await run(consumer.close());
});

test('an expired member stops committing, reports its lost partitions and rejoins', async () => {
  const { fake, log, consumer, run, poll } = setUp({ group: 'g', autoCommit: false });
  append(log, '0');
  const events: string[] = [];
  consumer.subscribe('t', {
    onAssigned: (partitions) => void events.push(`assigned ${partitions.length}`),
    onLost: (partitions) => void events.push(`lost ${partitions.length}`),
  });
  expect(await poll(5000)).toEqual(['0']);
  fake.coordinator.members.clear();
  await expect(run(consumer.commitSync())).rejects.toMatchObject({
    code: 'COMMIT_FAILED',
    retriable: false,
  });
  await fake.world.run(fake.nowMs + 500);
  expect(await poll(5000)).toEqual(['0']);
  expect(events).toEqual(['assigned 1', 'lost 1', 'assigned 1']);
  await run(consumer.close());
});

test('a moved coordinator is rediscovered after an error or a missing response', async () => {
  const { fake, log, consumer, run, poll, committed } = setUp({ group: 'g', autoCommit: false });
  fake.coordinator.sessionTimeoutMs = 6_000;
  append(log, '0');
  consumer.subscribe('t');
  expect(await poll(5000)).toEqual(['0']);
  fake.coordinatorNode = 2;
  await run(consumer.commitSync());
  fake.fault = (_, nodeId) => ({ kind: nodeId === 2 ? 'hang' : 'ok' });
  fake.world.schedule(500, 'move', () => {
    fake.coordinatorNode = 3;
  });
  const before = fake.nowMs;
  await run(consumer.commitSync([{ ...P0, offset: 1 }]));
  expect(fake.nowMs - before).toBeLessThan(4000);
  expect(committed()).toBe(1);
  await run(consumer.close());
});

test('two members share, and a partition moves only after its records are committed', async () => {
  const { fake, topic, log, cluster, consumer, run, poll } = setUp({ group: 'g' }, 2);
  append(log, '0');
  append(topic.partitions[1], '1');
  const events: string[] = [];
  consumer.subscribe('t', { onRevoked: () => void events.push('revoked') });
  while (events.length === 0 && consumer.assignment().length < 2) await poll(500);
  await poll(500);
  const second = new Consumer(cluster, { group: 'g', value: string });
  second.subscribe('t');
  const secondPoll = second.poll(4000);
  // The second member gets nothing until the first one polls and revokes a partition.
  await fake.world.run(fake.nowMs + 1000);
  expect([events, second.assignment()]).toEqual([[], []]);
  await poll(200);
  expect(events).toEqual(['revoked']);
  expect(fake.coordinator.committed.size).toBeGreaterThan(0);
  expect((await run(secondPoll)).length).toBe(0);
  expect(consumer.assignment().length + second.assignment().length).toBe(2);
  await Promise.all([run(consumer.close()), run(second.close())]);
});

test('periodic commits resume after unsubscribe and subscribe', async () => {
  const { fake, log, consumer, run, poll, committed } = setUp({ group: 'g', autoCommitIntervalMs: 500 });
  append(log, '0', '1');
  consumer.subscribe('t');
  expect(await poll(5000)).toEqual(['0', '1']);
  await run(consumer.unsubscribe());
  append(log, '2');
  consumer.subscribe('t');
  expect(await poll(5000)).toEqual(['2']);
  await poll(10);
  await fake.world.run(fake.nowMs + 1000);
  expect(committed()).toBe(3);
  await run(consumer.close());
});

test('a commit from a previous membership is not retried after rejoining', async () => {
  const { fake, topic, log, consumer, run, poll, committed } = setUp({ group: 'g', autoCommit: false });
  append(log, ...range(0, 9));
  consumer.subscribe('t');
  expect((await poll(5000)).length).toBe(9);
  let failures = 4;
  fake.fault = (api) => ({ kind: api === 'OffsetCommit' && failures-- > 0 ? 'lose-request' : 'ok' });
  const outcomes: unknown[] = [];
  consumer.commitAsync([{ ...P0, offset: 2 }], (error) => outcomes.push(error));
  // Simulate a process pause during which the member was removed and another member committed later offsets.
  fake.coordinator.members.clear();
  fake.coordinator.committed.set(`${topic.topicId}:0`, { offset: 9, leaderEpoch: -1, metadata: null });
  await poll(1000);
  expect(consumer.assignment()).toEqual([P0]);
  await fake.world.run(fake.nowMs + 3000);
  expect(outcomes).toMatchObject([{ code: 'COMMIT_FAILED' }]);
  expect(committed()).toBe(9);
  await run(consumer.close());
});

test('a partition is released only after in-flight commits complete', async () => {
  const { fake, cluster, consumer, run, poll } = setUp({ group: 'g', autoCommit: false }, 2);
  const events: string[] = [];
  consumer.subscribe('t', { onRevoked: () => consumer.commitAsync(offsets, () => events.push('committed')) });
  const offsets = [0, 1].map((partition) => ({ topic: 't', partition, offset: 0 }));
  while (consumer.assignment().length < 2) await poll(100);
  fake.fault = (api) => ({ kind: 'ok', delayMs: api === 'OffsetCommit' ? 1000 : 1 });
  const second = new Consumer(cluster, { group: 'g' });
  second.subscribe('t', { onAssigned: () => void events.push('granted') });
  const granted = second.poll(4000);
  while (events.length < 2) await poll(100);
  expect(events).toEqual(['committed', 'granted']);
  await run(granted);
  await Promise.all([run(consumer.close()), run(second.close())]);
});

test('a lost heartbeat response does not end the membership', async () => {
  const { fake, log, consumer, poll } = setUp({ group: 'g' });
  const lost: number[] = [];
  consumer.subscribe('t', { onLost: (partitions) => void lost.push(partitions.length) });
  append(log, '0');
  expect(await poll(5000)).toEqual(['0']);
  const [memberId] = fake.coordinator.members.keys();
  let isLost = false;
  fake.fault = (api) => {
    const hangs = api === 'ConsumerGroupHeartbeat' && !isLost;
    isLost ||= hangs;
    return { kind: hangs ? 'hang' : 'ok' };
  };
  await poll(3000);
  expect([lost, [...fake.coordinator.members.keys()]]).toEqual([[], [memberId]]);
});

test('for await yields nothing while the partitions may belong to another member', async () => {
  const { fake, log, consumer, run } = setUp({ group: 'g' });
  append(log, '0', '1');
  consumer.subscribe('t');
  const records = consumer[Symbol.asyncIterator]();
  await run(records.next());
  fake.fault = (api) => ({ kind: api === 'ConsumerGroupHeartbeat' ? 'lose-request' : 'ok' });
  await fake.world.run(fake.nowMs + fake.coordinator.disconnectGraceMs + 200);
  let isHandedOut = false;
  const next = records.next().then(() => {
    isHandedOut = true;
  });
  await fake.world.run(fake.nowMs + 100);
  expect(isHandedOut).toBe(false);
  fake.fault = () => ({ kind: 'ok' });
  await run(next);
});

test('a deleted topic does not block offset commits for other topics', async () => {
  const { fake, log, consumer, run, poll, committed } = setUp({ group: 'g' });
  append(fake.addTopic('gone', 1).partitions[0], 'x');
  append(log, '0');
  consumer.subscribe(['t', 'gone']);
  expect([...(await poll(5000)), ...(await poll(500))].sort()).toEqual(['0', 'x']);
  fake.topics.delete('gone');
  await run(consumer.commitSync());
  append(log, '1');
  const beganMs = fake.nowMs;
  expect(await poll(5000)).toEqual(['1']);
  await poll(500);
  expect(consumer.assignment()).toEqual([P0]);
  expect(fake.nowMs - beganMs).toBeLessThan(2000);
  await run(consumer.close());
  expect(committed()).toBe(2);
});

test('a deleted topic does not block the lookup of other committed offsets', async () => {
  const { fake, topic, log, cluster, consumer, run, poll } = setUp({ group: 'g' });
  append(log, ...range(0, 3));
  const gone = fake.addTopic('gone', 1);
  await run(cluster.topic('gone', 1000));
  fake.topics.delete('gone');
  for (const { topicId } of [topic, gone])
    fake.coordinator.committed.set(`${topicId}:0`, { offset: 1, leaderEpoch: -1, metadata: null });
  // The client learns of the deletion only at its next metadata refresh.
  await run(consumer.assign([{ topic: 'gone', partition: 0 }, P0]));
  expect(await poll(5000)).toEqual(['1', '2']);
  expect(await run(new Admin(cluster).fetchOffsets('g'))).toMatchObject([{ ...P0, offset: 1 }]);
  await run(consumer.close());
});

test('a late revocation from a previous subscription does not affect a newer assignment', async () => {
  const { fake, log, cluster, consumer, run, poll } = setUp({ group: 'g', autoCommit: false });
  append(log, '0');
  let finish = () => {};
  const handled = new Promise<void>((resolve) => {
    finish = resolve;
  });
  consumer.subscribe('t', { onRevoked: () => handled });
  expect(await poll(5000)).toEqual(['0']);
  const others = [1, 2].map(() => new Consumer(cluster, { group: 'g' }));
  for (const other of others) other.subscribe('t');
  await fake.world.run(fake.nowMs + 500);
  const polling = consumer.poll(500);
  await fake.world.run(fake.nowMs + 100);
  await run(consumer.unsubscribe({ timeoutMs: 100 }));
  await run(consumer.assign([P0]));
  finish();
  await run(polling);
  expect(consumer.assignment()).toEqual([P0]);
  await Promise.all([consumer, ...others].map((each) => run(each.close())));
});

test('after seeking back, the new position is committed regardless of earlier or in-flight commits', async () => {
  for (const by of ['the clock', 'the application'] as const) {
    const { fake, log, consumer, run, poll, committed } = setUp({ group: 'g', autoCommitIntervalMs: 1000 });
    append(log, ...range(0, 3));
    consumer.subscribe('t');
    await poll(5000);
    await poll(1500);
    expect(committed()).toBe(3);
    append(log, ...range(3, 6));
    expect((await poll()).length).toBe(3);
    if (by === 'the application') {
      await run(consumer.commitSync());
    } else {
      fake.fault = (api) => ({ kind: 'ok', delayMs: api === 'OffsetCommit' ? 500 : 1 });
      await poll(10);
      while (committed() !== 6) await fake.world.run(fake.nowMs + 10);
    }
    consumer.seek({ ...P0, offset: 3 });
    await run(consumer.close());
    expect([by, committed()]).toEqual([by, 3]);
  }
});

test('heartbeats continue while a handler runs for minutes', async () => {
  const { fake, log, consumer, run, poll, committed } = setUp({ group: 'g' });
  append(log, '0');
  consumer.subscribe('t', { onLost: () => expect.unreachable() });
  expect(await poll(5000)).toEqual(['0']);
  await fake.world.run(fake.nowMs + 290_000);
  expect(await poll(100)).toEqual([]);
  await run(consumer.close());
  expect(committed()).toBe(1);
});

test('a consumer that does not poll in time leaves its group, reports it and rejoins', async () => {
  const { log, cluster, consumer, run, poll, committed } = setUp({
    group: 'g',
    maxPollIntervalMs: 2000,
  });
  append(log, '0', '1');
  const lost: number[] = [];
  consumer.subscribe('t', { onLost: (partitions) => void lost.push(partitions.length) });
  // Time spent waiting inside `poll` does not count towards `maxPollIntervalMs`.
  expect(await poll(10)).toEqual([]);
  expect(await poll(5000)).toEqual(['0', '1']);
  const other = new Consumer(cluster, { group: 'g', value: string, autoOffsetReset: 'earliest' });
  other.subscribe('t');
  expect((await run(other.poll(4000))).map(({ value }) => value)).toEqual(['0', '1']);
  await run(other.commitSync());
  await run(other.close());
  const late = { code: 'MAX_POLL_INTERVAL_EXCEEDED', advice: expect.stringContaining('maxPollIntervalMs') };
  await expect(run(consumer.commitSync([{ ...P0, offset: 1 }]))).rejects.toMatchObject({
    code: 'COMMIT_FAILED',
  });
  await expect(run(consumer.poll(100))).rejects.toMatchObject(late);
  expect(lost).toEqual([1]);
  append(log, '2');
  expect(await poll(5000)).toEqual(['2']);
  await run(consumer.close());
  expect(committed()).toBe(3);
});

test.each([
  [{}, 300_000, 300_000],
  [{ maxPollIntervalMs: 900_000 }, 900_000, 900_000],
  [{ rebalanceTimeoutMs: 900_000 }, 900_000, 900_000],
  [{ rebalanceTimeoutMs: 10_000 }, 300_000, 10_000],
])(
  'the defaults of maxPollIntervalMs and rebalanceTimeoutMs follow each other: %j',
  (options, pollMs, rebalanceMs) => {
    expect(consumerSettings(options).limits).toMatchObject({
      maxPollIntervalMs: pollMs,
      rebalanceTimeoutMs: rebalanceMs,
    });
  },
);
