import { describe, expect, test } from 'vitest';
import type { LogConfig } from '../../../../src/core/storage/log/log-config.ts';
import { countRecords } from '../../../../src/core/storage/log/reading/record-count.ts';
import { MemoryTier, TIERING } from './memory-tier.ts';
import { batch, TestNode, TOPIC } from './support.ts';

const HOUR_MS = 3_600_000;

/** Opens a tiered log that holds two batches per segment and reads them from the disk. */
async function tiered(changes: Partial<LogConfig> = {}) {
  const node = new TestNode(1, { tiering: TIERING, segmentBytes: 160, ...changes }, { tailCacheBytesMax: 0 });
  const remote = new MemoryTier();
  const directory = await node.open();
  node.policy.remoteOf = () => remote;
  const log = await node.settle(directory.create(TOPIC, 0, node.config));
  const nowMs = node.node.platform.clock.wallMs();
  const commit = async () => {
    await node.sync(log);
    log.setHighWatermark(log.logEndOffset);
  };
  const append = (timestamps: readonly number[], epoch = 0) => {
    for (const timestamp of timestamps)
      log.appendAsLeader(batch([`${log.logEndOffset}`], { timestamp }), epoch, nowMs);
    return commit();
  };
  const retain = (afterMs = 1_000) => node.settle(log.retention.apply(nowMs + afterMs));
  const offload = async (endOffset?: number) => {
    await node.settle(remote.upload(log, endOffset));
    await retain();
  };
  return { node, log, remote, nowMs, commit, append, retain, offload };
}

test.each([2, 5])(
  'the epochs of uploaded records survive a corrupt epoch file, with local records of epoch %i',
  async (localEpoch) => {
    const { node, log, remote, nowMs, append, offload } = await tiered();
    await append([1, 2, 3], 0);
    await append([4], 1);
    await append([5, 6], 2);
    await append([7], localEpoch);
    await offload(6);
    const epochs = [...log.epochs];
    expect(log.localLogStartOffset).toBe(6);
    node.crash('process');
    const { disk } = node.node;
    for (const [path, size] of disk.files())
      if (path.endsWith('leader-epoch-checkpoint')) disk.rot(path, size >> 1, 0x10);
    const reopened = (await node.open()).get(TOPIC, 0) ?? expect.fail('the log is gone');
    const retain = async () => {
      await node.settle(reopened.retention.apply(nowMs));
      await node.world.run(node.world.nowMs + 100);
    };
    remote.before = () => Promise.reject(new Error('the store is down'));
    await retain();
    expect(reopened.epochAt(0)).toBe(-1);
    remote.before = async () => {};
    await retain();
    expect(reopened.epochs).toEqual(epochs);
    const { requests } = remote;
    await retain();
    expect(remote.requests).toBe(requests);
  },
);

describe('local retention', () => {
  test('deletes only what is uploaded, even past the total retention', async () => {
    const { node, log, append, retain, offload } = await tiered({ retentionMs: 1, retentionBytes: 1 });
    await append([1, 2, 3, 4, 5, 6]);
    await retain();
    expect(log.localLogStartOffset).toBe(0);
    await offload(3);
    expect([log.logStartOffset, log.localLogStartOffset]).toEqual([0, 2]);
    expect((await node.readAll(log)).map(([, value]) => value).join('')).toBe('012345');
  });

  test('keeps records whose offsets were uploaded with another history', async () => {
    const { node, log, remote, append, retain } = await tiered();
    await append([1, 2, 3, 4]);
    await node.settle(remote.upload(log));
    remote.lastEpoch = 7;
    await retain();
    expect(log.localLogStartOffset).toBe(0);
  });

  test('is not blocked by future timestamps (KAFKA-20609)', async () => {
    const { log, nowMs, append, offload } = await tiered({ timestampAfterMaxMs: Number.POSITIVE_INFINITY });
    await append([nowMs + 9_000 * HOUR_MS, 2, 3, 4]);
    await offload();
    expect(log.localLogStartOffset).toBe(4);
  });

  test.each([{ localRetentionMs: 500 }, { localRetentionMs: -1, localRetentionBytes: 1 }])(
    'frees the disk of a topic that never fills a segment: %o',
    async (limits) => {
      const { log, append, offload } = await tiered({
        segmentBytes: 2 ** 30,
        tiering: { ...TIERING, ...limits },
      });
      await append([1, 2]);
      await offload(1);
      await append([3]);
      await offload(2);
      expect(log.localLogStartOffset).toBe(2);
    },
  );

  test('without uploads, expires local records once the remote ones are gone', async () => {
    const { log, remote, append, retain, offload } = await tiered({
      retentionMs: 0,
      tiering: { ...TIERING, isCopyDisabled: true },
    });
    await append([1, 2, 3, 4]);
    await offload(2);
    expect([log.logStartOffset, log.localLogStartOffset]).toEqual([0, 2]);
    await remote.trim(2, 0);
    await retain();
    expect(log.logStartOffset).toBe(4);
  });

  test('goes on during a backup, unlike the retention of a log without tiers', async () => {
    const { node, log, append, retain, offload } = await tiered({ retentionMs: 0 });
    node.policy.isHeld = () => true;
    await append([1, 2, 3, 4]);
    await offload(2);
    const { tiering: _, ...plain } = log.config;
    log.setConfig(plain);
    await retain();
    expect(log.logStartOffset).toBe(2);
    node.policy.isHeld = () => false;
    await retain();
    expect(log.logStartOffset).toBe(4);
  });
});

