import { beforeEach, expect, test, vi } from 'vitest';
import { ConsumerGroupHeartbeat } from '../../../../src/core/protocol/messages/consumer-group-heartbeat.ts';
import { ask, CLIENT, resetWorld, world } from './support/fake-broker.ts';

beforeEach(resetWorld);

test('a connection retains no state for members that have left', async () => {
  const disconnected = vi.spyOn(world.context.coordinator, 'memberDisconnected');
  const listeners: (() => void)[] = [];
  const caller = { ...CLIENT.caller, onClose: (fn: () => void) => void listeners.push(fn) };
  const beat = (memberId: string, memberEpoch: number) => {
    const member = { groupId: 'g', memberId, memberEpoch, instanceId: null, rackId: null };
    const wishes = { subscribedTopicNames: ['t'], serverAssignor: null, topicPartitions: [] };
    return ask(
      ConsumerGroupHeartbeat,
      { ...member, rebalanceTimeoutMs: -1, ...wishes },
      { ...CLIENT, caller },
    );
  };
  for (const memberId of ['a', 'b', 'c']) {
    await beat(memberId, 0);
    await beat(memberId, -1);
  }
  await beat('d', 0);
  expect(listeners).toHaveLength(1);
  for (const end of listeners) end();
  expect(disconnected.mock.calls).toEqual([['g', 'd', CLIENT.caller.connectionId]]);
});
