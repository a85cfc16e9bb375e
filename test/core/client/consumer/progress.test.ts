/** No commit passes an unfinished record, and no call is ignored silently. */

import { Readable, Writable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { expect, test } from 'vitest';
import { header } from '../../../../src/core/client/serde.ts';
import { IN, NEVER, range, scene, sorted } from './scene.ts';

const matching = (pattern: RegExp) => expect.stringMatching(pattern);

test('the lag and the health count from the record at which a handler hangs', async () => {
  const { app, start } = await scene(1_200);
  const { consumer } = app('a');
  expect(consumer.health().state).toBe('idle');
  consumer.subscribe('in');
  await start(consumer.run(() => NEVER));
  expect(consumer.lag(IN)).toBe(1_200);
  expect(consumer.metrics().lag).toEqual([{ ...IN, lag: 1_200 }]);
  expect(consumer.health()).toMatchObject({
    state: 'active',
    lag: 1_200,
    sinceProgressMs: undefined,
    oldest: { ...IN, offset: 0 },
  });
  expect(consumer.health().oldest?.ageMs).toBeGreaterThan(2_000);
});

test('the health shows progress, an unreachable group, a failed run and close', async () => {
  const { app, start, wait, run, write, world } = await scene(1);
  const { consumer } = app('a');
  const error = new Error('no');
  consumer.subscribe('in');
  await start(consumer.run(({ offset }) => (offset === 0 ? undefined : Promise.reject(error))));
  expect(consumer.health()).toMatchObject({ state: 'active', lag: 0, oldest: undefined });
  expect(consumer.health().sinceProgressMs).toBeGreaterThan(2_000);
  world.node('n1').pause();
  await wait(8_000);
  expect(consumer.health().state).toBe('joining');
  world.node('n1').resume();
  await write([1]);
  await wait(10_000);
  expect(consumer.health()).toMatchObject({ state: 'failed', error });
  await run(consumer.close());
  expect(consumer.health().state).toBe('closed');
});

test('a handler that seeks to its record keeps the records that it has overtaken', async () => {
  const { app, start } = await scene(10, { keyOf: (i) => (i < 5 ? 'slow' : `k${i}`) });
  const { consumer, sleep } = app('a');
  const done = new Set<number>();
  let hasSought = false;
  consumer.subscribe('in');
  const handler = async ({ offset }: { offset: number }) => {
    await sleep(offset < 5 ? 100 : 1);
    if (offset === 7 && !hasSought) consumer.seek({ ...IN, offset });
    else done.add(offset);
    hasSought ||= offset === 7;
  };
  await start(consumer.run(handler, { concurrency: 10, orderBy: 'key' }));
  expect(sorted([...done])).toEqual(range(10));
});

test('a pause in a handler starts no further call until resume', async () => {
  const { app, start, wait } = await scene(10);
  const { consumer } = app('a');
  const seen: number[] = [];
  consumer.subscribe('in');
  await start(consumer.run(({ offset }) => seen.push(offset) === 3 && consumer.pause([IN])));
  expect(seen).toEqual(range(3));
  consumer.resume([IN]);
  await wait(10);
  expect(seen).toEqual(range(10));
});

test.each([[undefined], ['in'], [['in']], [[{ topic: 'in' }]]])(
  'pause(%j) survives rebalances',
  async (target) => {
    const { app, start, wait, run } = await scene(4, { partitions: 2 });
    const [a, b] = [app('a').consumer, app('b').consumer];
    const seen: unknown[] = [];
    for (const consumer of [a, b]) {
      consumer.pause(target);
      consumer.subscribe('in');
      await start(
        consumer.run(({ value }) => seen.push(Number(value))),
        5_000,
      );
    }
    await run(b.close());
    await wait(5_000);
    expect([seen, a.paused().length]).toEqual([[], 2]);
    a.resume(target);
    await wait(1_000);
    expect(seen.toSorted()).toEqual(range(4));
  },
);

test('a member ignores resume of a released partition, and never commits it', async () => {
  const { app, start, run, committed } = await scene(4, { partitions: 2 });
  const [a, b] = [app('a'), app('b')];
  for (const { consumer } of [a, b]) {
    consumer.subscribe('in');
    await start(
      consumer.run(() => {}),
      8_000,
    );
  }
  const [own, other] = [a.consumer.assignment(), b.consumer.assignment()];
  a.consumer.resume(other);
  const atStart = (partitions: typeof own) => partitions.map((each) => ({ ...each, offset: 0 }));
  await expect(run(a.consumer.commitSync(atStart(other)))).rejects.toMatchObject({ code: 'COMMIT_FAILED' });
  await run(a.consumer.commitSync(atStart([...own, ...other])));
  expect([await committed(own[0]?.partition), await committed(other[0]?.partition)]).toEqual([0, 2]);
  expect(a.messages()).toEqual([matching(/omits the partitions/)]);
});

test('a handler can commit its own record, but not pass an unfinished one', async () => {
  const { app, start, wait, committed } = await scene(4);
  const { consumer, sleep } = app('a', { autoCommit: false });
  consumer.subscribe('in');
  const handler = async ({ offset }: { offset: number }) => {
    if (offset === 1) await sleep(5_000);
    await consumer.commitSync([{ ...IN, offset: offset + 1 }]);
  };
  await start(consumer.run(handler, { concurrency: 2, orderBy: 'none' }));
  expect(await committed()).toBe(1);
  await wait(5_000);
  expect(await committed()).toBe(4);
});

test('each call has its own signal', async () => {
  const { app, start } = await scene(3);
  const { consumer } = app('a');
  const signals = new Set<AbortSignal>();
  consumer.subscribe('in');
  await start(consumer.run((_, context) => signals.add({ ...context }.signal)));
  expect(signals.size).toBe(3);
});

test('kept partitions go on while a revoked one waits for its handler', async () => {
  const { app, start, write, wait } = await scene(2, { partitions: 2 });
  const [a, b] = [app('a'), app('b')];
  const seen: number[] = [];
  const revoked: number[] = [];
  a.consumer.on('revoked', ({ partitions }) => revoked.push(...partitions.map(({ partition }) => partition)));
  a.consumer.subscribe('in');
  const handler = ({ value }: { value: string | null }) =>
    Number(value) < 2 ? a.sleep(20_000) : seen.push(Number(value));
  await start(a.consumer.run(handler, { concurrency: 4, orderBy: 'none' }));
  b.consumer.subscribe('in');
  await start(
    b.consumer.run(({ value }) => seen.push(-Number(value))),
    5_000,
  );
  await write([2, 3]);
  await wait(1_000);
  const moved = revoked[0] as number;
  expect(seen).toEqual([3 - moved]);
  await wait(20_000);
  expect(seen).toEqual([3 - moved, -2 - moved]);
});

test('a slow partition with large records leaves memory to the others', async () => {
  const { app, start, run, writer, write, wait } = await scene(0, { partitions: 2 });
  await run(writer.sendMany(range(30).map(() => ({ ...IN, value: 'x'.repeat(100_000) }))));
  const { consumer } = app('a', { prefetchBytesMax: 1_000_000, maxPartitionFetchBytes: 200_000 });
  const seen: unknown[] = [];
  consumer.subscribe('in');
  await start(
    consumer.run(({ partition, value }) => (partition === 0 ? NEVER : seen.push(value)), { concurrency: 2 }),
  );
  await write([1, 3]);
  await wait(2_000);
  expect(seen).toEqual(['1', '3']);
});

test('unsubscribe ends its run, so the next subscription gets a new handler', async () => {
  const { app, start, run, writer } = await scene(1);
  await run(writer.send({ topic: 'out', value: 'x' }));
  const { consumer } = app('a');
  const seen: string[] = [];
  consumer.subscribe('in');
  const first = await start(consumer.run(({ topic }) => seen.push(`old ${topic}`)));
  const change = async () => {
    const leaving = consumer.unsubscribe();
    expect(() => consumer.subscribe('out')).toThrow(/await unsubscribe/);
    await leaving;
    consumer.subscribe('out');
    await consumer.run(({ topic }) => seen.push(`new ${topic}`));
  };
  const second = await start(change());
  await start(NEVER);
  expect([seen, first.outcome, second.outcome]).toEqual([['old in', 'new out'], 'resolved', undefined]);
});

test('a member that does not read yet takes no partitions', async () => {
  const { app, start, wait } = await scene(4, { partitions: 2 });
  const [idle, busy] = [app('a', { maxPollIntervalMs: 6_000 }), app('b')];
  const seen: unknown[] = [];
  idle.consumer.subscribe('in');
  await wait(1_000);
  busy.consumer.subscribe('in');
  await start(busy.consumer.run(({ value }) => seen.push(value)));
  expect([seen.length, idle.consumer.groupMetadata()?.groupId]).toEqual([4, 'g']);
  await wait(10_000);
  const { outcome } = await start(
    idle.consumer.run(() => {}),
    8_000,
  );
  expect([idle.consumer.assignment().length, outcome, idle.messages()]).toEqual([1, undefined, []]);
});

test.each([
  ['seekToBeginning', range(3)],
  ['seekToEnd', []],
  ['seekToTimestamp', range(3)],
] as const)('%s right after subscribe applies to the first assignment', async (method, offsets) => {
  const { app, start, run, admin } = await scene(3);
  await run(admin.alterOffsets('g', [{ ...IN, offset: 2 }]));
  const { consumer } = app('a');
  const seen: number[] = [];
  consumer.subscribe('in');
  await (method === 'seekToTimestamp' ? consumer[method](0) : consumer[method]());
  await start(consumer.run(({ offset }) => seen.push(offset)));
  expect(seen).toEqual(offsets);
});

test('onAssigned is called again after it has thrown, before any record', async () => {
  const { app, run } = await scene(3);
  const { consumer } = app('a');
  let calls = 0;
  consumer.subscribe('in', {
    onAssigned: () => {
      if (++calls === 1) throw new Error('the database is down');
      consumer.seek({ ...IN, offset: 2 });
    },
  });
  await expect(run(consumer.poll(5_000))).rejects.toThrow(/database/);
  expect(await run(consumer.poll(5_000))).toMatchObject([{ offset: 2 }]);
});

test('after close in the middle of a loop body, the next member waits for that body', async () => {
  const { app, start, run, wait } = await scene(2);
  const [a, b] = [app('a', { autoCommit: false }), app('b')];
  const events: string[] = [];
  const loop = async () => {
    for await (const { offset } of a.consumer) {
      await a.sleep(offset * 9_000);
      events.push(`a finished ${offset}`);
    }
  };
  a.consumer.subscribe('in', { onRevoked: () => a.consumer.commitSync() });
  await start(loop(), 2_000);
  b.consumer.subscribe('in');
  await start(
    b.consumer.run(({ offset }) => events.push(`b started ${offset}`)),
    1_000,
  );
  await run(a.consumer.close());
  await wait(12_000);
  expect(events).toEqual(['a finished 0', 'a finished 1', 'b started 1']);
});

test('one subscription takes names and several patterns', async () => {
  const { app, start, run, admin } = await scene(0);
  await run(admin.createTopics(['Retry-1', 'dead', 'DEAD'].map((name) => ({ name, partitions: 1 }))));
  const { consumer } = app('a');
  consumer.subscribe(['in', /^retry-/i, /^dead$/]);
  await start(consumer.run(() => {}));
  expect(
    consumer
      .assignment()
      .map(({ topic }) => topic)
      .sort(),
  ).toEqual(['Retry-1', 'dead', 'in']);
});

test('poll takes its timeout as an option too, and rejects one that is no number', async () => {
  const { app, run } = await scene(0);
  const { consumer } = app('a');
  consumer.subscribe('in');
  expect(await run(consumer.poll({ timeoutMs: 500 } as never))).toEqual([]);
  await expect(consumer.poll('1s' as never)).rejects.toMatchObject({ code: 'INVALID_CONFIG' });
});

test('a stream that is destroyed on a quiet topic ends its read', async () => {
  const { app, run, start, wait } = await scene(0);
  const { consumer, messages } = app('a');
  consumer.subscribe('in');
  const stop = new AbortController();
  const sink = new Writable({ objectMode: true, write: (_, __, done) => done() });
  const stream = Readable.from(consumer);
  const piped = await start(pipeline(stream, sink, { signal: stop.signal }));
  stop.abort();
  await expect.poll(() => wait(10).then(() => stream.closed)).toBe(true);
  await expect.poll(() => piped.outcome).toMatchObject({ name: 'AbortError' });
  expect(await run(consumer.poll(100))).toEqual([]);
  expect(messages()).toEqual([matching(/pipeTo\(writable\)/)]);
});

test('a loop that restarts after its body has thrown gets a warning', async () => {
  const { app, run } = await scene(3);
  const { consumer, messages } = app('a');
  consumer.subscribe('in');
  const loop = async () => {
    for await (const { offset } of consumer) throw new Error(`at ${offset}`);
  };
  await expect(run(loop())).rejects.toThrow('at 0');
  expect(messages()).toEqual([]);
  await expect(run(loop())).rejects.toThrow('at 1');
  expect(messages()).toEqual([matching(/even if the body threw/)]);
});

test.each([true, false])(
  'close warns if it commits a poll that was not confirmed (%s)',
  async (isConfirmed) => {
    const { app, run, committed } = await scene(3);
    const { client, consumer, messages } = app('a');
    consumer.subscribe('in');
    expect(await run(consumer.poll(5_000))).toHaveLength(3);
    if (isConfirmed) await run(consumer.commitSync());
    await run(client.close());
    expect([await committed(), messages()]).toEqual([
      3,
      isConfirmed ? [] : [matching(/all records of the last poll/)],
    ]);
  },
);

test('subscriptions, listeners and events that have no effect get a warning', async () => {
  const { app } = await scene(0);
  const { client, consumer, messages } = app('a');
  consumer.subscribe('in', { onPartitionsRevoked: () => {} } as never);
  consumer.subscribe('out', { fromBeginning: true } as never);
  consumer.on('consumer.crash' as never, () => {});
  client.producer().on('producer.connect' as never, () => {});
  client.consumer({ fromBeginning: false } as never);
  expect(messages()).toEqual([
    matching(/onPartitionsRevoked is ignored/),
    matching(/fromBeginning is ignored/),
    matching(/replaces the previous subscription/),
    matching(/no event consumer.crash.*run, rejects/),
    matching(/no event producer.connect/),
    matching(/'latest' for false/),
  ]);
});

test('sendMany says whether any record may be in the log', async () => {
  const { app, run, world } = await scene(0);
  const producer = app('a').client.producer();
  await run(producer.send({ ...IN, value: 'first' }));
  await expect(run(producer.sendMany([{ ...IN } as never]))).rejects.toMatchObject({ maybeWritten: false });
  world.network.links.delay('n1', 'a', 500);
  const sent = producer.sendMany([{ ...IN, value: 'x' }], { timeoutMs: 100 });
  await expect(run(sent)).rejects.toMatchObject({ maybeWritten: true });
});

test('header returns the last value of a name', () => {
  const headers = ['1', '2'].map((value) => ({ key: 'attempt', value: Buffer.from(value) }));
  const record = { headers: [...headers, { key: 'empty', value: null }] };
  expect(['attempt', 'empty', 'other'].map((name) => header(record, name))).toEqual(['2', null, undefined]);
});

test('two handlers that seek to their records skip nothing', async () => {
  const { app, start } = await scene(12, { keyOf: (i) => (i < 8 ? 'a' : 'b') });
  const { consumer, sleep } = app('a');
  const done = new Set<number>();
  const failing = new Set([0, 8]);
  consumer.subscribe('in');
  const handler = async ({ offset }: { offset: number }) => {
    await sleep(100 + offset);
    if (failing.delete(offset)) consumer.seek({ ...IN, offset });
    else done.add(offset);
  };
  await start(consumer.run(handler, { concurrency: 4, orderBy: 'key' }), 10_000);
  expect(sorted([...done])).toEqual(range(12));
});

test('the early seek of a member without partitions does not apply when it takes over later', async () => {
  const { app, start, run, wait, write } = await scene(0);
  const [a, b] = [app('a'), app('b')];
  const seen: number[] = [];
  a.consumer.pause();
  a.consumer.subscribe('in');
  await start(a.consumer.run(() => {}));
  b.consumer.subscribe('in');
  b.consumer.seekToEnd();
  await start(
    b.consumer.run(({ offset }) => seen.push(offset)),
    20_000,
  );
  await write(range(3));
  await run(a.consumer.close());
  await wait(10_000);
  expect([seen, b.messages()]).toEqual([range(3), [matching(/seek has no effect/)]]);
});

test('offsets can be committed after unsubscribe', async () => {
  const { app, run, committed } = await scene(5);
  const { consumer } = app('a', { autoCommit: false });
  consumer.subscribe('in');
  await run(consumer.poll(5_000));
  await run(consumer.unsubscribe());
  await run(consumer.commitSync([{ ...IN, offset: 4 }]));
  expect(await committed()).toBe(4);
});

test('resume(paused()) ends a pause of the whole consumer, during which the lag is unknown', async () => {
  const { app, start, run, wait, admin } = await scene(1);
  const { consumer, messages } = app('a');
  consumer.subscribe('in');
  await start(consumer.run(() => {}));
  consumer.pause();
  expect(consumer.health().lag).toBeUndefined();
  consumer.resume(consumer.paused());
  await run(admin.createPartitions('in', 2));
  await wait(8_000);
  expect([consumer.assignment().length, consumer.paused(), consumer.health().lag]).toEqual([2, [], 0]);
  expect(() => consumer.pause([{ topic: 'in', partitons: [0] } as never])).toThrow(/partitons/);
  consumer.pause('typo');
  expect(messages()).toEqual([matching(/typo, which is not in the subscription/)]);
});
