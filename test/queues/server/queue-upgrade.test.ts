import { expect, test } from 'vitest';
import { SimCluster } from '../../../chaos/cluster/sim-cluster.ts';
import { SimWorld } from '../../../chaos/sim/world.ts';
import { ClientMachine } from '../../../chaos/workloads/client-machine.ts';
// Modules load in real time, which a simulated world does not wait for.
import '../../../src/queues/client/engine.ts';
import { ERROR_CODE } from '../../../src/core/protocol/errors/errors.ts';
import { FEATURE_LEVEL } from '../../../src/core/protocol/feature-levels.ts';
import { PROTOCOL_VERSION } from '../../../src/core/protocol/protocol-version.ts';
import { RpcClient } from '../../../src/core/transport/rpc/rpc-client.ts';
import { AlterShareGroupOffsets } from '../../../src/queues/protocol/messages/alter-share-group-offsets.ts';
import { ShareGroupHeartbeat } from '../../../src/queues/protocol/messages/share-group-heartbeat.ts';

test('share groups and queues are rejected until the last node is upgraded, and then work', async () => {
  const world = new SimWorld({ seed: 1 });
  const cluster = new SimCluster(world, 3, { limits: { raftSnapshotEntries: 20 } });
  const until = async (isDone: () => boolean) => expect(await world.runUntil(isDone, 30_000)).toBe(true);
  const old = cluster.member(3);
  const restartOld = async (catalogueVersion: number) => {
    cluster.stop(old);
    await until(() => !old.machine.running);
    old.config = { catalogueVersion };
    cluster.start(old);
    await until(
      () =>
        cluster.isReady &&
        cluster.nodes.every(({ node }) => node?.store.image.featureLevel === catalogueVersion),
    );
  };
  old.config = { catalogueVersion: FEATURE_LEVEL.shareGroups - 1 };
  cluster.startAll();
  await until(() => cluster.isReady);
  // The restart ensures that the controller is an upgraded node, which knows the new APIs.
  await restartOld(FEATURE_LEVEL.shareGroups - 1);

  const machine = new ClientMachine(world, 'client', cluster.bootstrap);
  const client = machine.client();
  const admin = client.admin();
  await world.settle(admin.createTopic({ name: 't' }));
  const { network: dialer, clock, timers } = machine.machine.platform;
  const rpc = new RpcClient({
    dialer,
    clock,
    timers,
    url: `ws://n${cluster.controller?.id}:7001`,
    clientId: 'c',
  });
  const join = { groupId: 'g', memberId: 'm', memberEpoch: 0, rackId: null, subscribedTopicNames: ['t'] };
  const reset = {
    groupId: 'g',
    topics: [{ topicName: 't', partitions: [{ partitionIndex: 0, startOffset: 0 }] }],
  };
  const retriable = { errorCode: ERROR_CODE.COORDINATOR_NOT_AVAILABLE };
  expect(await world.settle(rpc.call(ShareGroupHeartbeat, join))).toMatchObject(retriable);
  expect(await world.settle(rpc.call(AlterShareGroupOffsets, reset))).toMatchObject(retriable);
  const queue = client.queue<string>('jobs', { partitions: 3 });
  const attempts: (() => Promise<unknown>)[] = [
    () => admin.alterConfigs({ group: 'g' }, { 'share.order.by': 'key' }),
    () => queue.add('too early'),
    () => queue.add('too early', { delayMs: 1 }),
  ];
  for (const attempt of attempts) await expect(world.settle(attempt())).rejects.toThrow('feature level 12');

  await restartOld(PROTOCOL_VERSION);
  await world.settle(queue.add('now'));
  await world.settle(queue.add('later', { delayMs: 1000 }));
  const handled: string[] = [];
  const worker = queue.work(({ value }) => void handled.push(value));
  await until(() => handled.includes('later'));
  await world.settle(worker.close());
  expect(handled).toEqual(['now', 'later']);
});
