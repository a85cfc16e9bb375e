import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { WalRetention } from '../../../src/connectors/sources/postgres/wal-retention.ts';
import type { Checkpoint } from '../../../src/connectors/sources/state.ts';

const RETENTION_MS = 800;
const BYTES_MAX = 8_000;

test('the slot follows at the distance of the retention, even if the source restarts more often than that', () => {
  const checkpoints: Checkpoint[] = [];
  let slot = 0n;
  for (let nowMs = 100; nowMs <= 3_000; nowMs += 100) {
    const retention = new WalRetention(checkpoints, slot, RETENTION_MS, BYTES_MAX);
    expect(retention.onStored(BigInt(nowMs), nowMs)).toBeUndefined();
    slot = retention.confirmable;
    expect(Number(slot)).toBe(Math.max(0, nowMs - RETENTION_MS));
  }
});

test('the checkpoints of a restored state never move the slot back', () => {
  const retention = new WalRetention([{ atMs: 0, lsn: '0/10' }], 0x20n, RETENTION_MS, BYTES_MAX);
  retention.onStored(0x30n, 5_000);
  expect(retention.confirmable).toBe(0x20n);
});

test('the slot serves every backup within the retention, or since the time that an early release has named', async () => {
  const commit = fc.record({
    ms: fc.oneof(fc.integer({ min: 1, max: 60 }), fc.integer({ min: 1, max: 1_000 })),
    bytes: fc.oneof(fc.nat(50), fc.nat(1_500), fc.nat(10_000)),
    restarts: fc.boolean(),
  });
  await fc.assert(
    fc.property(fc.array(commit, { size: 'medium' }), (commits) => {
      const checkpoints: Checkpoint[] = [];
      const history = [{ atMs: 0, lsn: 0n }];
      let retention = new WalRetention(checkpoints, 0n, RETENTION_MS, BYTES_MAX);
      let [nowMs, lsn, coveredSinceMs] = [0, 0n, 0];
      for (const { ms, bytes, restarts } of commits) {
        if (restarts)
          retention = new WalRetention(checkpoints, retention.confirmable, RETENTION_MS, BYTES_MAX);
        nowMs += ms;
        lsn += BigInt(bytes);
        history.push({ atMs: nowMs, lsn });
        const isOverLimit = lsn - retention.confirmable > BYTES_MAX;
        const released = retention.onStored(lsn, nowMs);
        if (!isOverLimit) expect(released).toBeUndefined();
        coveredSinceMs = Math.max(released ?? coveredSinceMs, nowMs - RETENTION_MS);
        const oldestBackup = history.findLast(({ atMs }) => atMs <= coveredSinceMs);
        expect(retention.confirmable).toBeLessThanOrEqual(oldestBackup?.lsn ?? -1n);
        expect(lsn - retention.confirmable).toBeLessThanOrEqual(BYTES_MAX);
        expect(checkpoints.length).toBeLessThanOrEqual(17);
      }
    }),
  );
});
