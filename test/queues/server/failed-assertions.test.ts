/** After a failed assertion, its state is never used again, and the node goes on if that state can be reloaded. */

import { SERVED_APIS } from '../../support/served-apis.ts';
import '../../../src/client/admin/operations.ts';
import '../../../src/queues/client/engine.ts';
import { afterEach, expect, test, vi } from 'vitest';
import { string } from '../../../src/client/index.ts';
import { ControllerCore } from '../../../src/core/cluster/controller/core.ts';
import { GroupCoordinatorCore } from '../../../src/core/cluster/coordinator/core.ts';
import { assert, lastFailedAssertion } from '../../../src/core/platform/assert.ts';
import { type Isolation, isolate } from '../../../src/core/platform/isolation.ts';
import type { AnyApi } from '../../../src/core/protocol/api.ts';
import { AppendEntries } from '../../../src/core/protocol/messages/append-entries.ts';
import { Fetch } from '../../../src/core/protocol/messages/fetch.ts';
import { FetchSessionCache } from '../../../src/core/server/apis/fetch-sessions/cache.ts';
import { PartitionLeader } from '../../../src/core/storage/replication/partition-leader.ts';
import { msgpackWire } from '../../../src/core/transport/rpc/msgpack-wire.ts';
import { RpcClient } from '../../../src/core/transport/rpc/rpc-client.ts';
import { JobTable } from '../../../src/queues/jobs/job-table.ts';
import { DueTable } from '../../../src/queues/scheduler/due-table.ts';
import { ShareWindow } from '../../../src/queues/share/window.ts';
import { simulated } from '../../core/client/support/simulated.ts';
import { batch, fetchOf } from '../../core/server/support/kafka-listener.ts';
import { recordingLogger } from '../../core/transport/support/recording-logger.ts';
import { Draw } from '../../fuzz/harness/draw.ts';
import { EXISTING } from '../../fuzz/harness/target.ts';
import { requestOf } from '../../fuzz/requests/cases.ts';

afterEach(() => void vi.restoreAllMocks());

async function start() {
  const sim = await simulated(1, 1, { topicDefaults: { replicationFactor: 1 } });
  const { client, machine } = sim.program('app');
  const discarded: unknown[] = [];
  sim.world.onLogLine.push(({ message, fields }) => {
    if (message === 'Discarding state after a failed assertion') discarded.push(Reflect.get(fields, 'state'));
  });
  const { network: dialer, clock, timers } = machine.platform;
  const url = sim.cluster.bootstrap[0] ?? '';
  const rpc = new RpcClient({ dialer, clock, timers, url, clientId: 'raw' });
  const member = sim.cluster.member(1);
  await sim.run(client.admin().createTopic({ name: 't', partitions: 1, replicationFactor: 1 }));
  return { ...sim, client, dialer, url, rpc, member, discarded, crashes: member.machine.crashes };
}

/** Makes the next call of a method fail. Returns a function that counts the later calls on the same object. */
function breakOnce(prototype: object, method: string): () => number {
  const spy = vi.spyOn(prototype as Record<string, () => void>, method);
  spy.mockImplementationOnce(() => assert(false, 'planted'));
  return () => spy.mock.contexts.filter((each) => each === spy.mock.contexts[0]).length - 1;
}

test('a core is discarded before the next request runs, even if its code is async or catches the error', () => {
  const discard = vi.fn();
  const isolation: Isolation = { ports: recordingLogger(), state: 'controller', discard };
  void isolate(isolation, async () => assert(false, 'planted'));
  expect(discard).toHaveBeenCalledTimes(1);
  isolate(isolation, () => expect(() => assert(false, 'planted')).toThrow());
  expect(discard).toHaveBeenCalledTimes(2);
  expect(() => isolate(isolation, () => JSON.parse('{'))).toThrow(SyntaxError);
  expect(discard).toHaveBeenCalledTimes(2);
});

test.each(['acquire', 'acknowledge', 'expire'])(
  'a share partition is reloaded after a failure in %s, and every job runs',
  async (method) => {
    const { client, run, world, discarded, crashes } = await start();
    const queue = client.queue<number>('q');
    const done = new Set<number>();
    queue.work(({ value }) => void done.add(value));
    await run(queue.add(0));
    await world.runUntil(() => done.size === 1, 60_000);
    const laterUses = breakOnce(ShareWindow.prototype, method);
    for (let job = 1; job < 10; job++) await run(queue.add(job));
    await world.run(world.nowMs + 60_000);
    expect({ done: done.size, discarded, crashes }).toEqual({
      done: 10,
      discarded: ['share_partition'],
      crashes: [],
    });
    expect(laterUses()).toBe(0);
  },
);

test.each([
  { state: 'job_store', prototype: JobTable.prototype, method: 'execute', options: { jobId: 'a' } },
  { state: 'scheduler', prototype: DueTable.prototype, method: 'add', options: { delayMs: 5000 } },
])('the $state is reloaded, and keeps its jobs', async ({ state, prototype, method, options }) => {
  const { client, run, wait, discarded, crashes } = await start();
  const queue = client.queue<number>('q');
  await run(queue.add(1, options));
  await wait(500);
  const laterUses = breakOnce(prototype, method);
  const second = () => run(queue.add(2, { ...options, ...(options.jobId && { jobId: 'b' }) }));
  await second().catch(second);
  const done: number[] = [];
  queue.work(({ value }) => void done.push(value));
  await wait(60_000);
  expect({ done: done.sort(), discarded, crashes }).toEqual({
    done: [1, 2],
    discarded: [state],
    crashes: [],
  });
  expect(laterUses()).toBe(0);
});

