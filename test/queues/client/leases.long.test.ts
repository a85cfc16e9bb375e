import { describe, expect, test } from 'vitest';
import type { ClusterNode } from '../../../chaos/cluster/sim-cluster.ts';
import { never, range, simulatedQueue } from './simulated-queue.ts';

type Sim = Awaited<ReturnType<typeof simulatedQueue>>;

const FAULTS = {
  stopped: ({ cluster }: Sim, node: ClusterNode) => cluster.stop(node),
  killed: ({ cluster }: Sim, node: ClusterNode) => cluster.kill(node, 'process'),
  'powered off': ({ cluster }: Sim, node: ClusterNode) => cluster.kill(node, 'power'),
  paused: (_: Sim, node: ClusterNode) => node.machine.pause(),
};

async function disturbLeader(sim: Sim, fault: keyof typeof FAULTS, node: ClusterNode): Promise<void> {
  FAULTS[fault](sim, node);
  await sim.wait(7_000);
  if (fault === 'paused') node.machine.resume();
  else sim.cluster.start(node);
  await sim.wait(3_000);
}

describe('a running job keeps its lock', () => {
  test.each(Object.keys(FAULTS) as (keyof typeof FAULTS)[])(
    'when one leader after another is %s',
    async (fault) => {
      const sim = await simulatedQueue(3);
      await sim.run(sim.queue.addMany(range(11).map((value) => ({ value, key: `${value % 10}` }))));
      const options = { concurrency: 6, attempts: 1, orderBy: 'key' } as const;
      const workers = range(2).map(() =>
        sim.work(({ value }) => sim.sleep(value === 10 ? 0 : 35_000), options),
      );
      const all = (list: 'started' | 'completed' | 'lost') => workers.flatMap((worker) => worker[list]);
      await sim.until(() => all('started').length === 10);
      for (const _ of range(3)) await disturbLeader(sim, fault, await sim.leader());
      expect(all('started')).toHaveLength(10);
      await sim.until(() => all('completed').length === 11);
      expect([all('started').length, all('lost')]).toEqual([11, []]);
    },
  );

  test('if its leader dies before the lease is stored', async () => {
    const sim = await simulatedQueue(3);
    await sim.run(sim.queue.configure());
    await sim.add('warm-up');
    const leader = await sim.leader();
    const handler = ({ value }: { value: unknown }) => {
      if (value === 'warm-up') return undefined;
      if (leader.machine.running) sim.cluster.kill(leader, 'process');
      return sim.sleep(10_000);
    };
    const workers = range(3).map(() => sim.work(handler));
    await sim.wait(2_000);
    void sim.queue.add('a');
    await sim.until(() => workers.some(({ completed }) => completed.includes('a#1')));
    expect(workers.flatMap(({ started }) => started).sort()).toEqual(['a#1', 'warm-up#1']);
  });

  test('that another worker has returned to a leader that cannot store that', async () => {
    const sim = await simulatedQueue(3);
    await sim.add('a');
    const first = sim.work(never);
    await sim.until(() => first.started.length === 1);
    const others = range(2).map(() => sim.work(() => sim.sleep(20_000)));
    await sim.wait(2_000);
    const leader = await sim.leader();
    for (const { machine } of sim.cluster.nodes)
      if (machine !== leader.machine) sim.world.network.cut(leader.machine.name, machine.name);
    void first.worker.close({ timeoutMs: 0 }).catch(() => {});
    await sim.wait(300);
    first.machine.processCrash();
    sim.cluster.kill(leader, 'process');
    await sim.until(() => others.some(({ completed }) => completed.length > 0), 60_000);
    expect(others.flatMap(({ started }) => started)).toHaveLength(1);
    expect(others.flatMap(({ lost }) => lost)).toEqual([]);
  });

  test('and a blocked worker does not start a job that has moved before its lease was stored', async () => {
    const sim = await simulatedQueue(3);
    await sim.add('warm-up');
    const w = sim.work(undefined, { concurrency: 5 });
    await sim.until(() => w.completed.length === 1);
    await sim.wait(1_000);
    const leader = await sim.leader();
    void w.block(12_000);
    await sim.add('a');
    await sim.wait(50);
    FAULTS.killed(sim, leader);
    const other = sim.work();
    await sim.until(() => other.completed.length === 1, 10_000);
    await sim.wait(15_000);
    expect([w.started, other.started]).toEqual([['warm-up#1'], ['a#1']]);
  });

  test('through restarts of a single node, even if it finishes meanwhile', async () => {
    const sim = await simulatedQueue();
    await sim.add(5_000, 25_000);
    const w = sim.work(({ value }) => sim.sleep(value as number), { concurrency: 4, attempts: 1 });
    await sim.until(() => w.started.length === 2);
    for (const fault of ['killed', 'stopped'] as const)
      await disturbLeader(sim, fault, sim.cluster.member(1));
    await sim.until(() => w.completed.length === 2);
    expect([w.started.length, w.lost]).toEqual([2, []]);
  });

  test.each([1, 3] as const)('while its handler blocks the event loop, on %i nodes', async (nodes) => {
    const sim = await simulatedQueue(nodes);
    await sim.add('a');
    const w = sim.work(() => w.block(66_000), { lockDurationMs: 600_000 });
    await sim.until(() => w.started.length === 1);
    const idle = sim.work();
    await sim.wait(1_000);
    if (nodes === 3) await disturbLeader(sim, 'stopped', await sim.leader());
    await sim.until(() => w.completed.length === 1, 70_000);
    expect([w.started, w.lost, idle.started]).toEqual([['a#1'], [], []]);
  });

  test.each(['stopped', 'killed'] as const)(
    'while its handler blocks, and every node is %s',
    async (fault) => {
      const sim = await simulatedQueue(3);
      await sim.add('a');
      const w = sim.work(() => w.block(120_000), { lockDurationMs: 600_000 });
      await sim.until(() => w.started.length === 1);
      const idle = sim.work();
      // By now, the nodes have closed the silent worker's connections.
      await sim.wait(70_000);
      for (const node of sim.cluster.nodes) await disturbLeader(sim, fault, node);
      await sim.until(() => w.completed.length === 1, 30_000);
      expect([w.started, w.lost, idle.started]).toEqual([['a#1'], [], []]);
    },
  );

  test('when its connections are reset, and spends no attempt', async () => {
    const sim = await simulatedQueue();
    await sim.add('a');
    const w = sim.work(() => sim.sleep(6_000), { attempts: 1 });
    await sim.until(() => w.started.length === 1);
    const idle = sim.work();
    for (const _ of range(5)) {
      await sim.wait(1_000);
      sim.world.network.resetConnections(w.machine.name, 'n1');
    }
    await sim.until(() => w.completed.length === 1);
    expect([w.started, w.lost, idle.started]).toEqual([['a#1'], [], []]);
  });
});

