/** Replicas compact independently but must agree on the newest value of each key. */

import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { ERROR_CODE } from '../../../../src/core/protocol/errors/errors.ts';
import { RecordBatchBuilder } from '../../../../src/core/protocol/records/record-batch-builder.ts';
import { decodeRecords } from '../../../../src/core/protocol/records/record-decoder.ts';
import { SimCluster } from './support/sim-cluster.ts';

const encoder = new TextEncoder();
const decoder = new TextDecoder();

const CONFIG = {
  isCompacted: true,
  segmentBytes: 300,
  minCleanableDirtyRatio: 0,
  deleteRetentionMs: 0,
  retentionMs: -1,
};
const LIMITS = { tailCacheBytesMax: 0, compactionIntervalMs: 1e9, compactionBytesPerSecondMax: 1e9 };

function keyed(key: string, value: string | null): Uint8Array {
  const builder = new RecordBatchBuilder({ sizeBytesMax: 1000 });
  builder.tryAppend({
    timestamp: 1000,
    key: encoder.encode(key),
    value: value === null ? null : encoder.encode(value),
  });
  return builder.build();
}

/** Produces a record, retrying until it is acknowledged. */
async function write(cluster: SimCluster, key: string, value: string | null): Promise<void> {
  for (let attempt = 0; attempt < 50; attempt++) {
    const leader = cluster.brokers.has(cluster.leaderId()) ? cluster.leaderId() : undefined;
    const bytes = keyed(key, value);
    const produced =
      leader && (await cluster.world.settle(cluster.produce(leader, { bytes, timeoutMs: 3_000 })));
    if (produced && produced.errorCode === ERROR_CODE.NONE) return;
    await cluster.run(300);
  }
  expect.fail('nobody takes the record');
}

/** Returns whether another running broker is in the ISR, so that this one can safely fail. */
function isSpare(cluster: SimCluster, id: number): boolean {
  const { isr } = cluster.assignment(0);
  return isr.some((other) => other !== id && cluster.brokers.has(other));
}

async function newestOn(cluster: SimCluster, id: number): Promise<Map<string, string>> {
  const { log } = cluster.partition(id);
  const newest = new Map<string, string>();
  for (let offset = log?.logStartOffset ?? 0; log && offset < log.logEndOffset;) {
    const read = await cluster.world.settle(Promise.resolve(log.read(offset, 1 << 20, log.logEndOffset)));
    for (const { key, value } of read.records.flatMap((batch) => decodeRecords(batch))) {
      newest.delete(decoder.decode(key ?? undefined));
      if (value !== null) newest.set(decoder.decode(key ?? undefined), decoder.decode(value));
    }
    offset = read.nextOffset;
  }
  return newest;
}

const steps = fc.array(
  fc.tuple(
    fc.constantFrom(
      ...(['put', 'put', 'put', 'delete', 'compact', 'compact', 'lose', 'restart', 'wipe'] as const),
    ),
    fc.integer({ min: 1, max: 3 }),
  ),
  { minLength: 10, maxLength: 60 },
);

test('each replica eventually has the newest values, including tombstones', async () => {
  await fc.assert(
    fc.property(fc.integer({ min: 1 }), steps, async (seed, list) => {
      const cluster = await SimCluster.start({
        seed,
        logConfig: CONFIG,
        logLimits: LIMITS,
      });
      const expected = new Map<string, string>();
      let count = 0;
      for (const [step, id] of list) {
        const isUp = cluster.brokers.has(id);
        if (step === 'put' || step === 'delete') {
          const value = step === 'put' ? `value ${count++}` : null;
          await write(cluster, `key ${id}`, value);
          if (value === null) expected.delete(`key ${id}`);
          else expected.set(`key ${id}`, value);
        } else if (step === 'compact' && isUp) {
          await cluster.run(200);
          await cluster.world.settle(
            cluster.broker(id).logs.compact(Math.floor(cluster.world.nowMs) + count * 1000),
          );
        } else if ((step === 'lose' || step === 'wipe') && cluster.brokers.size > 2) {
          if (!isUp || !isSpare(cluster, id)) continue;
          cluster.powerLoss(id);
          if (step === 'wipe') await wipe(cluster, id);
        } else if (step === 'restart' && !isUp) await cluster.restart(id);
      }
      for (const id of [1, 2, 3]) if (!cluster.brokers.has(id)) await cluster.restart(id);
      await cluster.run(20_000);
      for (const id of [1, 2, 3])
        expect([id, new Map([...(await newestOn(cluster, id))].sort())]).toEqual([
          id,
          new Map([...expected].sort()),
        ]);
    }),
    { numRuns: 100 },
  );
});

test('a tombstone is retained until the replica that missed it has caught up', async () => {
  const cluster = await SimCluster.start({ logConfig: CONFIG, logLimits: LIMITS });
  await write(cluster, 'gone', 'x');
  await cluster.run(500);
  cluster.powerLoss(3);
  await write(cluster, 'gone', null);
  for (let round = 1; round <= 4; round++) {
    for (let i = 0; i < 10; i++) await write(cluster, 'other', `${round} ${i}`);
    await cluster.run(500);
    for (const { logs } of cluster.brokers.values())
      await cluster.world.settle(logs.compact(Math.floor(cluster.world.nowMs) + round * 1000));
  }
  await cluster.restart(3);
  await cluster.run(20_000);
  expect(await newestOn(cluster, 3)).toEqual(new Map([['other', '4 9']]));
});

/** Replaces a broker's disk with an empty one. */
async function wipe(cluster: SimCluster, id: number): Promise<void> {
  const { disk } = cluster.world.node(`n${id}`).restart();
  await cluster.world.settle(disk.remove('/data'));
}
