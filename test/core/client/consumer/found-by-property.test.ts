/** The faults that the generated programs of `chaos/programs/` have found, each as a short script. */

import { getEventListeners } from 'node:events';
import { expect, test, vi } from 'vitest';
import type { CallOptions, Transaction } from '../../../../src/client/index.ts';
import { IN, range, scene, sorted } from './scene.ts';

test('a commit in onRevoked omits the record at which the body of a closed loop threw', async () => {
  const { run, app, committed } = await scene(5);
  const { consumer } = app('a');
  consumer.subscribe('in', { onRevoked: () => consumer.commitSync() });
  const read = async () => {
    for await (const { offset } of consumer) if (offset === 2) throw new Error('no');
  };
  await expect(run(read())).rejects.toThrow('no');
  await run(consumer.close());
  expect(await committed()).toBe(2);
});

test.each([0, 20])(
  'two handlers that seek to their records %i ms apart both get them again',
  async (gapMs) => {
    const { app, start } = await scene(6);
    const { consumer, sleep } = app('a');
    const sought = new Set<number>();
    const processed = new Set<number>();
    consumer.subscribe('in');
    const first = sleep(1_000);
    const handle = async ({ offset }: { offset: number }) => {
      if (offset > 1 || sought.has(offset)) return processed.add(offset);
      sought.add(offset);
      await first;
      if (offset === 1 && gapMs > 0) await sleep(gapMs);
      consumer.seek({ ...IN, offset });
      return sleep(100);
    };
    await start(consumer.run(handle, { concurrency: 2, orderBy: 'none' }));
    expect(sorted([...processed])).toEqual(range(6));
  },
);

test('the commit of a handler does not pass a record to which another one has returned', async () => {
  const { app, start, committed } = await scene(2);
  const { consumer, sleep } = app('a', { autoCommit: false });
  consumer.subscribe('in');
  const handle = async ({ offset }: { offset: number }) => {
    await sleep(10 + 10 * offset);
    if (offset === 1) return consumer.commitSync([{ ...IN, offset: 2 }]);
    consumer.pause();
    consumer.seek({ ...IN, offset });
  };
  await start(consumer.run(handle, { concurrency: 2, orderBy: 'none' }));
  expect(await committed()).toBe(0);
});

test('sendOffsets warns if it relies on a listener to have discarded polled records', async () => {
  const { run, app, start } = await scene(4, { partitions: 2 });
  const { client, consumer, messages } = app('a', { autoCommit: false });
  consumer.subscribe('in', { onRevoked: () => {} });
  for (let count = 0; count < 4;) count += (await run(consumer.poll())).length;
  const other = app('b').consumer;
  other.subscribe('in');
  await start(other.run(() => {}));
  while (consumer.assignment().length === 2) await run(consumer.poll());
  await run(client.producer({ transactionalId: 't' }).transaction((tx) => tx.sendOffsets(consumer)));
  expect(messages()).toContainEqual(expect.stringContaining('their output is committed twice'));
});

test.each(['close', 'unsubscribe', 'rebalance'] as const)(
  'while onRevoked runs during %s, sendOffsets warns of discarded records unless it gets offsets',
  async (end) => {
    const { run, app, start, committed } = await scene(4, { partitions: 2 });
    const { client, consumer, messages } = app('a', { autoCommit: false });
    const producer = client.producer({ transactionalId: 't' });
    const hasWarned = () => messages().some((text) => text.includes('onRevoked has discarded'));
    let afterExplicit: unknown;
    const onRevoked = async () => {
      await producer.transaction((tx) => tx.sendOffsets(consumer, [{ ...IN, offset: 1 }]));
      afterExplicit = [await client.admin().fetchOffsets('g'), hasWarned()];
      await producer.transaction((tx) => tx.sendOffsets(consumer));
    };
    consumer.subscribe('in', { onRevoked });
    for (let count = 0; count < 4;) count += (await run(consumer.poll())).length;
    if (end === 'rebalance') {
      const other = app('b').consumer;
      other.subscribe('in');
      await start(other.run(() => {}));
      while (consumer.assignment().length === 2) await run(consumer.poll());
    } else await run(consumer[end]());
    expect(afterExplicit).toMatchObject([[{ ...IN, offset: 1 }], false]);
    expect([await committed(), hasWarned()]).toEqual([2, true]);
  },
);

test('a run that has failed leaves no listener behind', async () => {
  const { app, start } = await scene(1);
  const { consumer } = app('a');
  consumer.subscribe('in');
  const added = vi.spyOn(AbortSignal.prototype, 'addEventListener');
  for (let i = 0; i < 5; i++) await start(consumer.run(() => Promise.reject(new Error('no'))));
  const counts = added.mock.contexts.map(
    (signal) => getEventListeners(signal as AbortSignal, 'abort').length,
  );
  expect(Math.max(...counts)).toBeLessThan(5);
});

