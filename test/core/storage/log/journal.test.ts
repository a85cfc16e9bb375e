import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { SimWorld } from '../../../../chaos/sim/world.ts';
import { JournalDrill } from '../../../../chaos/workloads/core/drills/journal-drill.ts';
import { stampBatch } from '../../../../src/core/protocol/records/record-batch.ts';
import { Coalesced } from '../../../../src/core/storage/log/files/file-helpers.ts';
import { decodeFile, encodeFrame, frameBytes } from '../../../../src/core/storage/log/journal/frames.ts';
import type { LogLimits } from '../../../../src/core/storage/log/log-config.ts';
import type { LogDirectory } from '../../../../src/core/storage/log/log-directory.ts';
import { batch, PARTITION_DIR, TestNode, TOPIC } from './support.ts';

const SEGMENT = `${PARTITION_DIR}/00000000000000000000.log`;
const TRIM_MS = 5_100;

/** Opens logs and writes their first record, which goes to the segment. */
async function opened(count: number, limits: Partial<LogLimits> = {}) {
  const node = new TestNode(1, {}, { tailCacheBytesMax: 0, ...limits });
  const { disk } = node.node;
  const directory = await node.open();
  await node.settle(directory.markLossReported());
  const logs = await node.settle(
    Promise.all(
      Array.from({ length: count }, (_, partition) => directory.create(TOPIC, partition, node.config)),
    ),
  );
  const write = async (value: string, to = logs) => {
    for (const log of to) log.appendAsLeader(batch([`${value} ${log.partition}`]), 1, 0);
    for (const log of to) await node.sync(log);
  };
  await write('first');
  const journals = () => [...disk.files().keys()].filter((path) => path.endsWith('.journal'));
  const journalBytes = () => journals().reduce((sum, path) => sum + (disk.files().get(path) ?? 0), 0);
  const values = async (from: LogDirectory, partition = 0) =>
    (await node.readAll(from.get(TOPIC, partition) ?? expect.fail('gone'))).map(([, value]) => value);
  const wait = (ms: number) => node.world.run(node.world.nowMs + ms);
  return { node, disk, directory, logs, write, journals, journalBytes, values, wait };
}

describe('small writes', () => {
  test('to 50 logs share one frame, are readable at once, and survive a power loss', async () => {
    const { node, disk, directory, write, journals, values } = await opened(50);
    const segment = disk.peek(SEGMENT);
    await write('second');
    expect(disk.peek(SEGMENT)).toEqual(segment);
    expect(Buffer.from(disk.peek(journals()[0] ?? '') ?? []).readUInt32BE(8)).toBe(50);
    expect(await values(directory)).toEqual(['first 0', 'second 0']);
    node.crash('power');
    expect(await values(await node.open(), 49)).toEqual(['first 49', 'second 49']);
  });

  test('reach their segments within the checkpoint interval, and at shutdown', async () => {
    const { node, disk, directory, logs, write, journals, journalBytes, wait } = await opened(2);
    await write('second');
    await wait(TRIM_MS);
    expect([journalBytes(), disk.peekDurable(SEGMENT)?.length]).toEqual([0, logs[0]?.sizeBytes]);
    await write('third');
    await node.settle(directory.close());
    expect([journals(), disk.peekDurable(SEGMENT)?.length]).toEqual([[], logs[0]?.sizeBytes]);
  });

  test('keep the journal near its limit', async () => {
    const { write, journalBytes } = await opened(5, { journalBytesMax: 10_000 });
    const sizes = [];
    for (let round = 0; round < 100; round++) {
      await write('more');
      sizes.push(journalBytes());
    }
    expect(Math.max(...sizes)).toBeGreaterThan(4000);
    expect(Math.max(...sizes)).toBeLessThan(11_000);
  });

  test('leave enough space on a small disk to be written back', async () => {
    const { disk, logs, write, journalBytes, wait } = await opened(1);
    disk.capacityBytes = 250_000;
    await wait(1100);
    let mostBytes = 0;
    while (logs[0]?.hasRoom && disk.usedBytes < 230_000) {
      await write('x'.repeat(4000));
      await wait(60);
      mostBytes = Math.max(mostBytes, journalBytes());
    }
    await wait(2 * TRIM_MS);
    expect([mostBytes > 0, journalBytes()]).toEqual([true, 0]);
  });

  test('return to the journal after a large write', async () => {
    const { write, journalBytes } = await opened(1);
    await write('x'.repeat(10_000));
    for (let round = 0; round < 8; round++) await write('small');
    expect(journalBytes()).toBe(0);
    await write('small');
    expect(journalBytes()).toBeGreaterThan(0);
  });

  test.each(['feature level', 'limit', 'flush=os'])(
    'create no journal if the %s rules it out',
    async (reason) => {
      const { node, logs, write, journals, wait } = await opened(
        1,
        reason === 'limit' ? { journalBytesMax: 0 } : {},
      );
      node.policy.mayJournal = () => reason !== 'feature level';
      if (reason === 'flush=os') logs[0]?.setConfig({ ...node.config, flush: 'os' });
      await write('second');
      await write('third');
      await wait(TRIM_MS);
      expect(journals()).toEqual([]);
    },
  );

  test('are not mistaken for corruption by the scrubber', async () => {
    const { node, logs, write } = await opened(1);
    await write('second');
    const log = logs[0] ?? expect.fail('no log');
    const scrubbed = await node.settle(log.scrub.run({ after: async () => {} }, 1, Number.POSITIVE_INFINITY));
    expect([scrubbed, log.failed]).toEqual([log.sizeBytes, undefined]);
  });
});

