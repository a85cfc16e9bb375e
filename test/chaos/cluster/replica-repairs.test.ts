/** The invariants accept the two repairs of a replica only where they are safe. */

import { expect, test, vi } from 'vitest';
import { ClusterWatch } from '../../../chaos/invariants/index.ts';
import { LogEnds } from '../../../src/core/cluster/controller/partitions/log-ends.ts';
import { PartitionFollowerCore } from '../../../src/core/storage/replication/partition-follower-core.ts';
import { startScene } from '../../core/server/wrong-node/scene.ts';

/** A compacted partition, whose batches the invariants cannot compare, on two nodes that are not voters. */
async function watchedScene(minIsr: number) {
  const scene = await startScene({
    nodes: 5,
    replicas: [4, 5],
    configs: {
      'cleanup.policy': 'compact',
      'delete.retention.ms': '500',
      'segment.ms': '500',
      'min.cleanable.dirty.ratio': '0',
      'min.insync.replicas': `${minIsr}`,
    },
    config: { limits: { compactionCheckMs: 500 } },
    beforeStart: (cluster) => new ClusterWatch(cluster),
  });
  const producer = scene.client.producer();
  const send = (key: string, value: string | null) =>
    scene.world.settle(producer.send({ topic: 't', key, value }));
  return { ...scene, send };
}

/** Both replicas are down. Only node 5 is eligible, and node 4 has a longer log, whose end was never committed. */
async function withLongerOutsider(isForked: boolean) {
  const scene = await watchedScene(1);
  const { cluster, client, world } = scene;
  await scene.send('committed', 'a');
  const weak = client.producer({ acks: 1, idempotent: false });
  await world.settle(weak.send({ topic: 't', key: 'committed', value: 'b' }));
  await scene.run(500);
  {
    using _deaf = vi
      .spyOn(PartitionFollowerCore.prototype, 'onResponse')
      .mockReturnValue({ kind: 'backOff', errorCode: -1 });
    for (const value of 'abc') await world.settle(weak.send({ topic: 't', key: 'uncommitted', value }));
    await scene.run(100);
    cluster.kill(cluster.member(4), 'process');
    await scene.run(10_000);
  }
  if (isForked) await scene.send('committed', 'c');
  await scene.stop(5);
  await scene.run(10_000);
  expect(scene.partition()).toMatchObject({ leader: -1, isr: [5], elr: [] });
  return scene;
}

test('a replica outside the ISR may lead if its log continues the committed one', async () => {
  const scene = await withLongerOutsider(false);
  await scene.start(4, 5);
  expect(scene.partition().leader).toBe(4);
});

test('a replica outside the ISR must not lead with a longer log that has other records', async () => {
  const scene = await withLongerOutsider(true);
  const { onReport } = LogEnds.prototype;
  using _bug = vi.spyOn(LogEnds.prototype, 'onReport').mockImplementation(function (this: LogEnds, id, ends) {
    onReport.call(
      this,
      id,
      ends?.map((end) => ({ ...end, lastEpoch: 0 })),
    );
  });
  await expect(scene.start(4, 5)).rejects.toThrow('node 4 has another record at offset 2');
});

/** Node 5 is in the ELR, and down. Its disk is from before a tombstone that node 4 has removed. */
async function withMissedTombstone() {
  const scene = await watchedScene(2);
  const member = scene.cluster.member(5);
  await scene.send('deleted', 'secret');
  await scene.run(6_000);
  const isLog = ([path]: [string, unknown]) => path.startsWith('/data/log/');
  const logs = [...member.machine.disk.snapshot()].filter(isLog);
  await scene.send('deleted', null);
  for (let i = 0; i < 8; i++) {
    await scene.send('other', `${i}`);
    await scene.run(1_000);
  }
  await scene.stop(5);
  const rest = [...member.machine.disk.snapshot()].filter((file) => !isLog(file));
  scene.cluster.replaceDisk(member, new Map([...rest, ...logs]));
  return scene;
}

test('a replica that has missed a removed tombstone may start over', async () => {
  const scene = await withMissedTombstone();
  await scene.start(5);
  expect(scene.partition().isr).toHaveLength(2);
});

test('a replica must not start over while it is in the ELR', async () => {
  const scene = await withMissedTombstone();
  const { onResponse } = PartitionFollowerCore.prototype;
  using _bug = vi.spyOn(PartitionFollowerCore.prototype, 'onResponse').mockImplementation(function (
    this: PartitionFollowerCore,
    position,
    response,
    uncleanEpoch,
  ) {
    return onResponse.call(this, position, response, uncleanEpoch, false);
  });
  await expect(scene.start(5)).rejects.toThrow('high watermark goes back');
});
