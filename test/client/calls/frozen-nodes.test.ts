import { getEventListeners } from 'node:events';
import { expect, test, vi } from 'vitest';
import { string } from '../../../src/client/index.ts';
import { streams } from '../../../src/streams/app.ts';
import { CALLS, RECORD } from '../../core/client/calls/calls.ts';
import { openParts, simulatedCalls } from '../../core/client/calls/parts.ts';
import { range } from '../../queues/client/simulated-queue.ts';

const OWN_OUTCOMES: Readonly<Record<string, string>> = {
  'TransactionalProducer.commit': 'TRANSACTION_UNFINISHED',
  'TransactionalProducer.abort': 'TRANSACTION_UNFINISHED',
  'Consumer.unsubscribe': 'resolved',
};

test.each(['TIMED_OUT', 'ABORTED'])('every call ends on time with %s', async (code) => {
  const sim = await simulatedCalls(2027);
  const parts = await openParts(sim);
  const stop = new AbortController();
  const limit = code === 'ABORTED' ? { signal: stop.signal } : { timeoutMs: 1_000 };
  sim.freeze();
  void sim.sleep(1_000).then(() => stop.abort());
  const outcomes = Object.entries(CALLS).map(async ([name, call]) => ({
    name,
    ...(await sim.timed(call(parts, limit))),
  }));
  const wrong = (await sim.run(Promise.all(outcomes))).filter(
    (each) => each.seconds !== 1 || each.code !== (OWN_OUTCOMES[each.name] ?? code),
  );
  expect(wrong).toEqual([]);
  expect(getEventListeners(stop.signal, 'abort')).toEqual([]);
});

test('a call that has timed out starts no further attempt', async () => {
  const sim = await simulatedCalls(2027);
  const parts = await openParts(sim);
  const cluster = sim.client.internalCluster();
  await sim.run(parts.Queue.schedule('id', 1, { everyMs: 60_000 }));
  await sim.run(
    Promise.all([parts.Worker.close({ timeoutMs: 0 }), parts.member.close(), parts.ShareConsumer.close()]),
  );
  sim.freeze();
  // These create topics for all callers, or have written to a batch.
  const shared = /^Queue\.(add|addMany|addFlow|request|schedule|unschedule)$/;
  const own = /^(Admin|Queue|DeadLetters)\.|^Consumer\.(commit|offsets)|\.(begin|commit|abort|sendOffsets)$/;
  const names = Object.keys(CALLS).filter((name) => own.test(name) && !shared.test(name));
  await sim.run(Promise.all(names.map((name) => sim.timed(CALLS[name](parts, { timeoutMs: 1_000 })))));
  const spies = [vi.spyOn(cluster, 'send'), vi.spyOn(cluster, 'sendAny'), vi.spyOn(cluster, 'sendHedged')];
  await sim.wait(20_000);
  sim.thaw();
  await sim.wait(20_000);
  const sent = spies.flatMap(({ mock }) =>
    mock.calls.map((args) => Object(args[typeof args[0] === 'number' ? 1 : 0]).name),
  );
  const background = ['Metadata', 'FindCoordinator', 'Fetch', 'Subscribe'];
  expect([...new Set(sent)].filter((name) => !background.includes(name))).toEqual([]);
});

test('with a responsive node, every call of a queue accepts the options', async () => {
  const sim = await simulatedCalls(2027);
  const parts = await openParts(sim);
  const { signal } = new AbortController();
  for (const [name, call] of Object.entries(CALLS)) {
    if (!/^(Queue|DeadLetters)\.|^Admin\.(listJobs|listDeadLetters|drainQueue)/.test(name)) continue;
    const { code } = await sim.run(sim.timed(call(parts, { timeoutMs: 5_000, signal })));
    expect(code, name).toBe(/request|waitForJob|events/.test(name) ? 'TIMED_OUT' : 'resolved');
  }
  await sim.wait(5_000);
  expect(getEventListeners(signal, 'abort')).toEqual([]);
});

test('the timeoutMs of an admin client ends a request in flight, but not a call of many requests', async () => {
  const sim = await simulatedCalls(undefined);
  const many = range(100).map((n) => ({ name: `t${n}`, partitions: 1 }));
  const { code, seconds } = await sim.run(sim.timed(sim.client.admin({ timeoutMs: 20 }).createTopics(many)));
  expect(code).toBe('resolved');
  expect(seconds).toBeGreaterThan(0.1);
  sim.freeze();
  const admin = sim.client.admin({ timeoutMs: 950 });
  expect(await sim.run(sim.timed(admin.listTopics()))).toEqual({ code: 'REQUEST_TIMED_OUT', seconds: 1 });
  expect(await sim.run(sim.timed(admin.listTopics({ timeoutMs: 3_000 })))).toEqual({
    code: 'TIMED_OUT',
    seconds: 3,
  });
});

