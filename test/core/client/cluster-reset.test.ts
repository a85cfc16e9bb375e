/**
 * Tests clients that keep running while the cluster is restored from a backup or replaced at the same
 * addresses.
 */

import { describe, expect, test, vi } from 'vitest';
import type { ClusterNode } from '../../../chaos/cluster/sim-cluster.ts';
import { type Producer, string } from '../../../src/client/index.ts';
import { KafkaError } from '../../../src/core/protocol/errors/errors.ts';
import { makeDirectory } from '../../../src/core/storage/log/files/file-helpers.ts';
import { simulated } from './support/simulated.ts';

const send = (producer: Producer, ...values: string[]) =>
  producer.sendMany(values.map((value) => ({ topic: 't', partition: 0, value })));

async function setUp(nodes: 1 | 3, seed = 1) {
  const sim = await simulated(nodes, seed);
  const { world, cluster, start, program, run } = sim;
  let helpers = 0;
  const fresh = () => program(`fresh-${helpers++}`).client;
  const createTopic = () =>
    run(fresh().admin().createTopic({ name: 't', partitions: 1, replicationFactor: nodes }));
  await createTopic();
  const stop = async () => {
    for (const member of cluster.nodes) cluster.stop(member);
    expect(await world.runUntil(() => cluster.nodes.every(({ machine }) => !machine.running), 60_000)).toBe(
      true,
    );
  };
  const filesOf = ({ machine: { disk } }: ClusterNode) =>
    [...disk.files().keys()].map((path) => ({ path, bytes: disk.peek(path)?.slice() ?? new Uint8Array(0) }));
  /** Backs up the stopped cluster and returns a function that restores the backup. */
  const backUp = async () => {
    await stop();
    const copies = cluster.nodes.map(filesOf);
    await start();
    return async () => {
      for (const member of cluster.nodes) cluster.kill(member, 'process');
      for (const [i, member] of cluster.nodes.entries()) {
        cluster.wipe(member);
        const { disk } = member.machine.restart();
        for (const { path, bytes } of copies[i] ?? []) {
          await run(makeDirectory(disk, path.slice(0, path.lastIndexOf('/'))));
          const file = await run(disk.open(path, { create: true }));
          await run(file.write(0, [bytes]));
          await run(file.close());
        }
        cluster.kill(member, 'process');
      }
      await start();
    };
  };
  const replace = async () => {
    for (const member of cluster.nodes) cluster.kill(member, 'process');
    for (const member of cluster.nodes) cluster.wipe(member);
    await start();
    await createTopic();
  };
  const stored = async () => {
    const consumer = fresh().consumer({ from: 'earliest', value: string, isolationLevel: 'read_committed' });
    const read = async () => {
      await consumer.assign('t');
      const values: (string | null)[] = [];
      for await (const { value } of consumer.untilEnd()) values.push(value);
      return values;
    };
    await sim.wait(1_000);
    return run(read());
  };
  const app = program('app');
  const resets: string[] = [];
  app.client.on('clusterReset', ({ reason }) => resets.push(reason));
  return { ...sim, fresh, stop, backUp, replace, stored, app, resets };
}

describe.each([1, 3] as const)('%i nodes', (nodes) => {
  // While the application is frozen, the restored cluster reaches the old offsets and epochs again.
  test.each(['running', 'frozen'])(
    'a %s application recovers from a restore and skips nothing',
    async (state) => {
      const { app, resets, fresh, backUp, stored, follow, run, wait } = await setUp(nodes);
      const producer = app.client.producer();
      const member = app.client.consumer({ group: 'g', value: string, autoCommitIntervalMs: 500 });
      member.subscribe('t');
      const reader = app.client.consumer({ value: string });
      await run(reader.assign('t'));
      const seen = [follow(member), follow(reader)];
      await wait(2_000);
      await run(send(producer, 'a'));
      await wait(2_000);
      const restore = await backUp();
      await run(send(producer, 'lost 1', 'lost 2'));
      await wait(5_000);
      expect(resets).toEqual([]);

      if (state === 'frozen') app.machine.pause();
      await restore();
      const other = fresh();
      await run(send(other.producer(), 'b', 'c', 'd'));
      for (let n = 0; n < 20; n++)
        await run(other.admin().createTopic({ name: `filler-${n}`, partitions: 1, replicationFactor: 1 }));
      app.machine.resume();
      await run(send(producer, 'e'));
      await wait(5_000);
      expect(await stored()).toEqual(['a', 'b', 'c', 'd', 'e']);
      for (const values of seen) expect(values).toEqual(['a', 'lost 1', 'lost 2', 'b', 'c', 'd', 'e']);
      expect(resets).toEqual(['restored']);
    },
  );

  test('an application recovers in a new cluster, and no record is mistaken for a duplicate', async () => {
    const { app, resets, fresh, replace, stored, follow, run, wait } = await setUp(nodes);
    const producer = app.client.producer();
    const member = app.client.consumer({ group: 'g', value: string });
    member.subscribe('t');
    const reader = app.client.consumer({ value: string });
    await run(reader.assign('t'));
    const seen = [follow(member), follow(reader)];
    await wait(2_000);
    await run(send(producer, 'lost'));
    await wait(1_000);
    await replace();
    const other = fresh().producer();
    for (const value of ['a', 'b']) await run(send(other, value));
    await run(send(producer, 'c'));
    await run(send(other, 'd'));
    await wait(5_000);
    expect(await stored()).toEqual(['a', 'b', 'c', 'd']);
    for (const values of seen) expect(values).toEqual(['lost', 'a', 'b', 'c', 'd']);
    expect(resets).toEqual(['replaced']);
  });
});

