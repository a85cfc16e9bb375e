/** What keeps a key's limits from applying, or its jobs from running. */

import { expect, test, vi } from 'vitest';
import { never, range, simulatedQueue } from './simulated-queue.ts';

test("with inheritKey, a flow's children count against the limits of its key", async () => {
  const { queue, client, run, work, sleep } = await simulatedQueue();
  const warn = vi.spyOn(client.internalCluster(), 'warnOnce');
  const keys = new Map<unknown, string | null>();
  let [running, runningMax] = [0, 0];
  work(
    async ({ value, key }) => {
      keys.set(value, key);
      if (key === 'a') runningMax = Math.max(runningMax, ++running);
      await sleep(100);
      if (key === 'a') running--;
    },
    { concurrency: 10, keyConcurrency: 1 },
  );
  const finish = async (flow: Parameters<typeof queue.addFlow>[0]) =>
    run(queue.waitForJob((await run(queue.addFlow(flow))).id));
  const children = [
    ...range(3).map((value) => ({ value, children: [{ value: 'grandchild' }] })),
    { value: 'own', key: 'b', children: [{ value: 'below own' }] },
  ];
  await finish({ value: 'root', key: 'a', inheritKey: true, children });
  expect([0, 'grandchild', 'own', 'below own'].map((value) => keys.get(value))).toEqual(['a', 'a', 'b', 'b']);
  expect(runningMax).toBe(1);

  await finish({ value: 'root', key: 'a', inheritKey: false, children });
  expect(warn).not.toHaveBeenCalled();
  await finish({ value: 'root', key: 'a', children });
  expect(keys.get(0)).toBeNull();
  expect(warn).toHaveBeenCalledWith(expect.stringContaining('inheritKey'));
});

test('a job that runs for five minutes without timeoutMs is reported once', async () => {
  const { add, work, wait, until } = await simulatedQueue();
  const workers = [work(never), work(never, { timeoutMs: 3_600_000 })];
  const spies = workers.map(({ client }) => vi.spyOn(client.internalCluster().runtime.warnings, 'warn'));
  const added = await add('a', 'b');
  await until(() => workers.every(({ started }) => started.length === 1));
  await wait(290_000);
  expect(spies[0]).not.toHaveBeenCalled();
  await wait(60_000);
  const job = expect.toBeOneOf(added.map(({ id }) => id));
  expect(spies.map(({ mock }) => mock.calls)).toEqual([
    [[expect.objectContaining({ job }), expect.stringContaining('timeoutMs')]],
    [],
  ]);
});

test('a node below feature level 26 treats an unstarted job like any postponed one', async () => {
  const { add, work, until } = await simulatedQueue(1, {}, { catalogueVersion: 25 });
  const worker = work(
    (_, { postpone }) => worker.started.length > 1 || postpone(1_000, { isUnstarted: true }),
  );
  await add('a');
  await until(() => worker.completed.length === 1);
  expect([worker.started, worker.errors, worker.lost]).toEqual([['a#1', 'a#1'], [], []]);
});