describe('reads', () => {
  test('find an aborted transaction whose marker is in the other tier (Redpanda #7819)', async () => {
    const { node, log, nowMs, append, commit, offload } = await tiered();
    const producer = { producerId: 5, producerEpoch: 0 };
    log.appendAsLeader(batch(['x'], { ...producer, baseSequence: 0, transactional: true }), 0, nowMs, {
      verification: { entry: undefined },
    });
    await append([1, 2, 3]);
    log.appendMarker({ ...producer, isCommit: false, coordinatorEpoch: 0, transactionVersion: 1 }, 0, nowMs);
    await commit();
    for (const uploaded of [2, 5]) {
      await offload(uploaded);
      expect(log.localLogStartOffset).toBe(uploaded);
      for (const to of [1, 5])
        expect(await node.settle(Promise.resolve(log.abortedBetween(0, to)))).toEqual([
          { producerId: 5, firstOffset: 0, lastOffset: 4 },
        ]);
    }
    expect(await node.settle(countRecords(log, 0, 5))).toMatchObject({ count: 3 });
  });

  test.each([
    ['abort', 'commit', [{ producerId: 5, firstOffset: 0, lastOffset: 2 }]],
    ['commit', 'abort', [{ producerId: 5, firstOffset: 2, lastOffset: 4 }]],
  ])(
    'let each tier decide its own records if an unclean election replaces %s with %s',
    async (lost, kept, expected) => {
      const { node, log, nowMs, append, commit, offload } = await tiered();
      const producer = { producerId: 5, producerEpoch: 0 };
      const send = (baseSequence: number, epoch: number) =>
        log.appendAsLeader(batch(['x'], { ...producer, baseSequence, transactional: true }), epoch, nowMs, {
          verification: { entry: undefined },
        });
      const end = (outcome: string, epoch: number) => {
        const marker = { isCommit: outcome === 'commit', coordinatorEpoch: 0, transactionVersion: 1 };
        log.appendMarker({ ...producer, ...marker }, epoch, nowMs);
        return commit();
      };
      send(0, 0);
      await append([1, 2, 3, 4, 5]);
      await end(lost, 0);
      await offload(2);
      await node.settle(log.truncateTo(3));
      send(1, 1);
      await end(kept, 1);
      expect(log.localLogStartOffset).toBe(2);
      expect(await node.settle(Promise.resolve(log.abortedBetween(0, 5)))).toEqual(expected);
    },
  );

  test('search by time like a scan, wherever the tiers meet', async () => {
    const { node, log, append, offload } = await tiered();
    const times = [3, 1, 5, 9, 2, 9, 7, 8];
    await append(times);
    for (let end = 0; end <= times.length; end++) {
      await offload(end);
      for (let time = 0; time <= 10; time++)
        expect((await node.settle(log.offsetForTimestamp(time)))?.offset ?? -1).toBe(
          times.findIndex((each) => each >= time),
        );
      expect(await node.settle(log.offsetOfLargestTimestamp(8))).toMatchObject({ offset: 3 });
    }
    await node.settle(log.advanceLogStartOffset(6));
    expect(await node.settle(log.offsetOfLargestTimestamp(8))).toMatchObject({ offset: 7 });
  });

  test('respect a log start that moves meanwhile (Redpanda #18097)', async () => {
    const { node, log, remote, append, offload } = await tiered();
    await append([1, 2, 3, 4]);
    await offload();
    const resume = remote.hang();
    const search = log.offsetForTimestamp(0);
    const read = expect(log.read(0, 1, 4)).rejects.toMatchObject({ code: 'OFFSET_OUT_OF_RANGE' });
    await node.settle(log.advanceLogStartOffset(3));
    resume();
    await read;
    expect(await node.settle(search)).toMatchObject({ offset: 3 });
  });

  test('continue remotely if local retention overtakes them', async () => {
    const { node, log, remote, append, retain } = await tiered();
    await append([1, 2, 3, 4, 5, 6]);
    await node.settle(remote.upload(log));
    const pending = Promise.all([log.offsetForTimestamp(4), log.read(0, 1, 6)]);
    await retain();
    expect(await node.settle(pending)).toMatchObject([{ offset: 3 }, { nextOffset: 1 }]);
  });

  test('fail retriably during an outage, and leave the log online', async () => {
    const { node, log, remote, append, offload } = await tiered();
    await append([1, 2, 3, 4]);
    await offload(2);
    remote.before = () => Promise.reject(new Error('timed out'));
    await expect(node.read(log, 0)).rejects.toMatchObject({ code: 'REPLICA_NOT_AVAILABLE' });
    await append([5]);
    expect(await node.read(log, 2, 1)).toMatchObject({ nextOffset: 3 });
  });
});

test('no byte counts in both tiers (KAFKA-20732)', async () => {
  const { node, log, remote, append, offload } = await tiered();
  await append([1, 2, 3, 4, 5]);
  const { sizeBytes } = log;
  for (let end = 0; end <= 5; end++) {
    await offload(end);
    expect(remote.sizeBytes + (await node.settle(log.tiers.bytesFrom(end)))).toBe(sizeBytes);
  }
});

test('share groups are warned about the total retention, not the local one', async () => {
  const { node, log, nowMs, append, offload } = await tiered({ retentionMs: 10 * HOUR_MS });
  await append([nowMs - 6 * HOUR_MS, nowMs - HOUR_MS, nowMs]);
  await offload();
  expect(await node.settle(log.retention.expiringOffset(nowMs, 0.5))).toBe(1);
});

test('the epochs of remote records survive a power loss', async () => {
  const { node, append, offload } = await tiered();
  for (const epoch of [0, 1, 2]) await append([1, 2], epoch);
  await offload();
  const log = await node.reopenLog('power');
  log.setConfig(node.config);
  expect([log.localLogStartOffset, log.epochAt(0), log.endOffsetForEpoch(0).endOffset]).toEqual([6, 0, 2]);
});