/** An application that copies six records in transactions, two with each poll. */
async function copying() {
  const sim = await scene(6);
  const app = sim.app('a', { autoCommit: false, pollRecordsMax: 2 });
  const { client, consumer } = app;
  consumer.subscribe('in');
  const producer = client.producer({ transactionalId: 't' });
  const poll = () => consumer.poll(3_000);
  const copy = async (tx: Transaction, records: readonly { value: string | null }[]) => {
    await tx.sendMany(records.map(({ value }) => ({ topic: 'out', value })));
    await tx.sendOffsets(consumer);
  };
  const attempt = (body: (tx: Transaction) => unknown, options?: CallOptions) =>
    sim.run(producer.transaction(body, options)).catch(() => {});
  const copyRest = async () => {
    for (let i = 0; i < 5; i++) await attempt(async (tx) => copy(tx, await poll()));
    return sorted(await sim.output());
  };
  return { ...sim, ...app, poll, copy, attempt, copyRest };
}

const fail = () => Promise.reject(new Error('no'));

test('a seek to retry a later record does not skip the input of an aborted first transaction', async () => {
  const { consumer, poll, sleep, attempt, copyRest } = await copying();
  await attempt(() => sleep(1).then(poll).then(fail));
  await attempt(async (tx) => {
    await sleep(1);
    const [first] = await poll();
    consumer.seek({ ...IN, offset: first?.offset as number });
    await tx.sendOffsets(consumer);
  });
  expect(await copyRest()).toEqual(range(6));
});

test.each(['first', 'later'])(
  'the abort of another producer does not make a seek in a %s transaction a skip',
  async (which) => {
    const { client, consumer, poll, copy, attempt, copyRest } = await copying();
    if (which === 'later') await attempt(async (tx) => copy(tx, await poll()));
    await attempt(async () => {
      const [, second] = await poll();
      await client
        .producer({ transactionalId: 'other' })
        .transaction(fail)
        .catch(() => {});
      consumer.seek({ ...IN, offset: second?.offset as number });
      await fail();
    });
    expect(await copyRest()).toEqual(range(6));
  },
);

test('the input of a transaction that timed out behind a running callback is read again', async () => {
  const { run, poll, sleep, copy, attempt, copyRest } = await copying();
  await attempt(async (tx) => copy(tx, await poll()));
  await attempt(() => sleep(10_000), { timeoutMs: 100 });
  await run(poll());
  await attempt(() => {}, { timeoutMs: 100 });
  const records = await run(poll());
  await attempt((tx) => copy(tx, records));
  expect(await copyRest()).toEqual(range(6));
});

test('dropping the records that were polled before an aborted first transaction causes a warning', async () => {
  const { run, poll, attempt, copyRest, messages } = await copying();
  await run(poll());
  await attempt(fail);
  expect(await copyRest()).toEqual(range(6, 2));
  expect(messages()).toContainEqual(expect.stringContaining('are not read again after its abort'));
});

test('an empty poll after an aborted first transaction does not commit its input', async () => {
  const { poll, sleep, copy, attempt, copyRest } = await copying();
  await attempt(() => sleep(1).then(poll).then(poll).then(poll).then(fail));
  await attempt(async (tx) => {
    await sleep(1);
    await copy(tx, await poll());
  });
  expect(await copyRest()).toEqual(range(6));
});

test('the late end of a callback does not rewind the open transaction of a new producer', async () => {
  const { run, client, poll, sleep, copy, attempt, copyRest } = await copying();
  await attempt(() => poll().then(() => sleep(5_000)), { timeoutMs: 1_000 });
  const next = client.producer({ transactionalId: 'next' }).transaction(async (tx) => {
    const first = await poll();
    await sleep(6_000);
    await copy(tx, [...first, ...(await poll())]);
  });
  await run(next).catch((error) => expect(error.code).toBe('TRANSACTION_FAILED'));
  expect(await copyRest()).toEqual(range(6));
});

test('a seek that may come from the callback of a timed-out transaction causes a warning', async () => {
  const { wait, consumer, poll, sleep, attempt, messages } = await copying();
  const slow = async () => {
    await poll();
    await sleep(5_000);
    consumer.seek({ ...IN, offset: 1 });
  };
  await attempt(slow, { timeoutMs: 1_000 });
  await wait(5_000);
  expect(messages()).toContainEqual(expect.stringContaining('is still running'));
});

test('an abort that cannot undo its polls because of a seek causes a warning', async () => {
  const { consumer, poll, attempt, copyRest, messages } = await copying();
  await attempt(async () => {
    await poll();
    consumer.seek({ ...IN, offset: 3 });
    await fail();
  });
  expect(await copyRest()).toEqual(range(6, 3));
  expect(messages()).toContainEqual(expect.stringContaining('sought past its input'));
});

test('a transaction fails if it loses a partition in which it has sought past its input', async () => {
  const { consumer, poll, copy, attempt, output } = await copying();
  await attempt(async (tx) => {
    const records = await poll();
    consumer.seek({ ...IN, offset: 3 });
    await consumer.unsubscribe();
    await copy(tx, records);
  });
  expect(await output()).toEqual([]);
});

test('a transaction fails if its consumer has closed with records from before it', async () => {
  const { consumer, run, poll, copy, attempt, output } = await copying();
  const records = await run(poll());
  await run(consumer.unsubscribe());
  await attempt((tx) => copy(tx, records));
  expect(await output()).toEqual([]);
});
