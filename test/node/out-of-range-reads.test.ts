import { expect, test } from 'vitest';
import { errorDefinition } from '../../src/core/protocol/errors/errors.ts';
import { FROM } from '../../src/core/protocol/messages/subscribe.ts';
import type { OdradekNode } from '../../src/node/odradek-node.ts';
import { fetchRequest } from '../core/storage/replication/support/sim-cluster.ts';
import { simulated, TOPIC } from '../live/subscriptions/support.ts';

const PARTITIONS = 12;

test.for([1, 3])('readers beyond the end write nothing to the metadata log of %i nodes', (nodes) =>
  simulated(
    async ({ cluster, subscribe, sleep }) => {
      await sleep(1000);
      const before = cluster.controller?.node?.store.image.index;
      const beyond = (offset: number) =>
        Array.from({ length: PARTITIONS }, (_, partition) => ({ partition, offset, leaderEpoch: -1 }));
      const readers = await Promise.all(
        [5, 6, 7].map((offset) => subscribe({ from: FROM.listedOnly, partitions: beyond(offset) })),
      );
      await sleep(1000);
      expect(readers.flatMap(({ errors }) => errors)).toEqual(
        Array(3 * PARTITIONS).fill('OFFSET_OUT_OF_RANGE'),
      );
      expect(cluster.controller?.node?.store.image.index).toBe(before);
    },
    { nodes, partitions: PARTITIONS },
  )(),
);

async function errorAt({ store, replicas }: OdradekNode, offset: number) {
  const request = fetchRequest({ offset });
  const topicId = store.image.topicByName(TOPIC)?.id ?? '';
  const topics = request.topics.map((topic) => ({ ...topic, topicId }));
  const { responses } = await replicas.fetch({ ...request, topics });
  return errorDefinition(responses[0]?.partitions[0]?.errorCode ?? 0).name;
}

test.for(['stays cut off', 'learns of its successor'])(
  'a deposed leader that %s does not call a position out of range',
  (fate) =>
    simulated(
      async ({ world, cluster, leaderId, send, sleep }) => {
        await send('k', 'old');
        const deposed = leaderId();
        const { machine, node } = cluster.member(deposed);
        expect(await errorAt(node as OdradekNode, 2)).toBe('OFFSET_OUT_OF_RANGE');
        const names = cluster.nodes.map((member) => member.machine.name);
        world.network.cut(
          [machine.name],
          names.filter((name) => name !== machine.name),
        );
        while ([deposed, -1].includes(leaderId())) await sleep(10);
        expect(node?.replicas.isFenced).toBe(false);
        const error = errorAt(node as OdradekNode, 2);
        if (fate === 'learns of its successor') world.network.heal();
        expect(await error).toBe('NOT_LEADER_OR_FOLLOWER');
      },
      { nodes: 3, config: { limits: { electionTimeoutMs: 3000 } } },
    )(),
);

test(
  'a leader does not trust the read index of a controller that cannot confirm it',
  simulated(
    async ({ world, cluster, admin, leaderId, send, sleep }) => {
      const controller = cluster.controller?.node as OdradekNode;
      // Node 5 is no voter, so it and the controller are no majority.
      await admin.alterPartitionReassignments([{ topic: TOPIC, partition: 0, replicas: [5, 4, 3, 2, 1] }]);
      await admin.electLeaders();
      await send('k');
      const { machine } = cluster.member(controller.config.nodeId);
      const { machine: leader, node } = cluster.member(leaderId());
      expect(leader).not.toBe(machine);
      expect(await errorAt(node as OdradekNode, 2)).toBe('OFFSET_OUT_OF_RANGE');
      const minority = [machine.name, leader.name];
      const names = cluster.nodes.map((member) => member.machine.name);
      world.network.cut(
        minority,
        names.filter((name) => !minority.includes(name)),
      );
      await sleep(10);
      expect(await errorAt(node as OdradekNode, 2)).toBe('NOT_LEADER_OR_FOLLOWER');
    },
    { nodes: 5, config: { catalogueVersion: 13 } },
  ),
);
