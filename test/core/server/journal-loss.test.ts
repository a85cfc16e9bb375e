import { expect, test } from 'vitest';
import { SimCluster } from '../../../chaos/cluster/sim-cluster.ts';
import { SimWorld } from '../../../chaos/sim/world.ts';
import { ClientMachine } from '../../../chaos/workloads/client-machine.ts';

test.each([1, 2, 3].flatMap((id) => ['corrupt', 'halved', 'zero-length'].map((how) => [id, how] as const)))(
  'node %i does not lead with a %s journal after all nodes were killed',
  async (id, how) => {
    const world = new SimWorld({ seed: id });
    const cluster = new SimCluster(world, 3);
    cluster.startAll();
    await world.runUntil(() => cluster.isReady, 10_000);
    const client = new ClientMachine(world, 'client', cluster.bootstrap).client();
    await world.settle(client.admin().createTopic({ name: 't', partitions: 1 }));
    const producer = client.producer();
    for (let i = 0; i < 5; i++) await world.settle(producer.send({ topic: 't', value: `${i}` }));
    await world.run(world.nowMs + 150);

    const victim = cluster.member(id);
    const { disk } = victim.machine;
    const [path, size] =
      [...disk.files()].find(([path]) => path.endsWith('.journal')) ?? expect.fail('no journal');
    if (how === 'corrupt') for (let at = 0; at < size; at++) disk.rot(path, at, 0x55);
    else {
      const file = await world.settle(victim.machine.platform.disk.open(path));
      await world.settle(file.truncate(how === 'halved' ? size >> 1 : 0));
    }
    for (const member of cluster.nodes) cluster.kill(member, 'process');
    // The node deletes the journal before it can report the loss, and must remember it.
    cluster.start(victim);
    await world.run(world.nowMs + 6000);
    cluster.kill(victim, 'process');
    // Slow disks let the victim register first.
    for (const member of cluster.nodes) if (member !== victim) member.machine.disk.disturb({ syncMs: 20 });
    cluster.startAll();
    await world.run(world.nowMs + 15_000);
    const ends = cluster.nodes.map(({ node }) =>
      Math.max(...Array.from(node?.logs.all() ?? [], (log) => log.logEndOffset)),
    );
    expect(ends).toEqual([5, 5, 5]);
  },
);
