/** What a start, a failover and a handover read, and what happens without a valid checkpoint. */

import { expect, test, vi } from 'vitest';
import { RECORD_BATCH_HEADER_BYTES } from '../../../src/core/protocol/records/record-batch.ts';
import { RecordBatchBuilder } from '../../../src/core/protocol/records/record-batch-builder.ts';
import { DEFAULT_DECODE_LIMITS } from '../../../src/core/protocol/records/record-decoder.ts';
import { StatusReplica } from '../../../src/queues/jobs/store/status-replica.ts';
import { TRACKED_ROWS } from '../../../src/queues/jobs/store/tracked-rows.ts';
import { TrackedStore } from '../../../src/queues/jobs/tracked-store.ts';
import { PAGE_BYTES } from '../../../src/queues/trees/page.ts';
import { never, simulatedQueue } from '../client/simulated-queue.ts';
import { claimableQueue, idsOf, storeOf } from './support.ts';

const JOBS = 600;

async function setUp(nodes: 1 | 3, jobs = JOBS) {
  const t = await simulatedQueue(nodes, {}, { limits: { compactionCheckMs: 500 } });
  const claimable = claimableQueue(t, 'jobs');
  await t.run(t.queue.addMany(idsOf('t', jobs).map((jobId) => ({ value: 1, jobId }))));
  await claimable.add(idsOf('c', jobs));
  await t.wait(11_000);
  const partition = async () =>
    (await t.run(t.client.admin().describeTopics(['jobs.status'])))[0].partitions[0];
  const rebuilds = () => JSON.stringify(t.world.log).split('Rebuilding a job store').length - 1;
  const waiting = async () => (await t.run(t.queue.countJobs())).waiting;
  return { ...t, claimable, partition, rebuilds, waiting };
}

test.each([1, 3] as const)(
  'after the owner among %i nodes has lost power, only the tail is read',
  async (nodes) => {
    const t = await setUp(nodes);
    await t.run(t.queue.add(1, { jobId: 'last' }));
    using loads = vi.spyOn(TrackedStore.prototype, 'load');
    using reads = vi.spyOn(TRACKED_ROWS, 'decode');
    t.cluster.kill(t.cluster.member(Number((await t.partition()).leader)), 'power');
    if (nodes === 1) await t.start();
    expect([await t.waiting(), await t.claimable.claim()]).toEqual([2 * JOBS + 1, 'c0']);
    expect(await t.run(t.queue.cancel('t300'))).toBe(true);
    await t.wait(3_000);
    expect(loads.mock.calls.length + reads.mock.calls.length).toBeLessThan(50);
  },
);

test.each([
  ['checkpoint', 'lost'],
  ['checkpoint', 'corrupt'],
  ['pages', 'lost'],
  ['pages', 'corrupt'],
])('if the file jobs.%s is %s, the store is rebuilt and no call fails', async (extension, how) => {
  const t = await setUp(1);
  const path = `${storeOf(t, 1, 'jobs').log.directory}/jobs.${extension}`;
  const { disk } = t.cluster.member(1).machine;
  t.cluster.kill(t.cluster.member(1), 'process');
  if (how === 'lost') disk.lose(path);
  else for (let at = 100; at < (disk.peek(path)?.length ?? 0); at += PAGE_BYTES) disk.rot(path, at);
  await t.start();
  expect([await t.claimable.claim(), await t.waiting(), t.rebuilds()]).toEqual(['c0', 2 * JOBS - 1, 1]);
});

test.each([true, false])(
  'removed jobs stay removed behind an old checkpoint (compaction waits: %s)',
  async (waits) => {
    const t = await setUp(1);
    using hold = vi.spyOn(StatusReplica.prototype, 'uncompactedFromOffset', 'get');
    if (!waits) hold.mockReturnValue(Infinity);
    t.cluster
      .member(1)
      .machine.disk.inject({ operation: 'sync', path: 'jobs.pages', code: 'EIO', times: Infinity });
    await t.run(t.claimable.session.change('drain', { withDelayed: false }));
    const configs = {
      'segment.ms': '1',
      'min.compaction.lag.ms': '0',
      'max.compaction.lag.ms': '1',
      'delete.retention.ms': '60000',
    };
    await t.run(t.client.admin().alterConfigs({ topic: 'jobs.status' }, configs));
    await t.run(t.queue.add(1, { jobId: 'last' }));
    await t.wait(70_000);
    t.cluster.kill(t.cluster.member(1), 'process');
    await t.start();
    expect([await t.waiting(), t.rebuilds()]).toEqual([JOBS + 1, waits ? 0 : 1]);
  },
);

test.each([1, JOBS])('a replica with %i jobs joins the ISR once its store has caught up', async (jobs) => {
  const t = await setUp(3, jobs);
  const id = (Number((await t.partition()).leader) % 3) + 1;
  t.cluster.kill(t.cluster.member(id), 'process');
  await t.run(t.queue.add(1, { jobId: 'last' }));
  // Compaction leaves few records of many offsets.
  const lagOf = Object.getOwnPropertyDescriptor(StatusReplica.prototype, 'lag')?.get;
  using _lag = vi.spyOn(StatusReplica.prototype, 'lag', 'get').mockImplementation(function (
    this: StatusReplica,
  ) {
    return 1e6 * lagOf?.call(this);
  });
  using reading = vi.spyOn(StatusReplica.prototype, 'advance').mockImplementation(never);
  t.cluster.start(t.cluster.member(id));
  await t.wait(5_000);
  expect((await t.partition()).isr).not.toContain(id);
  reading.mockRestore();
  await t.wait(3_000);
  expect((await t.partition()).isr).toContain(id);
});

test('the deletion of a topic reaches the jobs that are only on disk', async () => {
  const t = await setUp(1, 2_500);
  await t.run(t.client.admin().deleteTopics(['jobs']));
  await t.wait(2_000);
  expect(storeOf(t, 1, 'jobs').jobs.tracked.store.indexes.cancelled.size).toBe(2_500);
});

test("a batch beyond the decoder's limits is skipped with a warning, and a corrupt one is not skipped", async () => {
  const t = await setUp(1, 1);
  const { jobs } = storeOf(t, 1, 'jobs');
  const batchOf = (headerCount: number) => {
    const builder = new RecordBatchBuilder({ sizeBytesMax: Number.POSITIVE_INFINITY });
    const headers = Array(headerCount).fill({ key: '', value: null });
    builder.tryAppend({ timestamp: 0, key: Uint8Array.of(97), value: null, headers });
    return builder.build({ producerId: -1, producerEpoch: -1, baseSequence: -1 });
  };
  expect([...jobs.apply(batchOf(DEFAULT_DECODE_LIMITS.batchHeadersMax + 1), 0, 0)]).toEqual([]);
  expect(JSON.stringify(t.world.log)).toContain('Skipped a batch of a status topic');
  const corrupt = batchOf(0).fill(0x7f, RECORD_BATCH_HEADER_BYTES);
  expect(() => [...jobs.apply(corrupt, 0, 0)]).toThrow('the batch at offset 0 of jobs.status cannot be read');
});