test('the controller replaces its core', async () => {
  const { client, run, discarded, crashes } = await start();
  const laterUses = breakOnce(ControllerCore.prototype, 'decide');
  const create = () => run(client.admin().createTopic({ name: 'new', replicationFactor: 1 }));
  await expect(create()).rejects.toMatchObject({ code: 'UNKNOWN_SERVER_ERROR' });
  await create();
  expect({ discarded, crashes, uses: laterUses() }).toEqual({
    discarded: ['controller'],
    crashes: [],
    uses: 0,
  });
});

test('the coordinators are reloaded, and keep what was committed', async () => {
  const { client, run, discarded, crashes } = await start();
  const admin = client.admin();
  const commit = (offset: number) => run(admin.alterOffsets('g', [{ topic: 't', partition: 0, offset }]));
  await commit(1);
  const reset = vi.spyOn(GroupCoordinatorCore.prototype, 'reset');
  breakOnce(GroupCoordinatorCore.prototype, 'commit');
  await expect(commit(2)).rejects.toThrow();
  expect(await run(admin.fetchOffsets('g'))).toMatchObject([{ offset: 1 }]);
  expect(reset).toHaveBeenCalledTimes(1);
  await commit(3);
  const producer = client.producer({ transactionalId: 'x', value: string });
  await run(producer.transaction((transaction) => transaction.send({ topic: 't', value: 'v' })));
  expect({ discarded, crashes }).toEqual({ discarded: ['coordinator'], crashes: [] });
});

test('fetch sessions are dropped', async () => {
  const { rpc, run, discarded, crashes } = await start();
  breakOnce(FetchSessionCache.prototype, 'begin');
  await run(rpc.call(Fetch, { ...fetchOf('t', 0), topics: [] }).catch(() => {}));
  expect({ discarded, crashes }).toEqual({ discarded: ['fetch_sessions'], crashes: [] });
});

test('the node exits if the state cannot be reloaded', async () => {
  const { client, wait, crashes } = await start();
  breakOnce(PartitionLeader.prototype, 'produce');
  void client
    .producer({ value: string })
    .send({ topic: 't', value: 'v' })
    .catch(() => {});
  await wait(1000);
  expect(crashes).toMatchObject([{ name: 'InvariantError' }]);
});

test.each([{ jobId: 'a' }, { delayMs: 60_000 }])(
  'the node exits if a replica fails under a job with %o, although the jobs could be reloaded',
  async (options) => {
    const { client, run, wait, crashes } = await start();
    const queue = client.queue('q');
    await run(queue.add(1, options));
    await wait(1000);
    breakOnce(PartitionLeader.prototype, 'produce');
    void queue.add(2, { ...options, ...('jobId' in options && { jobId: 'b' }) }).catch(() => {});
    await wait(1000);
    expect(crashes).toMatchObject([{ name: 'InvariantError' }]);
  },
);

test('a failure in a decoder fails only its request', async () => {
  const { rpc, run, discarded, crashes } = await start();
  const fetch = () => run(rpc.call(Fetch, { ...fetchOf('t', 0), topics: [] }));
  const open = vi.spyOn(msgpackWire, 'open');
  await fetch();
  breakOnce(Object.getPrototypeOf(open.mock.results[0]?.value), 'decode');
  await expect(fetch()).rejects.toMatchObject({ code: 'UNKNOWN_SERVER_ERROR' });
  await fetch();
  expect({ discarded, crashes }).toEqual({ discarded: [], crashes: [] });
});

test('metadata entries whose epochs decrease are rejected', async () => {
  const { rpc, run, member, crashes } = await start();
  const { raft, directoryId = '' } = member.node ?? {};
  const entry = (epoch: number) => ({ epoch, payload: new Uint8Array(), voterSet: new Uint8Array() });
  const request = {
    clusterId: raft?.quorumId ?? '',
    voterId: 1,
    voterDirectoryId: directoryId,
    leaderId: 2,
    leaderEpoch: 9,
    prevIndex: raft?.commitIndex ?? 0,
    prevEpoch: raft?.epoch ?? 0,
    entries: [entry(9), entry(8)],
    commitIndex: 0,
  };
  await expect(run(rpc.call(AppendEntries, request))).rejects.toMatchObject({ code: 'INVALID_REQUEST' });
  expect(crashes).toEqual([]);
});

const ROUNDS = Number(process.env.EXTREME_ROUNDS ?? 1);

test.each(Array.from({ length: ROUNDS }, (_, seed) => seed))(
  'extreme values in the fields of any API reach no assertion (seed %i)',
  async (seed) => {
    const { client, run, wait, dialer, url, member, crashes } = await start();
    await run(client.admin().createTopic({ name: EXISTING.topic, partitions: 2, replicationFactor: 1 }));
    await run(client.producer({ value: string }).send({ topic: EXISTING.topic, partition: 0, value: 'v' }));
    const topicId = member.node?.store.image.topicByName(EXISTING.topic)?.id ?? '';
    const environment = { topicId, batch: batch(['v']), isExtreme: true };
    const served = SERVED_APIS.map(({ api }) => api as AnyApi).filter((api) =>
      msgpackWire.servedVersions(api),
    );
    const [draw, earlier] = [new Draw(seed), lastFailedAssertion()];
    for (let count = 0; count < 500; count++) {
      const api = draw.pick(served);
      const { parts } = requestOf(api, draw, draw.pick([1, 2, 3]), environment);
      const limits = { messageBytesMax: 2 ** 26, connectTimeoutMs: 1000 };
      const connection = dialer.connect(url, limits, { onMessage: () => {}, onClose: () => {} });
      connection.send(parts);
      await wait(20);
      connection.close();
      const failure = crashes[0] ?? (lastFailedAssertion() === earlier ? undefined : lastFailedAssertion());
      expect(failure?.stack, `request ${count}, ${api.name}`).toBeUndefined();
    }
  },
);
