/** The input and the output of a transaction with `sendOffsets` commit together or not at all. */

import { expect, test } from 'vitest';
import type { Transaction } from '../../../../src/client/index.ts';
import { IN, range, scene, sorted } from './scene.ts';

async function copying(count: number, options: Parameters<typeof scene>[1] = {}, settings = {}) {
  const sim = await scene(count, options);
  const app = sim.app('a', { autoCommit: false, pollRecordsMax: 10, ...settings });
  const { client, consumer } = app;
  consumer.subscribe('in');
  const newProducer = () => client.producer({ transactionalId: 't', transactionTimeoutMs: 20_000 });
  const poll = () => consumer.poll(3_000);
  const send = (tx: Transaction, records: readonly { value: string | null }[]) =>
    tx.sendMany(records.map(({ value }) => ({ topic: 'out', value })));
  const copy = async (tx: Transaction) => {
    await send(tx, await poll());
    await tx.sendOffsets(consumer);
  };
  const producer = newProducer();
  /** Copies the rest, and repeats transactions that fail. */
  const copyAll = async (through = producer) => {
    for (let i = 0; i < 6; i++)
      await sim
        .run(through.transaction(copy))
        .catch((error) => expect(error.code).toBe('TRANSACTION_FAILED'));
    return sorted(await sim.output());
  };
  const fail = async (body: (tx: Transaction) => Promise<unknown>) => {
    const failing = producer.transaction(async (tx) => {
      await body(tx);
      throw new Error('no');
    });
    await expect(sim.run(failing)).rejects.toThrow('no');
  };
  return { ...sim, ...app, producer, newProducer, poll, send, copy, copyAll, fail };
}

test('the handle of an ended transaction does not write into the next one', async () => {
  const { run, producer, fail, output } = await copying(0);
  let old: Transaction | undefined;
  await fail(async (tx) => (old = tx));
  const next = producer.transaction(async (tx) => {
    await expect(old?.send({ topic: 'out', value: '1' })).rejects.toMatchObject({ code: 'INVALID_STATE' });
    await tx.send({ topic: 'out', value: '2' });
  });
  await run(next);
  expect(await output()).toEqual([2]);
});

test.each(['first', 'later'])('the input of an aborted %s transaction is read again', async (which) => {
  const { run, producer, poll, send, copy, copyAll, fail } = await copying(30);
  if (which === 'later') await run(producer.transaction(copy));
  await fail(async (tx) => send(tx, await poll()));
  expect(await copyAll()).toEqual(range(30));
});

test('an aborted transaction can be repeated with the records that the application still has', async () => {
  const { run, producer, consumer, poll, send, copyAll, fail } = await copying(30);
  const records = await run(poll());
  const body = async (tx: Transaction) => {
    await send(tx, records);
    await tx.sendOffsets(consumer);
  };
  await fail(body);
  await run(producer.transaction(body));
  expect(await copyAll()).toEqual(range(30));
});

test('a seek after an abort skips the input, and one in the aborted transaction does not', async () => {
  const { consumer, poll, copy, copyAll, fail } = await copying(30);
  await fail(copy);
  consumer.seek({ ...IN, offset: 3 });
  await fail(async () => {
    await poll();
    consumer.seek({ ...IN, offset: 7 });
  });
  expect(await copyAll()).toEqual(range(30, 3));
});

test('a timeout is named, and a new producer continues with the aborted input', async () => {
  const { run, producer, consumer, newProducer, poll, send, sleep, copyAll } = await copying(20);
  const slow = producer.transaction(async (tx) => {
    const records = await poll();
    await send(tx, records);
    await sleep(40_000);
    await send(tx, records);
    await tx.sendOffsets(consumer);
  });
  await expect(run(slow)).rejects.toMatchObject({
    code: 'TRANSACTION_FENCED',
    message: expect.stringContaining('transactionTimeoutMs'),
  });
  expect(await copyAll(newProducer())).toEqual(range(20));
});

test('a producer whose id is shared fails as fenced', async () => {
  const { run, producer, newProducer, copy } = await copying(20);
  await run(producer.transaction(copy));
  await run(newProducer().transaction(() => {}));
  await expect(run(producer.transaction(copy))).rejects.toMatchObject({ code: 'TRANSACTION_FENCED' });
});

