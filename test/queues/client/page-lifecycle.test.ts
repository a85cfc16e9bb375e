/** A page that is hidden or left commits its finished records, and one that is left gives up what it holds. */

import '../../../src/core/client/consumer/run/runner.ts';
import { describe, expect, test } from 'vitest';
import { string } from '../../../src/core/client/serde.ts';
import { IN, NEVER, range, scene, sorted } from '../../core/client/consumer/scene.ts';
import { never, simulatedQueue } from './simulated-queue.ts';

/** No periodic commit happens during a test. */
const RARELY = { autoCommitIntervalMs: 3_000_000 };

describe('a group consumer', () => {
  test('commits up to its first unfinished record, and the next member continues there at once', async () => {
    const { app, start, committed, follow, wait } = await scene(10);
    const tab = app('tab', RARELY);
    tab.consumer.subscribe('in');
    const signals: AbortSignal[] = [];
    await start(
      tab.consumer.run(({ value }, { signal }) => value === '6' && signals.push(signal) && NEVER, {
        concurrency: 4,
        orderBy: 'key',
      }),
    );
    const other = app('other');
    other.consumer.subscribe('in');
    const values = follow(other.consumer);
    await wait(3_000);
    expect([values, await committed()]).toEqual([[], undefined]);
    await tab.page.leave();
    expect(signals).toMatchObject([{ aborted: true }]);
    await wait(1_200);
    expect(values).toEqual(['6', '7', '8', '9']);
  });

  test('commits neither the last poll nor the record of a running loop body', async () => {
    const { app, run, committed, wait } = await scene(10);
    const polling = app('polling', { ...RARELY, pollRecordsMax: 3 });
    polling.consumer.subscribe('in');
    for (const _ of range(2)) expect(await run(polling.consumer.poll(10_000))).toHaveLength(3);
    await polling.page.leave();
    await wait(100);
    expect(await committed()).toBe(3);

    const looping = app('looping', RARELY);
    looping.consumer.subscribe('in');
    void (async () => {
      for await (const { value } of looping.consumer) if (value === '8') await NEVER;
    })();
    await wait(3_000);
    await looping.page.leave();
    await wait(100);
    expect(await committed()).toBe(8);
  });

  test('without autoCommit, sends only the commits of the application, even one that is queued', async () => {
    const { app, follow, committed, wait, run, admin } = await scene(10);
    const { consumer, page } = app('tab', { autoCommit: false });
    consumer.subscribe('in');
    follow(consumer);
    await wait(3_000);
    await page.hide();
    await wait(100);
    expect(await committed()).toBeUndefined();
    consumer.commitAsync([{ ...IN, offset: 2 }]);
    await page.hide();
    consumer.commitAsync([{ ...IN, offset: 4 }]);
    await page.hide();
    await page.leave();
    await wait(100);
    expect(await committed()).toBe(4);
    expect(await run(admin.describeGroups(['g']))).toMatchObject([{ members: [] }]);
  });

  test('with assign, commits and keeps its partitions', async () => {
    const { app, follow, committed, wait, run, write } = await scene(3);
    const { consumer, page } = app('tab', RARELY);
    await run(consumer.assign('in'));
    const values = follow(consumer);
    await wait(1_000);
    await page.leave();
    await wait(100);
    expect(await committed()).toBe(3);
    await write([3]);
    page.show();
    await wait(3_000);
    expect(values).toEqual(['0', '1', '2', '3']);
  });

  test('commits when its page is hidden, and stays a member', async () => {
    const { app, follow, committed, wait, write } = await scene(3);
    const { consumer, page } = app('tab', RARELY);
    consumer.subscribe('in');
    const values = follow(consumer);
    await wait(3_000);
    const member = consumer.groupMetadata();
    await page.hide();
    await wait(100);
    expect(await committed()).toBe(3);
    await write([3]);
    await wait(60_000);
    expect([values, consumer.groupMetadata()]).toEqual([['0', '1', '2', '3'], member]);
  });

  test.each([
    ['at once', 0, {}],
    ['after maxPollIntervalMs', 400_000, {}],
    ['as a static member', 2_000, { groupInstanceId: 'tab' }],
  ])('rejoins when its page returns %s', async (_, awayMs, options) => {
    const { app, start, wait, write } = await scene(6, { partitions: 2 });
    const { consumer, page, messages, sleep } = app('tab', { ...RARELY, ...options });
    const events: string[] = [];
    consumer.subscribe('in', {
      onAssigned: () => void events.push('assigned'),
      onLost: () => void events.push('lost'),
    });
    const started: number[] = [];
    const handle = async ({ value }: { value: string | null }) => {
      if (started.push(Number(value)) === 6) await sleep(awayMs + 6_000);
    };
    const running = await start(consumer.run(handle));
    const interrupted = started[5] as number;
    await page.leave();
    await wait(awayMs);
    page.show();
    await write([6, 7]);
    await wait(20_000);
    expect(running).toEqual({});
    expect(sorted(started)).toEqual(sorted([...range(8), interrupted]));
    expect([events, messages()]).toEqual([['assigned', 'lost', 'assigned'], []]);
  });

  test('stays out of its group for as long as its page is left, even if timers run', async () => {
    const { app, follow, wait, run, admin } = await scene(1);
    const { consumer, page, machine } = app('tab');
    consumer.subscribe('in');
    follow(consumer);
    await wait(3_000);
    await page.leave();
    machine.resume();
    await wait(20_000);
    expect(await run(admin.describeGroups(['g']))).toMatchObject([{ members: [] }]);
  });
});