describe('a failing disk', () => {
  test.each(['write', 'sync'] as const)(
    'exits the process at a %s error, without an acknowledgement',
    async (operation) => {
      const { node, disk, logs, values } = await opened(1);
      disk.survival = { kept: 0, torn: 0 };
      disk.inject({ operation, code: 'EIO', path: '.journal' });
      logs[0]?.appendAsLeader(batch(['second']), 1, 0);
      await node.world.runUntil(() => !node.node.running, 5000);
      expect([node.node.crashes.length, logs[0]?.syncedOffset]).toEqual([1, 1]);
      node.node.restart();
      const recovered = await values(await node.open());
      expect(recovered).toHaveLength(operation === 'sync' ? 2 : 1);
      // What the failed fsync left in the page cache was written again.
      node.crash('power');
      expect(await values(await node.open())).toEqual(recovered);
    },
  );

  test('that is full still starts, serves the journaled records, and writes them back later', async () => {
    const { node, disk, write, journalBytes, values, wait } = await opened(2);
    await write('second');
    disk.capacityBytes = disk.usedBytes;
    node.crash('process');
    const directory = await node.open();
    await wait(TRIM_MS);
    expect(await values(directory)).toEqual(['first 0', 'second 0']);
    expect(journalBytes()).toBeGreaterThan(0);
    disk.clearFaults();
    await wait(TRIM_MS);
    expect([journalBytes(), node.node.crashes]).toEqual([0, []]);
  });
});

describe('a corrupt journal', () => {
  test('costs only the corrupt batch, and its offset is not reused', async () => {
    const { node, disk, write, journals, values } = await opened(2);
    await write('second');
    await write('third');
    const [path = ''] = journals();
    disk.rot(path, Buffer.from(disk.peek(path) ?? []).indexOf('second 0'));
    node.crash('power');
    const directory = await node.open();
    expect(directory.get(TOPIC, 0)?.failed).toBe('corrupt');
    expect(await values(directory, 1)).toEqual(['first 1', 'second 1', 'third 1']);
    await node.settle(directory.salvage(TOPIC, 0, 1));
    const log = directory.get(TOPIC, 0);
    expect([log?.failed, log?.logEndOffset]).toEqual([undefined, 3]);
    expect(log?.gaps.local).toMatchObject([{ baseOffset: 1, endOffset: 2 }]);
  });

  test('counts as lost if it hides which logs lost records', async () => {
    const { node, disk, logs, write, journals, journalBytes, values } = await opened(3);
    await write('second', logs.slice(0, 2));
    const frameEnd = journalBytes();
    await write('third', logs.slice(1));
    for (let at = 0; at < frameEnd; at++) disk.rot(journals()[0] ?? '', at, 0x55);
    node.crash('process');
    const directory = await node.open();
    expect([directory.lostJournal, directory.get(TOPIC, 1)?.failed]).toEqual([true, 'corrupt']);
    expect(await values(directory, 2)).toEqual(['first 2', 'third 2']);
    expect(node.world.log.map(({ message }) => message)).toContain('The journal is corrupt');
  });

  test.each(['shortened', 'deleted'])('is reported if it was %s', async (how) => {
    const { node, write, journals, journalBytes } = await opened(1);
    await write('second');
    await write('third');
    node.crash('process');
    const { disk } = node.node.platform;
    const [path = ''] = journals();
    await node.settle(
      how === 'deleted'
        ? disk.remove(path)
        : disk.open(path).then((file) => file.truncate(journalBytes() - 9)),
    );
    expect((await node.open()).lostJournal).toBe(how === 'deleted');
    expect(node.world.log.map(({ message }) => message)).toContain(
      how === 'deleted' ? 'The journal is missing' : 'Truncating the torn tail of the journal',
    );
  });

  test('is reported if only its newest file was deleted', async () => {
    const { node, disk, write, journals, wait } = await opened(1);
    await write('second');
    const [older = ''] = journals();
    const bytes = disk.peek(older) ?? expect.fail();
    await wait(TRIM_MS);
    await write('third');
    await wait(200);
    node.crash('process');
    // This is the state in the middle of a trim, without the newer file.
    const { disk: files } = node.node.platform;
    await node.settle(files.remove(journals()[0] ?? ''));
    await node.settle(files.open(older, { create: true }).then((file) => file.write(0, [bytes])));
    expect((await node.open()).lostJournal).toBe(true);
  });

  test.each(['process', 'power'] as const)('is not lost after a %s crash at any moment', async (crash) => {
    for (const delayMs of [0, 99, 100, 100.1, 101, 300, TRIM_MS]) {
      const { node, logs, write, values, wait } = await opened(1);
      await write('second');
      await wait(delayMs);
      logs[0]?.appendAsLeader(batch(['third']), 1, 0);
      await wait(0.5);
      node.crash(crash);
      const directory = await node.open();
      expect(directory.lostJournal).toBe(false);
      expect(await values(directory)).toContain('second 0');
    }
  });

  test.each([3, -3])(
    'is reported if it loses nothing, because byte %i is in one copy of a head',
    async (at) => {
      const { node, disk, write, journals, journalBytes, values } = await opened(1);
      await write('second');
      disk.rot(journals()[0] ?? '', at < 0 ? journalBytes() + at : at);
      node.crash('process');
      const directory = await node.open();
      expect([directory.cleanShutdown, await values(directory)]).toEqual([true, ['first 0', 'second 0']]);
      expect(node.world.log.map(({ message }) => message)).toContain('The journal is corrupt');
    },
  );

  test('does not replace records that were written back', async () => {
    const { node, disk, write, journals, values } = await opened(1);
    await write('second');
    await write('x'.repeat(10_000));
    const [path = ''] = journals();
    disk.rot(path, Buffer.from(disk.peek(path) ?? []).indexOf('second 0'));
    node.crash('process');
    expect((await values(await node.open())).slice(0, 2)).toEqual(['first 0', 'second 0']);
  });
});

