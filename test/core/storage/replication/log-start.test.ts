import { describe, expect, test } from 'vitest';
import { batch, SimCluster } from './support/sim-cluster.ts';

/** The first batch of an idempotent producer. */
const sent = () => batch(77, { id: 5, epoch: 0, sequence: 0 });

describe('a follower that diverges below the log start of the leader', () => {
  test('discards its divergent records even if its log ends exactly at that offset', async () => {
    const cluster = await SimCluster.start();
    await cluster.world.settle(cluster.produce(1));
    isolate(cluster, 1);
    void cluster.produce(1, { bytes: sent() });
    await cluster.run(100);
    await lead(cluster, 2);
    await rejoin(cluster, 1);
    await expectWritten(cluster, 1);
  });

  test('discards divergent records from a newer epoch that the leader never had', async () => {
    const cluster = await SimCluster.start();
    await cluster.world.settle(cluster.produce(1));
    isolate(cluster, 2);
    void cluster.produce(1);
    await cluster.run(100);
    // Broker 2 lacks the second record and writes a different, unreplicated record at that offset.
    cluster.elect(2);
    void cluster.produce(2, { bytes: sent() });
    await cluster.run(100);
    await lead(cluster, 1);
    await rejoin(cluster, 2);
    await expectWritten(cluster, 2);
  });

  test('keeps its log if its last record matches, even if a new epoch starts at that offset', async () => {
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

/** Elects a broker, which fills its log to three records and deletes two while one replica is disconnected. */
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
