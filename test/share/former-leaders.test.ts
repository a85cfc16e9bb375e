import { expect, test } from 'vitest';
import { ClientMachine } from '../../chaos/workloads/client-machine.ts';
import { simulatedQueue } from '../client/queue/simulated-queue.ts';

/** Sets up a waiting job and a paused worker on a leader that is not the controller. */
async function beforeHandover() {
  const sim = await simulatedQueue(3);
  const controller = sim.cluster.controller?.id ?? -1;
  const [former = -1, third = -1] = [1, 2, 3].filter((id) => id !== controller);
  const bootstrap = sim.cluster.bootstrap.slice(controller - 1, controller);
  const connect = () => new ClientMachine(sim.world, 'informed', bootstrap).client();
  const moveTo = async (replicas: number[]) => {
    await sim.run(
      connect()
        .admin()
        .alterPartitionReassignments([{ topic: 'jobs', partition: 0, replicas }]),
    );
  };
  await sim.run(sim.queue.configure());
  for (const replicas of [[former], [former, controller, third]]) {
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
  /** Replaces the leader, and returns the time until a consumer of the new leader has accepted the job. */
  const handOver = async () => {
    const startMs = sim.world.nowMs;
    await moveTo([controller, third]);
    await sim.wait(50);
    const consumer = connect().shareConsumer({ group: 'jobs', topics: ['jobs'] });
    const records = await sim.run(consumer.poll(5_000));
    expect(records).toHaveLength(1);
    await sim.run(Promise.all(records.map((record) => consumer.accept(record))));
    return sim.world.nowMs - startMs;
  };
  const isolate = () => sim.world.network.cutOneWay([`n${controller}`, `n${third}`], `n${former}`);
  return { sim, stale, handOver, isolate };
}

test('a leader that has not learned of its replacement does not deliver a completed job', async () => {
  const { sim, stale, handOver, isolate } = await beforeHandover();
  isolate();
  await handOver();
  stale.worker.resume();
  await sim.wait(1_000);
  expect(stale.started).toEqual(['first#1']);
});

test('a handover between connected nodes does not wait for the lease', async () => {
  const { handOver } = await beforeHandover();
  expect(await handOver()).toBeLessThan(400);
});
