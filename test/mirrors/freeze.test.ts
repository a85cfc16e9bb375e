import { describe, expect, it } from 'vitest';
import { string } from '../../src/client/index.ts';
import { AlterFreeze, FREEZE_STATE, NO_FREEZE_ID, THAW } from '../../src/core/protocol/messages/freeze.ts';
import { describeSwitches } from '../../src/mirrors/client/switches.ts';
import { between, type sceneOf } from './support.ts';

type Scene = ReturnType<typeof sceneOf>;

/** Begins a freeze of the source, of all topics unless some are named. */
async function beginFreeze({ operator, source }: Scene, names?: string[], clusterId = 'other') {
  const remote = operator.connect().source;
  const topicIds = names?.map((name) => source.image().topicByName(name)?.id ?? '') ?? [];
  const standby = {
    clusterId,
    mirror: 'default',
    address: 'there:1',
    endpoints: [],
    isWhole: !names,
    topicIds,
  };
  const send = (freezeId: number, state: number) =>
    remote.sendAny(AlterFreeze, { ...standby, freezeId, state });
  const freezeId = (await send(NO_FREEZE_ID, FREEZE_STATE.draining)).freezes.at(-1)?.freezeId ?? -1;
  return (state: number) => send(freezeId, state);
}

/** Follows a promise, so that a test can see that it is still pending. */
function watched(promise: Promise<unknown>) {
  const state = { isDone: false, promise };
  const done = () => {
    state.isDone = true;
  };
  promise.then(done, done);
  return state;
}

describe('a freeze', () => {
  it(
    'withholds records from consumers while writers continue',
    between(async (scene) => {
      const { source } = scene;
      const advance = await beginFreeze(scene);
      await source.write('t', 'a');
      await source.commit('g', 't', 1);
      expect(await source.lines('t')).toEqual([]);
      await advance(THAW);
      expect(await source.lines('t')).toEqual(['0:a']);
    }),
  );

  it(
    'makes writes, commits and changes of the metadata wait until it is cancelled',
    between(async (scene) => {
      const { source, sleep } = scene;
      await source.write('t', 'a');
      const advance = await beginFreeze(scene);
      await advance(FREEZE_STATE.frozen);
      const changes = [
        source.write('t', 'b'),
        source.commit('g', 't', 1),
        source.admin.createTopic({ name: 'u' }),
        source.admin.deleteRecords([{ topic: 't', partition: 0, offset: 1 }]),
      ].map(watched);
      await sleep(5_000);
      expect(changes.map(({ isDone }) => isDone)).toEqual([false, false, false, false]);
      expect(await describeSwitches(source.client.internalCluster())).toEqual([
        { isFinished: false, text: expect.stringContaining('has stopped deliveries and writes') },
      ]);
      await advance(THAW);
      await Promise.all(changes.map(({ promise }) => promise));
      expect(await source.lines('t')).toEqual(['1:b']);
      expect(await source.offsetOf('g')).toBe(1);
    }),
  );

  it(
    'aborts open transactions before it is sealed, and their producers continue after a cancellation',
    between(async (scene) => {
      const { source, sleep } = scene;
      const producer = await source.begin('t', 'open');
      const advance = await beginFreeze(scene);
      await advance(FREEZE_STATE.frozen);
      await expect(advance(FREEZE_STATE.sealed)).rejects.toMatchObject({ code: 'CONCURRENT_TRANSACTIONS' });
      await sleep(1_500);
      await advance(FREEZE_STATE.sealed);
      await advance(THAW);
      await expect(producer.commit()).rejects.toMatchObject({
        code: 'TRANSACTION_FAILED',
        message: expect.stringContaining('planned switch'),
      });
      await producer.abort();
      await producer.transaction((tx) => tx.send({ topic: 't', key: 'k', value: 'next' }));
      expect((await source.read('t')).map(({ value }) => value)).toEqual(['next']);
    }),
  );

  it(
    'stops delayed jobs and deliveries, which continue after a cancellation',
    between(async (scene) => {
      const { source, sleep } = scene;
      const queue = source.client.queue<number>('q');
      const done: number[] = [];
      const worker = queue.work(({ value }) => void done.push(value));
      await queue.add(1, { delayMs: 3_000 });
      const advance = await beginFreeze(scene);
      await queue.add(2);
      await advance(FREEZE_STATE.frozen);
      await sleep(6_000);
      expect(done).toEqual([]);
      expect(await queue.describe()).toMatchObject({ delayed: 1, waiting: 1 });
      await advance(THAW);
      await sleep(4_000);
      expect(done.sort()).toEqual([1, 2]);
      await worker.close();
    }),
  );

  it(
    'of some topics leaves the others alone, and fails writers once those have moved',
    between(async (scene) => {
      const { source } = scene;
      await source.admin.createTopic({ name: 'u' });
      const advance = await beginFreeze(scene, ['t']);
      await advance(FREEZE_STATE.frozen);
      await source.write('u', 'a');
      await source.commit('g', 'u', 1);
      for (const state of [FREEZE_STATE.sealed, FREEZE_STATE.released, FREEZE_STATE.moved])
        await advance(state);
      const late = source.client.producer({ value: string }).send({ topic: 't', value: 'late' });
      await expect(late).rejects.toThrow('has moved to the cluster at there:1');
      expect(await source.lines('u')).toEqual(['0:a']);
      await source.admin.deleteTopics(['t']);
      expect(source.image().freezes.size).toBe(0);
    }),
  );

  it(
    'is either cancelled or released, and admits no second standby',
    between(async (scene) => {
      const first = await beginFreeze(scene);
      await expect(beginFreeze(scene, undefined, 'third')).rejects.toThrow('for a switch to there:1');
      await expect(first(FREEZE_STATE.released)).rejects.toThrow('cannot move');
      await first(FREEZE_STATE.frozen);
      await first(FREEZE_STATE.sealed);
      await first(THAW);
      const second = await beginFreeze(scene);
      await second(FREEZE_STATE.frozen);
      await second(FREEZE_STATE.sealed);
      await expect(first(FREEZE_STATE.released)).rejects.toThrow('the switch was cancelled');
      await second(FREEZE_STATE.released);
      await expect(second(THAW)).rejects.toThrow('has begun');
    }),
  );
});
