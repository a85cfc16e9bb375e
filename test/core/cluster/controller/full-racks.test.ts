/** A replica does not leave its rack to relieve a disk, so new nodes rescue a full cluster only in the right racks. */

import { expect, test } from 'vitest';
import { AlterPartitionReassignments } from '../../../../src/core/protocol/messages/alter-partition-reassignments.ts';
import { MIB, OperatedCluster } from './support/operated-cluster.ts';

async function fullCluster() {
  const c = await new OperatedCluster().add('abc');
  const configs = [{ name: 'min.insync.replicas', value: '2' }];
  await c.h.createTopic('t', { numPartitions: 8, configs });
  for (const id of [1, 2, 3]) c.capacities.set(id, 80 * MIB);
  await c.pass(5);
  return c;
}

const fullNodes = ({ h }: OperatedCluster) => [1, 2, 3].filter((id) => h.image.isDegraded(id));

/** Leaves a move whose new replica is needed for writes, and whose other replicas cannot catch up. */
async function withWaitingMove() {
  const c = await fullCluster();
  await c.add('a');
  c.capacities.set(1, 1000 * MIB);
  await c.pass(70);
  const partitions = c.partitions.map(({ partition }) => ({
    partitionIndex: partition,
    replicas: [4, 2, 3],
  }));
  await c.h.call(AlterPartitionReassignments, {
    timeoutMs: 1_000,
    allowReplicationFactorChange: true,
    topics: [{ name: 't', partitions }],
  });
  await c.start({ kind: 'scale' });
  await c.pass(10);
  expect(c.partitions.filter(({ reassignment }) => reassignment)).toHaveLength(8);
  return c;
}

test('scale starts no move that would wait for full disks, names their racks, and continues with nodes there', async () => {
  const c = await fullCluster();
  await c.add('aa');
  await c.start({ kind: 'scale' });
  await c.pass(10);
  expect(c.loads()).toEqual([8, 8, 8, 0, 0]);
  expect((await c.status())?.obstacle).toEqual({
    code: 'no-room',
    message: expect.stringContaining('add a node to each of the racks b, c'),
    nodes: [2, 3],
  });
  await c.add('bc');
  await c.pass(90);
  expect([(await c.status())?.state, fullNodes(c)]).toEqual(['done', []]);
});

test('scale is not done while one disk stays full', async () => {
  const c = await fullCluster();
  await c.add('ab');
  await c.start({ kind: 'scale' });
  await c.pass(90);
  expect(fullNodes(c)).toEqual([3]);
  expect((await c.status())?.obstacle?.message).toContain('add a node to rack c');
});

test('moves that wait for full disks are an obstacle at once, and do not keep new nodes from helping', async () => {
  const c = await withWaitingMove();
  expect((await c.status())?.obstacle).toMatchObject({ code: 'no-room', nodes: [2, 3] });
  await c.add('bc');
  await c.pass(90);
  expect([(await c.status())?.state, fullNodes(c)]).toEqual(['done', []]);
  expect(c.partitions.filter(({ reassignment }) => reassignment)).toEqual([]);
});

test('a cancellation ends although some moves cannot be withdrawn, and does not count them as moved', async () => {
  const c = await withWaitingMove();
  await c.cancel();
  await c.pass(5);
  expect(await c.status()).toMatchObject({
    state: 'cancelled',
    movedPartitions: 0,
    totalPartitions: 8,
    warnings: expect.arrayContaining([expect.stringContaining('the moves of t continue')]),
  });
});

test('a plan says when the room that it lacks is about to be freed', async () => {
  const c = await new OperatedCluster().add('----');
  await c.h.createTopic('t', { numPartitions: 4 });
  for (const id of [1, 2, 3]) {
    c.capacities.set(id, 100 * MIB);
    c.trash.set(id, 55 * MIB);
  }
  await c.start({ kind: 'drain', nodes: [4] });
  await c.pass(5);
  expect((await c.status())?.obstacle?.message).toContain('limits.trashDelayMs');
});

test('a removal names the rack that lacks room, and the command that restores writes meanwhile', async () => {
  const c = await fullCluster();
  c.down.add(3);
  await c.add('abc');
  c.capacities.set(6, 75 * MIB);
  await c.pass(15);
  await c.start({ kind: 'remove', nodes: [3] });
  await c.pass(20);
  expect((await c.status())?.obstacle?.message).toMatch(
    /add a node to rack c, .*"odradek cluster rebalance" .* node 1, 2/,
  );
  await c.start({ kind: 'rebalance' });
  await c.pass(90);
  expect(fullNodes(c)).not.toContain(1);
});

test('scale says when a rack has no room for its share', async () => {
  const c = await new OperatedCluster().add('aba');
  await c.h.createTopic('t', { numPartitions: 4 });
  await c.add('c');
  c.capacities.set(4, 30 * MIB);
  await c.start({ kind: 'scale' });
  await c.pass(20);
  expect(await c.status()).toMatchObject({
    state: 'done',
    warnings: [
      expect.stringMatching(/t still share a rack or machine, because node 4 .* add a node to rack c/),
    ],
  });
});

test('a limit that lets copies fill a disk gets a warning', async () => {
  const c = await new OperatedCluster().add('----');
  await c.h.createTopic('t', { numPartitions: 4 });
  await c.start({ kind: 'drain', nodes: [4], diskPercentMax: 100 });
  await c.pass(5);
  expect((await c.status())?.warnings).toEqual([expect.stringContaining('can fill a disk')]);
});
