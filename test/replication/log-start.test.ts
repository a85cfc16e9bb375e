import { describe, expect, test } from 'vitest';
import { batch, SimCluster } from './support/sim-cluster.ts';

/** The first batch of an idempotent producer. */
const sent = () => batch(77, { id: 5, epoch: 0, sequence: 0 });

describe('a follower whose log leaves that of its leader below the log start of the leader', () => {
  test('gives up what the leader never had, though it ends where the leader begins', async () => {
    const cluster = await SimCluster.start();
    await cluster.world.settle(cluster.produce(1));
    isolate(cluster, 1);
    void cluster.produce(1, { bytes: sent() });
    await cluster.run(100);
    await lead(cluster, 2);
    await rejoin(cluster, 1);
    await expectWritten(cluster, 1);
  });

  test('also where it is of an epoch that the leader never had, and that is newer', async () => {
    const cluster = await SimCluster.start();
    await cluster.world.settle(cluster.produce(1));
    isolate(cluster, 2);
    void cluster.produce(1);
    await cluster.run(100);
    // 2 lacks the second record, and writes another one there, alone.
    cluster.elect(2);
    void cluster.produce(2, { bytes: sent() });
    await cluster.run(100);
    await lead(cluster, 1);
    await rejoin(cluster, 2);
    await expectWritten(cluster, 2);
  });

  test('keeps all it has when the last record of both is the same, whatever epoch the leader begins there', async () => {
    const cluster = await SimCluster.start();
    await cluster.world.settle(cluster.produce(1));
    await cluster.world.settle(cluster.produce(1, { bytes: sent() }));
    await cluster.run(1_000);
    isolate(cluster, 1);
    await lead(cluster, 2);
    await rejoin(cluster, 1);
    cluster.elect(1);
    const retry = await cluster.world.settle(cluster.produce(1, { bytes: sent() }));
    expect(retry).toMatchObject({ errorCode: 0, baseOffset: 1 });
  });
});

function isolate(cluster: SimCluster, id: number): void {
  for (const other of [1, 2, 3])
    for (const link of [`${id}>${other}`, `${other}>${id}`]) cluster.cut.add(link);
}

/** Leads without the one that is cut off, until it has three records, and deletes two. */
async function lead(cluster: SimCluster, id: number): Promise<void> {
  cluster.elect(id);
  const { log } = cluster.partition(id);
  await cluster.run(12_000);
  while ((log?.logEndOffset ?? 0) < 3) await cluster.world.settle(cluster.produce(id));
  await cluster.run(2_000);
  await cluster.world.settle(log?.advanceLogStartOffset(2) ?? Promise.resolve());
}

async function rejoin(cluster: SimCluster, id: number): Promise<void> {
  expect(cluster.partition(id).log?.logEndOffset).toBe(2);
  cluster.cut.clear();
  await cluster.run(5_000);
  expect(cluster.controllers[0]?.state.isr).toContain(id);
}

/** A batch that the other replicas never received is not a duplicate when its producer retries it. */
async function expectWritten(cluster: SimCluster, id: number): Promise<void> {
  cluster.elect(id);
  const { errorCode, baseOffset } = await cluster.world.settle(cluster.produce(id, { bytes: sent() }));
  expect(errorCode).toBe(0);
  expect(await cluster.contents(id)).toContainEqual({ offset: baseOffset, value: 77 });
}
