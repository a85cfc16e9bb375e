/** Every part of a client, in use on a simulated node that can be frozen. */

// Virtual time does not wait for a module to load.
import '../../../../src/client/admin/operations.ts';
import '../../../../src/queues/client/admin/keys.ts';
import '../../../../src/core/client/consumer/run/runner.ts';
import '../../../../src/core/client/security.ts';
import type { TransactionalProducer, WorkerJobContext } from '../../../../src/client/index.ts';
import { silentLogger } from '../../../../src/core/client/cluster/rpc.ts';
import { LiveClient } from '../../../../src/live/client/live-client.ts';
import { range, simulatedQueue } from '../../../queues/client/simulated-queue.ts';
import { RECORD } from './calls.ts';

export type Parts = Awaited<ReturnType<typeof openParts>>;

export async function simulatedCalls(edition: number | undefined, nodes: 1 | 3 = 1) {
  const sim = await simulatedQueue(nodes);
  await sim.run(sim.client.admin().createTopic({ name: 't', partitions: 1 }));
  await sim.run(sim.client.producer().sendMany(range(8).map(() => RECORD)));
  const { bootstrap } = sim.cluster;
  const program = sim.program('caller', bootstrap, edition);
  const { network: dialer, clock, timers, random } = program.machine.platform;
  const warn = (fields: object, message: string) => program.warnings.push({ fields, message });
  const ports = { dialer, clock, timers, random, logger: { ...silentLogger, warn } };
  const machines = sim.cluster.nodes.map(({ machine }) => machine);
  return {
    ...sim,
    ...program,
    live: new LiveClient({ bootstrap, edition }, ports),
    freeze: (count: number = nodes) => machines.slice(0, count).map((machine) => machine.pause()),
    thaw: () => machines.map((machine) => machine.resume()),
    unconfirmed: () =>
      program.warnings.map(({ message }) => message).filter((text) => text.includes('could not confirm')),
    /** Returns the error code or `resolved`, and the duration in tenths of a second. */
    async timed(call: Promise<unknown> | AsyncIterable<unknown>): Promise<{ code: string; seconds: number }> {
      const startMs = sim.world.nowMs;
      const code = await (call instanceof Promise ? call : call[Symbol.asyncIterator]().next()).then(
        () => 'resolved',
        (error) => (error.results?.[0] ?? error).code ?? String(error),
      );
      return { code, seconds: Math.round((sim.world.nowMs - startMs) / 100) / 10 };
    },
  };
}

export async function openParts(sim: Awaited<ReturnType<typeof simulatedCalls>>) {
  const { client, live, run } = sim;
  const [admin, producer, queue] = [client.admin(), client.producer(), client.queue('jobs')];
  await run(Promise.all([producer.send(RECORD), live.send(RECORD), client.get('t', 'k')]));
  const consumer = client.consumer({ group: 'manual', autoCommit: false });
  await run(consumer.assign('t'));
  const member = client.consumer({ group: 'members', from: 'earliest', autoCommitIntervalMs: 600_000 });
  member.subscribe('t');
  await run(member.poll(30_000));
  await run(admin.alterConfigs({ group: 'shared' }, { 'share.auto.offset.reset': 'earliest' }));
  const share = client.shareConsumer({ group: 'shared', topics: ['t'] });
  const records = await run(share.poll(30_000));
  const transactions = range(5).map((n) => client.producer({ transactionalId: `tx-${n}` }));
  for (const each of transactions) await run(each.begin().then(() => each.send(RECORD)));
  await run(queue.add(1, { jobId: 'id' }));
  let context: WorkerJobContext | undefined;
  let finishJob = () => {};
  const worker = queue.work((_, given) => {
    context = given;
    return new Promise<void>((resolve) => (finishJob = resolve));
  });
  await sim.until(() => context !== undefined);
  return {
    OdradekClient: client,
    LiveClient: live,
    Admin: admin,
    Producer: producer,
    Consumer: consumer,
    ShareConsumer: share,
    Queue: queue,
    Worker: worker,
    WorkerJobContext: context as WorkerJobContext,
    member,
    records,
    finishJob,
    nextTransaction: () => transactions.pop() as TransactionalProducer,
  };
}
