import { expect, test, vi } from 'vitest';
import { Membership } from '../../../src/queues/client/share/membership.ts';
import type { SessionHost } from '../../../src/queues/client/share/session.ts';
import { simulated } from '../../core/client/support/simulated.ts';

test('a member asks for its assignment when it returns to a cluster that still knows its epoch', async () => {
  const { program, run, wait } = await simulated(1);
  const { client } = program('app');
  await run(client.admin().createTopic({ name: 't', partitions: 1, replicationFactor: 1 }));
  const cluster = client.internalCluster();
  const host: Partial<SessionHost> = { cluster, groupId: 'g', memberId: 'm', hasLeases: false };
  const onAssignment = vi.fn();
  const membership = new Membership(host as SessionHost, ['t'], onAssignment);
  membership.heartbeat();
  await wait(20_000);
  const { assignment } = membership;
  expect(assignment).toHaveLength(1);

  // The state after a planned switch to a standby and back, during which no heartbeat has failed.
  membership.assignment = [{ topicId: 'of the standby', partitions: [0] }];
  const { history } = cluster.metadata;
  vi.spyOn(cluster.metadata, 'history', 'get').mockReturnValue({ ...history, resets: 2 });
  await wait(20_000);
  expect(membership.assignment).toEqual(assignment);
  expect(onAssignment).toHaveBeenCalledTimes(2);
});