test('the grace period does not run while the leader is stalled', async () => {
  const sim = await simulatedQueue();
  await sim.add('a');
  const w = sim.work(() => sim.sleep(12_000));
  await sim.until(() => w.started.length === 1);
  const idle = sim.work();
  await sim.wait(1_000);
  const { machine } = sim.cluster.member(1);
  sim.world.network.resetConnections(w.machine.name, machine.name);
  void w.block(5_500);
  await sim.wait(100);
  machine.pause();
  await sim.wait(5_000);
  machine.resume();
  await sim.until(() => w.completed.length === 1);
  expect(idle.started).toEqual([]);
});

test('short jobs run and complete once while their connection is reset all the time', async () => {
  const sim = await simulatedQueue();
  await sim.add(...range(300));
  const w = sim.work(({ value }) => sim.sleep((value as number) % 40), { concurrency: 10 });
  for (let i = 0; w.completed.length + w.lost.length < 300 && i < 200; i++) {
    await sim.wait(131);
    sim.world.network.resetConnections(w.machine.name, 'n1');
  }
  const once = range(300).map((value) => `${value}#1`);
  expect([w.started.toSorted(), w.completed.toSorted()]).toEqual([once.toSorted(), once.toSorted()]);
});

describe('a killed worker', () => {
  test('passes its jobs to a successor within five seconds, which runs them together', async () => {
    const sim = await simulatedQueue();
    await sim.add(...range(40));
    const first = sim.work(never, { concurrency: 40, attempts: 2 });
    await sim.until(() => first.started.length === 40);
    first.machine.processCrash();
    const second = sim.work(never, { concurrency: 40 });
    await sim.until(() => second.started.length === 40, 5_000);
  });

  test('loses the leases that a new leader has restored within five seconds', async () => {
    const sim = await simulatedQueue(3);
    await sim.add('a');
    const first = sim.work(never);
    await sim.until(() => first.started.length === 1);
    const second = sim.work();
    await sim.wait(1_000);
    const leader = await sim.leader();
    const replicas = [1, 2, 3].filter((id) => id !== leader.id);
    first.machine.processCrash();
    await sim.run(
      sim.client.admin().alterPartitionReassignments([{ topic: 'jobs', partition: 0, replicas }]),
    );
    await sim.until(() => second.completed.includes('a#2'), 5_000);
  });

  test('blames only the job that crashed a process with two queues', async () => {
    const sim = await simulatedQueue();
    const other = sim.client.queue('other');
    await sim.add('healthy');
    await sim.run(other.add('poison'));
    const completed: string[] = [];
    for (const _ of range(6)) {
      const w = sim.work(() => sim.sleep(500), { attempts: 2 });
      w.worker.on('completed', ({ job }) => completed.push(job.value as string));
      const crash = () => sim.sleep(200).then(() => w.machine.processCrash());
      w.client.queue('other').work(() => crash().then(never), { attempts: 2 });
      await sim.wait(5_000);
    }
    expect(completed).toEqual(['healthy']);
    expect(await sim.deadLetters()).toEqual([]);
    expect((await sim.run(other.deadLetters.list())).letters).toMatchObject([{ value: 'poison' }]);
  });
});

test('a share consumer loses its locks with its connection, as in Kafka', async () => {
  const sim = await simulatedQueue();
  await sim.run(sim.queue.configure());
  await sim.add('a');
  const { client, machine } = sim.program('consumer');
  expect(await sim.run(client.shareConsumer({ group: 'jobs', topics: ['jobs'] }).poll(5_000))).toHaveLength(
    1,
  );
  machine.processCrash();
  const w = sim.work();
  await sim.until(() => w.completed.includes('a#2'), 1_000);
});

test('an idle worker sends few requests, and still starts the first job of a new priority at once', async () => {
  const sim = await simulatedQueue();
  await sim.add('a');
  const w = sim.work();
  await sim.wait(20_000);
  const before = w.client.metrics().requests;
  await sim.wait(60_000);
  expect(w.client.metrics().requests - before).toBeLessThanOrEqual(8);
  await sim.run(sim.queue.add('urgent', { priority: 'high' }));
  await sim.until(() => w.completed.includes('urgent#1'), 500);
});
