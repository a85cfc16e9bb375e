import { expect, test } from 'vitest';
import { SimCluster } from '../../../chaos/cluster/sim-cluster.ts';
import { SimWorld } from '../../../chaos/sim/world.ts';
import { ERROR_CODE } from '../../../src/core/protocol/errors/errors.ts';

test('a deposed coordinator that is unaware of its successor rejects its members', async () => {
  const world = new SimWorld({ seed: 1 });
  const cluster = new SimCluster(world, 3);
  cluster.startAll();
  await world.runUntil(() => cluster.isReady, 10_000);
  const leading = () => cluster.nodes.filter(({ node }) => node?.controller.active);
  const [first] = leading();
  const others = cluster.nodes.filter((member) => member !== first);
  if (!first?.node) throw new Error('nobody leads');
  const { coordinator } = first.node;
  const beat = (memberEpoch: number) =>
    world.settle(
      coordinator.heartbeat(
        {
          groupId: 'g',
          memberId: 'm',
          memberEpoch,
          instanceId: null,
          rackId: null,

          rebalanceTimeoutMs: -1,
          subscribedTopicNames: ['t'],
          serverAssignor: null,
          topicPartitions: [],
        },
        { clientId: 'c', clientHost: 'h', connectionId: 1, usesServerTimeouts: true },
      ),
      5_000,
    );
  const { memberEpoch } = await beat(0);
  expect(await beat(memberEpoch)).toMatchObject({ errorCode: ERROR_CODE.NONE, memberEpoch });

  const names = others.map(({ machine }) => machine.name);
  world.network.cut(first.machine.name, names);
  for (const { node } of others) node?.raft.peerUnreachable(first.id);
  await world.runUntil(() => leading().length === 2, 900);
  expect(leading()).toContain(first);
  expect((await beat(memberEpoch)).errorCode).toBe(ERROR_CODE.NOT_COORDINATOR);
});
