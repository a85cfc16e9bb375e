/** The timers that a steady stream of requests sets on three nodes and in their clients. */

import { expect, test, vi } from 'vitest';
import { range, simulatedQueue } from '../queues/client/simulated-queue.ts';

const REQUESTS = 100;

type Scene = Awaited<ReturnType<typeof simulatedQueue>>;

const producing = async ({ client, run }: Scene) => {
  await run(client.admin().createTopic({ name: 't', partitions: 1 }));
  const producer = client.producer();
  return () => producer.send({ topic: 't', value: 'a' });
};

const LOADS: Record<string, (scene: Scene) => Promise<() => Promise<unknown>>> = {
  'a send with acks=all': producing,
  async 'a send to a consumer'(scene) {
    const send = await producing(scene);
    const consumer = scene.program('worker-1').client.consumer({ group: 'g', autoOffsetReset: 'earliest' });
    consumer.subscribe('t');
    scene.follow(consumer);
    return send;
  },
  async 'a job'({ queue, run, work }) {
    await run(work().worker.ready());
    return () => queue.add('a');
  },
};

test.each(Object.entries(LOADS))('%s sets few timers', async (name, start) => {
  const scene = await simulatedQueue(3);
  const request = await start(scene);
  await scene.run(request());
  await scene.wait(5_000);
  const watch = (...machines: string[]) =>
    machines.map((machine) => vi.spyOn(scene.world.node(machine).platform.timers, 'set'));
  const spies = [watch('n1', 'n2', 'n3'), watch('app', 'worker-1')];
  for (const _ of range(REQUESTS)) await scene.run(request());
  const [nodes, clients] = spies.map(
    (each) => each.reduce((sum, { mock }) => sum + mock.calls.length, 0) / REQUESTS,
  );
  console.info(`${name}: ${nodes?.toFixed(2)} timers on the nodes, ${clients?.toFixed(2)} in the clients`);
  // Periodic timers, such as ticks, add about 0.5 per request at this rate. The write of a job's
  // acknowledgement also lingers, with a timer that fires.
  expect(nodes).toBeLessThan(name === 'a job' ? 2 : 1);
  expect(clients).toBeLessThan(0.5);
});