test('a group without offsets in the backup reads everything written since it subscribed', async () => {
  const { app, fresh, backUp, follow, run, wait } = await setUp(1);
  await run(send(fresh().producer(), 'history'));
  const restore = await backUp();
  const member = app.client.consumer({ group: 'g', value: string });
  member.subscribe('t');
  const values = follow(member);
  await wait(2_000);
  app.machine.pause();
  await restore();
  await run(send(fresh().producer(), 'a'));
  app.machine.resume();
  await wait(5_000);
  expect(values).toEqual(['a']);
});

test.each(['restored', 'replaced'])('a transactional producer continues in a %s cluster', async (how) => {
  const { app, backUp, replace, stored, run } = await setUp(1);
  const producer = app.client.producer({ transactionalId: 'tx' });
  const write = (value: string) => run(producer.transaction(() => send(producer, value)));
  await write('a');
  await run(producer.begin());
  await run(send(producer, 'open in the copy'));
  const restore = await backUp();
  await run(send(producer, 'lost'));
  await (how === 'restored' ? restore() : replace());
  // The backup contains only part of the transaction, so it must not be committed.
  await expect(run(producer.commit())).rejects.toMatchObject({ code: 'TRANSACTION_FAILED' });
  await run(producer.abort());
  await write('b');
  await write('c');
  expect(await stored()).toEqual(how === 'restored' ? ['a', 'b', 'c'] : ['b', 'c']);
});

test.each([
  ['is still waiting', 600_000],
  ['has timed out', 1_000],
])('a commit that %s during a restore reports its outcome as unknown', async (state, maxBlockMs) => {
  const { world, app, backUp, stored, run, wait } = await setUp(1);
  const producer = app.client.producer({ transactionalId: 'tx', maxBlockMs });
  await run(producer.begin());
  await run(send(producer, 'committed'));
  world.network.cutOneWay('n1', 'app');
  const commit = () => producer.commit().catch(({ code }) => code);
  let outcome = commit();
  await wait(2_000);
  const restore = await backUp();
  // The application must see a process that the backup does not know, but must not repeat its commit there.
  const requests = vi.spyOn(app.client.internalCluster().coordinators, 'send');
  requests.mockRejectedValue(new KafkaError('BROKER_NOT_AVAILABLE'));
  await wait(30_000);
  world.network.heal();
  await run(send(app.client.producer(), 'lost'));
  await restore();
  requests.mockRestore();
  if (state === 'has timed out') {
    expect(await outcome).toBe('TRANSACTION_UNFINISHED');
    await wait(5_000);
    outcome = commit();
  }
  expect(await run(outcome)).toBe('TRANSACTION_OUTCOME_UNKNOWN');
  await run(producer.abort());
  await run(producer.transaction(() => send(producer, 'next')));
  expect(await stored()).toEqual(['committed', 'next']);
});

test('an idle transactional producer is not fenced by a restore', async () => {
  const { app, backUp, stored, run } = await setUp(1);
  const producer = app.client.producer({ transactionalId: 'tx' });
  const write = (value: string) => run(producer.transaction(() => send(producer, value)));
  await write('a');
  const restore = await backUp();
  for (const value of ['lost 1', 'lost 2']) await write(value);
  await restore();
  // The producer detects the restore during its next transaction.
  await expect(write('b')).rejects.toThrow('the cluster was restored or replaced');
  await write('b');
  expect(await stored()).toEqual(['a', 'b']);
});

test('producer ids do not repeat after a restore or in a new cluster, and are exact numbers', async () => {
  const { cluster, fresh, backUp, replace, run } = await setUp(1);
  const ids: number[] = [];
  const takeIds = async () => {
    await run(send(fresh().producer(), 'x'));
    ids.push(cluster.member(1).node?.store.image.nextProducerId ?? -1);
    await run(fresh().producer({ transactionalId: 'tx' }).begin());
    ids.push(cluster.member(1).node?.store.image.transactions.get('tx')?.producerId ?? -1);
  };
  const restore = await backUp();
  await takeIds();
  await restore();
  await takeIds();
  await replace();
  await takeIds();
  expect(ids).toEqual([...new Set(ids)].sort((a, b) => a - b));
  expect(ids.every(Number.isSafeInteger)).toBe(true);
});

test.each([1, 2, 3])('restarts and replaced disks are not mistaken for a restore (seed %i)', async (seed) => {
  const { world, cluster, app, resets, stop, start, run, wait } = await setUp(3, seed);
  const producer = app.client.producer();
  for (const member of cluster.nodes) {
    if (member.id === seed) cluster.wipe(member);
    else cluster.kill(member, 'power');
    cluster.start(member);
    await run(send(producer, 'x'));
    expect(await world.runUntil(() => cluster.isReady, 60_000)).toBe(true);
    await wait(15_000);
  }
  await stop();
  await start();
  await run(send(producer, 'x'));
  expect(resets).toEqual([]);
});