describe('the frames of a file', () => {
  const SALT = 0xfeed_f00d;
  const entries = [0, 1, 2, 3].map((i) => {
    const bytes = batch([`value ${i}`]);
    stampBatch(bytes, 0, 2 ** 40 + i, 1);
    const at = { baseOffset: 2 ** 40, syncedPosition: 2 ** 31, position: 2 ** 31 + i };
    return { name: `${TOPIC}-${'9'.repeat(1 + 8 * (i % 2))}`, ...at, endOffset: 2 ** 40 + i + 1, bytes };
  });
  const half = frameBytes(entries.slice(0, 2));
  const file = new Uint8Array(2 * half);
  encodeFrame(file.subarray(0, half), entries.slice(0, 2), SALT, 0);
  encodeFrame(file.subarray(half), entries.slice(2), SALT, half);

  test('decode to the entries of the complete frames, wherever the file ends', () => {
    expect(decodeFile(file, SALT, false).entries).toMatchObject(entries);
    for (let length = 0; length < file.length; length++) {
      const { entries, lostRanges, endPosition } = decodeFile(file.subarray(0, length), SALT, false);
      expect([entries.length, lostRanges, endPosition]).toEqual(length < half ? [0, [], 0] : [2, [], half]);
    }
  });

  test('name the affected log for every corrupt byte', () => {
    // As in a segment, no checksum covers a batch's leader epoch.
    const checked = (bytes: Uint8Array) => `${bytes.slice().fill(0, 12, 16)}`;
    for (const [at, byte] of file.entries()) {
      const decoded = decodeFile(file.with(at, byte ^ 0x10), SALT, false).entries;
      expect(decoded.map(({ name, endOffset }) => name + endOffset)).toEqual(
        entries.map(({ name, endOffset }) => name + endOffset),
      );
      for (const [i, { bytes, isCorrupt }] of decoded.entries())
        expect(isCorrupt).toBe(checked(bytes) !== checked(entries[i]?.bytes ?? bytes));
    }
  });

  test('never lose an entry unnoticed, whichever bytes are overwritten or moved', async () => {
    const at = fc.nat(file.length - 1);
    await fc.assert(
      fc.property(at, at, at, fc.nat(255), fc.boolean(), (target, from, to, byte, isMoved) => {
        const bytes = isMoved ? file.slice().copyWithin(target, from, to) : file.slice().fill(byte, from, to);
        const decoded = decodeFile(bytes, SALT, false);
        expect(decoded.lostRanges.length > 0).toBe(decoded.entries.length < entries.length);
      }),
    );
  });
});

test.each(Array.from({ length: Number(process.env.DRILL_SEEDS ?? 3) }, (_, seed) => seed))(
  'logs keep what was synced through crashes, truncations, removals and full disks, seed %i',
  async (seed) => {
    const world = new SimWorld({ seed });
    await world.settle(new JournalDrill(world, world.random.fork('drill')).run());
    const messages = world.log.map(({ message }) => message);
    expect(messages).toContain('Replayed the journal');
    expect(messages).not.toContain('The journal is missing');
  },
);

test('a call between two coalesced runs does not start a third beside them', async () => {
  let [running, most] = [0, 0];
  const action = new Coalesced(async () => {
    most = Math.max(most, ++running);
    await Promise.resolve();
    running--;
  });
  await Promise.all([action.run().then(() => action.run()), action.run()]);
  expect(most).toBe(1);
});
