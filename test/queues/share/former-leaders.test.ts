import { expect, test } from 'vitest';
import { ClientMachine } from '../../../chaos/workloads/client-machine.ts';
import { simulatedQueue } from '../client/simulated-queue.ts';

/** Sets up a waiting job, and a paused worker that knows only the current leader. */
async function beforeHandover({ isController = false } = {}) {
  const sim = await simulatedQueue(3);
  const controller = sim.cluster.controller?.id ?? -1;
  const former = isController ? controller : (controller % 3) + 1;
  const others = [1, 2, 3].filter((id) => id !== former);
  const bootstrap = sim.cluster.bootstrap.filter((_, index) => index + 1 !== former);
  const connect = () => new ClientMachine(sim.world, 'informed', bootstrap).client();
  const moveTo = (replicas: number[]) =>
    sim.run(
      connect()
        .admin()
        .alterPartitionReassignments([{ topic: 'jobs', partition: 0, replicas }]),
    );
  await sim.run(sim.queue.configure());
  for (const replicas of [[former], [former, ...others]]) {
    await moveTo(replicas);
    await sim.wait(1_000);
  }
  const stale = sim.work();
  await sim.add('first');
  await sim.until(() => stale.completed.length === 1);
  stale.worker.pause();
  await sim.wait(1_000);
  await sim.add('second');
  await sim.wait(600);
  expect((await sim.leader()).id).toBe(former);
  const hasNewLeader = (id: number) =>
    sim.cluster.member(id).node?.store.image.topicByName('jobs')?.partitions[0]?.leader !== former;
  return {
    sim,
    stale,
    reassign: () => moveTo(others),
    isolate: () => {
      for (const name of [`n${former}`, stale.machine.name])
        sim.world.network.cut(
          name,
          others.map((id) => `n${id}`),
        );
    },
    acceptOnNewLeader: async () => {
      await sim.until(() => others.every(hasNewLeader));
      const consumer = connect().shareConsumer({ group: 'jobs', topics: ['jobs'] });
      const records = await sim.run(consumer.poll(5_000));
      expect(records).toHaveLength(1);
      await sim.run(Promise.all(records.map((record) => consumer.accept(record))));
    },
  };
}

test.each([
  ['a leader that a reassignment has replaced', false],
  ['a deposed controller that accepts its own heartbeats', true],
])('%s does not deliver a completed job', async (_, isController) => {
  const { sim, stale, reassign, isolate, acceptOnNewLeader } = await beforeHandover({ isController });
  isolate();
  if (!isController) await reassign();
  await acceptOnNewLeader();
  stale.worker.resume();
  await sim.wait(1_000);
  expect(stale.started).toEqual(['first#1']);
});

test('a handover between connected nodes does not wait for the lease', async () => {
  const { sim, stale, reassign, acceptOnNewLeader } = await beforeHandover();
  await sim.run(stale.worker.close());
  const startMs = sim.world.nowMs;
  await reassign();
  await acceptOnNewLeader();
  expect(sim.world.nowMs - startMs).toBeLessThan(400);
});

test('a paused worker reports to the new leader before the grace period is over', async () => {
  const { sim, reassign, acceptOnNewLeader } = await beforeHandover();
  const startMs = sim.world.nowMs;
  await reassign();
  await acceptOnNewLeader();
  expect(sim.world.nowMs - startMs).toBeLessThan(1_500);
});