test('a producer sends its buffered records when its page is hidden or left', async () => {
  const { program, run, wait, output } = await scene(0);
  const { client, page } = program('tab');
  const producer = client.producer({ lingerMs: 20_000 });
  const send = (value: number) => producer.send({ topic: 'out', value: `${value}` }).catch(() => {});
  await run(Promise.all([send(1), producer.flush()]));
  void send(2);
  await page.hide();
  expect(await output()).toEqual([1, 2]);
  void send(3);
  await wait(10);
  await page.leave();
  expect(await output()).toEqual([1, 2, 3]);
});

test('a closed client stops listening to its page', async () => {
  const { program, run } = await scene(0);
  const { client, page } = program('tab');
  expect(page.listeners.size).toBe(1);
  await run(client.close());
  expect(page.listeners.size).toBe(0);
});

test('a share consumer sends its acknowledgements, releases its other records, and resumes on return', async () => {
  const { program, run, wait, admin, write } = await scene(4);
  await run(admin.alterConfigs({ group: 's' }, { 'share.auto.offset.reset': 'earliest' }));
  const join = (name: string) => {
    const { client, page, warnings } = program(name);
    return { page, warnings, consumer: client.shareConsumer({ group: 's', topics: ['in'], value: string }) };
  };
  const [tab, other] = [join('tab'), join('other')];
  const [first, second] = await run(tab.consumer.poll(10_000));
  if (!first || !second) return expect.fail('too few records');
  const accepted = tab.consumer.accept(first);
  await tab.page.leave();
  const moved = await run(other.consumer.poll(2_000));
  expect(moved.map(({ value, deliveryCount }) => `${value}#${deliveryCount}`)).toEqual(['1#1', '2#1', '3#1']);
  await run(Promise.all(moved.map((record) => other.consumer.accept(record))));
  await run(other.consumer.close());

  tab.page.show();
  await run(accepted);
  await expect(run(tab.consumer.accept(second))).rejects.toMatchObject({ code: 'LOCK_LOST' });
  await write([4]);
  await wait(1_000);
  expect(await run(tab.consumer.poll(5_000))).toMatchObject([{ value: '4' }]);
  expect(tab.warnings).toEqual([]);
});

describe.each([
  ['plain', {}],
  ['tracked', { track: true }],
])('a worker of %s jobs', (_, options) => {
  test('releases its running job without counting the attempt, and works again on return', async () => {
    const { work, add, until, wait, run } = await simulatedQueue(1, options);
    const signals: AbortSignal[] = [];
    const tab = work(({ value }, { signal }) => value === 'slow' && signals.push(signal) && never());
    await add('fast', 'slow');
    await until(() => signals.length === 1 && tab.completed.length === 1);
    const other = work();
    await wait(3_000);
    await tab.page.hide();
    await wait(3_000);
    expect(other.started).toEqual([]);
    await tab.page.leave();
    expect(signals).toMatchObject([{ aborted: true }]);
    await until(() => other.completed.length === 1, 2_000);
    expect(other.started).toEqual(['slow#1']);
    await run(other.worker.close());

    await wait(60_000);
    tab.page.show();
    await add('later');
    await until(() => tab.completed.length === 2, 3_000);
    expect([tab.completed, tab.lost, tab.errors]).toEqual([['fast#1', 'later#1'], ['slow#1'], []]);
  });
});
