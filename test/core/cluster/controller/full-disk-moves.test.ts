/** A replica that stays on a full disk delays a move only while the records or the writes depend on the one that leaves. */

import { expect, test } from 'vitest';
import { AlterPartitionReassignments } from '../../../../src/core/protocol/messages/alter-partition-reassignments.ts';
import { Harness } from './support/harness.ts';
import { HEALTHY } from './support/model.ts';

interface Situation {
  readonly replicas?: number[];
  readonly minIsr?: number;
  /** The successive ISRs before the move. The first replica leads. */
  readonly isrs: number[][];
  readonly full: number[];
  readonly target: number[];
}

/** Starts a move, and lets its new replicas join the ISR one by one. */
async function moved({ replicas = [1, 2, 3], minIsr = 2, isrs, full, target }: Situation) {
  const h = new Harness();
  const brokers = await h.startAll(1, 2, 3, 4, 5);
  await h.createPartition(replicas, { 'min.insync.replicas': `${minIsr}` });
  const setIsr = (isr: readonly number[]) =>
    h.alterIsr(brokers[h.partition().leader - 1] ?? expect.fail('no leader'), [...isr]);
  const fill = async (ids: number[]) => {
    for (let passedMs = 0; passedMs < 2400; passedMs += 200) {
      for (const broker of brokers)
        await h.heartbeat(broker, { health: { ...HEALTHY, isDiskFull: ids.includes(broker.id) } });
      h.time.advance(200);
      h.commit();
    }
  };
  for (const isr of isrs) await setIsr(isr);
  await fill(full);
  const topics = [{ name: 't', partitions: [{ partitionIndex: 0, replicas: target }] }];
  await h.call(AlterPartitionReassignments, { timeoutMs: 1, allowReplicationFactorChange: true, topics });
  for (const id of target) if (!replicas.includes(id)) await setIsr([...h.partition().isr, id]);
  await fill(full);
  const state = () => {
    const { isr, elr, reassignment } = h.partition();
    return { isr: [...isr].sort(), elr, isMoving: reassignment !== null };
  };
  return { state, fill };
}

const ALL = [1, 2, 3];

test.each<[string, Situation, number[], number[]]>([
  ['the leader leaves', { isrs: [[1, 2]], full: ALL, target: [4, 2, 3] }, [2, 4], []],
  ['a follower leaves', { isrs: [[1, 2]], full: ALL, target: [1, 4, 3] }, [1, 4], []],
  ['the lagging replica leaves', { isrs: [[1, 2]], full: ALL, target: [1, 2, 4] }, [1, 4], []],
  ['two replicas leave', { isrs: [[1, 2], [1]], full: ALL, target: [4, 5, 3] }, [4, 5], []],
  ['an eligible replica has the records', { isrs: [[1, 2], [1]], full: ALL, target: [4, 2, 3] }, [4], [2]],
  ['every replica must be in sync', { minIsr: 3, isrs: [], full: ALL, target: [4, 2, 3] }, [2, 3, 4], []],
  ['only one disk is full', { isrs: [], full: [3], target: [4, 2, 3] }, [2, 4], []],
  ['the only replica gets two more', { replicas: [1], isrs: [], full: [1], target: ALL }, [2, 3], []],
])('a move completes if %s', async (_, situation, isr, elr) => {
  expect((await moved(situation)).state()).toEqual({ isr, elr, isMoving: false });
});

test.each<[string, Situation]>([
  ['one copy would remain of two required', { isrs: [[1, 2], [1]], full: ALL, target: [4, 3] }],
  ['one copy would remain of two in sync', { minIsr: 1, isrs: [], full: [3], target: [1, 3] }],
  ['writes would stop', { isrs: [[1, 2]], full: [2, 3], target: [4, 2, 3] }],
  ['a lagging replica has room', { isrs: [[1, 2]], full: [1, 2], target: [4, 2, 3] }],
  ['the new replica is on a full disk', { isrs: [], full: [4], target: [4, 2, 3, 5] }],
  [
    'the leader could outrun the eligible replica before it learns of a higher minimum',
    { replicas: [1, 2], minIsr: 3, isrs: [[1]], full: [1, 2], target: ALL },
  ],
])('a move waits if %s', async (_, situation) => {
  expect((await moved(situation)).state().isMoving).toBe(true);
});

test('a waiting move completes when the disk of its lagging replica turns out to be full', async () => {
  const { state, fill } = await moved({ isrs: [[1, 2]], full: [], target: [4, 2, 3] });
  expect(state().isMoving).toBe(true);
  await fill([3]);
  expect(state()).toEqual({ isr: [2, 4], elr: [], isMoving: false });
});