test('a commit that is repeated after a takeover has an unknown outcome, and its input is not repeated', async () => {
  const { run, world, wait, setup, producer, newProducer, copy, copyAll } = await copying(20);
  await run(producer.begin());
  await run(copy(producer));
  world.network.links.delay('n1', 'a', 1_000);
  await expect(run(producer.commit({ timeoutMs: 500 }))).rejects.toMatchObject({
    code: 'TRANSACTION_UNFINISHED',
  });
  world.network.links.delay('n1', 'a', 0);
  await wait(2_000);
  await run(setup.producer({ transactionalId: 't' }).transaction(() => {}));
  await expect(run(producer.commit())).rejects.toMatchObject({ code: 'TRANSACTION_OUTCOME_UNKNOWN' });
  expect(await copyAll(newProducer())).toEqual(range(20));
});

test('seekToCommitted in a new group returns to where latest had started', async () => {
  const { run, write, consumer, poll, copy, copyAll, fail } = await copying(
    5,
    {},
    { autoOffsetReset: 'latest' },
  );
  await run(poll());
  await write(range(25, 5));
  await fail(copy);
  consumer.seekToCommitted();
  expect(await copyAll()).toEqual(range(25, 5));
});

test.each(['inside', 'before'])('a rebalance between two polls %s a transaction fails it', async (where) => {
  const sim = await copying(40, { partitions: 2 }, { pollRecordsMax: 100 });
  const { run, producer, consumer, poll, send, copyAll } = sim;
  const other = sim.app('b');
  const collect = async () => {
    const records = [];
    while (records.length < 40) records.push(...(await poll()));
    other.consumer.subscribe('in');
    void other.consumer.run(({ value }, { tx }) => tx.send({ topic: 'out', value }), { transaction: {} });
    while (consumer.assignment().length === 2) await poll();
    return records;
  };
  await import('../../../../src/core/client/consumer/run/runner.ts');
  const held = where === 'before' ? await run(collect()) : undefined;
  const both = producer.transaction(async (tx) => {
    await send(tx, held ?? (await collect()));
    await tx.sendOffsets(consumer);
  });
  await expect(run(both)).rejects.toMatchObject({ code: 'TRANSACTION_FAILED' });
  await sim.start(Promise.resolve());
  expect(await copyAll()).toEqual(range(40));
});

test('the first poll after the first abort returns the aborted input', async () => {
  const { run, poll, fail } = await copying(20);
  await fail(poll);
  expect((await run(poll()))[0]?.offset).toBe(0);
});

test('a first transaction that aborts before its producer knows the consumer loses nothing', async () => {
  const { run, producer, consumer, poll, send, copyAll } = await copying(30);
  await run(producer.begin());
  await run(poll());
  await run(producer.abort());
  await run(producer.begin());
  await run(send(producer, await run(poll())));
  await expect(run(producer.sendOffsets(consumer))).rejects.toThrow(/read past the input/);
  await run(producer.abort());
  expect(await copyAll()).toEqual(range(30));
});

test('records from before an aborted transaction stay with the application, which gets a warning', async () => {
  const { run, producer, consumer, poll, send, output, messages } = await copying(30);
  let held: { value: string | null }[] = [];
  for (let i = 0; i < 4; i++) {
    held.push(...(await run(poll())));
    const attempt = producer.transaction(async (tx) => {
      await send(tx, held);
      if (i === 1) throw new Error('no');
      await tx.sendOffsets(consumer);
    });
    if (await run(attempt.then(() => true).catch(() => false))) held = [];
  }
  expect([await output(), messages()]).toEqual([range(30), [expect.stringMatching(/not read again/)]]);
});

test('records from before a transaction are read again if its producer is fenced', async () => {
  const { run, setup, producer, newProducer, poll, send, copy, copyAll } = await copying(30);
  await run(producer.transaction(copy));
  await run(setup.producer({ transactionalId: 't' }).transaction(() => {}));
  const records = await run(poll());
  await expect(run(producer.transaction((tx) => send(tx, records)))).rejects.toThrow(/fenced/);
  expect(await copyAll(newProducer())).toEqual(range(30));
});

test('a callback can skip all its records with a seek before it throws', async () => {
  const { consumer, poll, copyAll, fail } = await copying(30);
  await fail(async () => consumer.seek({ ...IN, offset: (await poll()).length }));
  expect(await copyAll()).toEqual(range(30, 10));
});

test('the abort of an unrelated producer does not make a seek skip input', async () => {
  const { client, consumer, poll, copyAll, fail } = await copying(30);
  const other = client.producer({ transactionalId: 'other' });
  await fail(async () => {
    await other.begin();
    await poll();
    await other.abort();
    consumer.seek({ ...IN, offset: 5 });
  });
  expect(await copyAll()).toEqual(range(30));
});