test('a call that times out does not fail the calls that share its request', async () => {
  const sim = await simulatedCalls(2027);
  const { Queue: queue } = await openParts(sim);
  sim.freeze();
  const calls = [{ timeoutMs: 1_000 }, {}].flatMap((limit) => [
    queue.getJob('id', limit),
    queue.cancel('id', limit),
    sim.live.send(RECORD, limit),
  ]);
  void sim.sleep(17_000).then(sim.thaw);
  const codes = (await sim.run(Promise.all(calls.map(sim.timed)))).map(({ code }) => code);
  expect(codes).toEqual([...Array(3).fill('TIMED_OUT'), ...Array(3).fill('resolved')]);
});

test('the live client never writes a record that it has reported as not written', async () => {
  const { live, run, wait, freeze, thaw } = await simulatedCalls(2027);
  const send = (value: string) => live.send({ topic: 't', key: 'own', value }, { timeoutMs: 1_000 });
  await run(send('1'));
  freeze();
  await expect(run(send('2'))).rejects.toMatchObject({ code: 'TIMED_OUT', maybeWritten: true });
  await expect(run(send('3'))).rejects.toMatchObject({ code: 'TIMED_OUT', maybeWritten: false });
  thaw();
  await wait(1_000);
  await run(send('4'));
  expect((await run(live.getLast('t', 'own', 9))).map(({ value }) => value)).toEqual([1, 2, 4]);
});

test('a transaction can be finished after a timeout, and a late callback cannot write to the next one', async () => {
  const { client, run, sleep, wait, freeze, thaw } = await simulatedCalls(2027);
  const producer = client.producer({ transactionalId: 'tx' });
  const send = (value: string) => producer.send({ topic: 't', key: 'own', value });
  const limit = { timeoutMs: 500 };
  await run(producer.begin().then(() => send('1')));
  freeze();
  await expect(run(producer.commit(limit))).rejects.toMatchObject({
    code: 'TRANSACTION_UNFINISHED',
    cause: { code: 'TIMED_OUT' },
  });
  thaw();
  await run(producer.commit().then(() => producer.begin()));
  freeze();
  void send('2');
  await expect(run(producer.commit(limit))).rejects.toMatchObject({ code: 'TRANSACTION_FAILED' });
  thaw();
  await run(producer.abort());
  const slow = () =>
    send('3')
      .then(() => sleep(1_000))
      .then(() => send('4'));
  await expect(run(producer.transaction(slow, limit))).rejects.toMatchObject({ code: 'TIMED_OUT' });
  await run(producer.transaction(() => send('5').then(() => sleep(2_000))));
  await wait(1_000);
  expect((await run(client.getLast('t', 'own', 9))).map(({ value }) => value)).toEqual([1, 5]);
});

test('a slow schema delays neither a lookup nor the poll of a share consumer', async () => {
  const { client, run, sleep, timed } = await simulatedCalls(2027);
  await run(client.admin().alterConfigs({ group: 'g' }, { 'share.auto.offset.reset': 'earliest' }));
  let loading: Promise<void> | undefined = sleep(15_000).then(() => (loading = undefined));
  const value = { ...string, prepareFor: () => loading };
  const consumer = client.shareConsumer({ group: 'g', topics: ['t'], value });
  expect(await run(timed(client.get('t', 'k', { value, timeoutMs: 1_000 })))).toEqual({
    code: 'TIMED_OUT',
    seconds: 1,
  });
  expect(await run(consumer.poll(10_000))).toEqual([]);
  expect(await run(consumer.poll(10_000))).toHaveLength(8);
});

test('a consumer loses no record if untilEnd times out', async () => {
  const { client, run, sleep, timed } = await simulatedCalls(2027);
  let loading: Promise<void> | undefined = sleep(3_000).then(() => (loading = undefined));
  const consumer = client.consumer({ from: 'earliest', value: { ...string, prepareFor: () => loading } });
  await run(consumer.assign('t'));
  expect(await run(timed(consumer.untilEnd({ timeoutMs: 1_000 })))).toEqual({
    code: 'TIMED_OUT',
    seconds: 1,
  });
  expect(await run(consumer.poll(5_000))).toHaveLength(8);
});

test('the queries and the shutdown of a streams application end on time', async () => {
  const sim = await simulatedCalls(2027);
  const app = streams(sim.client, { applicationId: 'counts' });
  app.table('t', { name: 'rows' });
  const running = app.run();
  await sim.until(() => app.metrics().state === 'running');
  sim.freeze();
  await sim.wait(60_000);
  const [store, limit] = [app.store('rows'), { timeoutMs: 1_000 }];
  for (const query of [
    () => store.get('k', limit),
    () => store.windows('k', limit),
    () => store.range({}, limit),
  ])
    expect(await sim.run(sim.timed(query()))).toEqual({ code: 'TIMED_OUT', seconds: 1 });
  expect((await sim.run(sim.timed(app.close(limit)))).seconds).toBeLessThanOrEqual(1);
  expect((await sim.run(sim.timed(sim.client.close().then(() => running)))).seconds).toBeLessThan(8);
});
