import { describe, expect, test } from 'vitest';
import { blockEnd, holesIn, pad } from '../../../../src/core/platform/disk/blocks.ts';
import { FIELD, readBatchHeader, stampBatch } from '../../../../src/core/protocol/records/record-batch.ts';
import { decodeFile, encodeFrame, frameBytes } from '../../../../src/core/storage/log/journal/frames.ts';
import {
  classifyCorruption,
  hasUnwrittenSector,
  scanBatches,
} from '../../../../src/core/storage/log/recovery/batch-scan.ts';
import { inspectCorruption } from '../../../../src/core/storage/log/segments/segment-scan.ts';
import {
  ALIGNMENTS,
  flips,
  isAmbiguous,
  PAYLOADS,
  SECTOR_BYTES,
  tornWrites,
} from '../../platform/disk/torn-writes.ts';
import { batch, NO_JOURNAL, PARTITION_DIR, TestNode, TOPIC } from './support.ts';

const OFFSET = 0x01_02_03;

function batchAt(offset: number, text: string): Uint8Array {
  const bytes = batch([text]);
  stampBatch(bytes, 0, offset, 1);
  return bytes;
}

const join = (...parts: Uint8Array[]) => new Uint8Array(Buffer.concat(parts));

/** As in Kafka, no checksum covers the leader epoch. */
const isLeaderEpoch = (at: number) => at >= FIELD.partitionLeaderEpoch && at < FIELD.magic;

describe('the last write to a segment, at every alignment,', () => {
  async function verdictOf(bytes: Uint8Array, start: number, pageCacheLost = true) {
    const { consumedBytes, nextOffset: offset } = scanBatches(bytes.subarray(start), OFFSET, () => {});
    const at = { position: start + consumedBytes, offset, endPosition: bytes.length };
    const read = async (_: number, from: number, length: number) => bytes.slice(from, from + length);
    const found = await inspectCorruption({ read }, 0, at);
    return classifyCorruption({ ...found, offset, recoveryPoint: OFFSET, pageCacheLost, flush: 'sync' })
      .verdict;
  }

  const writes = PAYLOADS.flatMap(([name, text]) => [
    [name, batchAt(OFFSET, text)] as const,
    [`${name}, then a batch`, join(batchAt(OFFSET, text), batchAt(OFFSET + 1, 'next'))] as const,
  ]);

  test.each(writes)('is torn if sectors or its end are missing: %s', async (_, write) => {
    const wrong: string[] = [];
    for (const start of ALIGNMENTS)
      for (const { what, bytes } of tornWrites(join(new Uint8Array(start), write), start))
        if ((await verdictOf(bytes, start)) !== 'torn') wrong.push(`${start}: ${what}`);
    expect(wrong.slice(0, 5)).toEqual([]);
  });

  test.each(writes)('is corrupt if a byte has changed: %s', async (_, write) => {
    const wrong: string[] = [];
    for (const start of ALIGNMENTS)
      for (const flip of flips(join(new Uint8Array(start), write), start, 22)) {
        const { what, bytes, at } = flip;
        const second = start + readBatchHeader(write).sizeBytes;
        const from = at < second ? start : second;
        // The mark of the padding, followed by zeros to the end of its sector, also looks like an unwritten sector.
        const isPadding =
          at === from && bytes[at] === 0xff && isAmbiguous({ ...flip, bytes: bytes.with(at, 0) }, from);
        if (isAmbiguous(flip, from) || isPadding || isLeaderEpoch(at - from)) continue;
        if ((await verdictOf(bytes, start)) !== 'corrupt') wrong.push(`${start}: ${what}`);
      }
    expect(wrong.slice(0, 5)).toEqual([]);
  });

  const padded = (bytes: Uint8Array) =>
    join(bytes, pad(new Uint8Array(blockEnd(bytes.length) - bytes.length)));
  const write = batchAt(OFFSET, 'x'.repeat(530));

  test('is torn if it has replaced only a part of the padding', async () => {
    for (const start of ALIGNMENTS.slice(1)) {
      const before = padded(new Uint8Array(start));
      const after = padded(join(new Uint8Array(start), write));
      const cut = start + 6 + (start % 500);
      for (const bytes of [
        join(before.subarray(0, SECTOR_BYTES), after.subarray(SECTOR_BYTES)),
        join(after.subarray(0, cut), before.subarray(cut)),
      ])
        expect(await verdictOf(bytes, start), `${start}`).toBe('torn');
    }
  });

  test.each([true, false])(
    'is corrupt if its length points past the padding (power loss: %s)',
    async (isLost) => {
      for (const start of ALIGNMENTS) {
        const bytes = padded(join(new Uint8Array(start), write)).with(start + FIELD.length + 1, 1);
        expect(await verdictOf(bytes, start, isLost), `${start}`).toBe('corrupt');
      }
    },
  );

  test('is corrupt if many bytes have changed, but no sector is missing', async () => {
    const bytes = join(new Uint8Array(100), write).fill(7, 200, 300);
    expect(await verdictOf(bytes, 100)).toBe('corrupt');
  });

  test('is torn if it is so large that a changed byte often explains its checksum by chance', () => {
    const large = batchAt(OFFSET, 'x'.repeat(1_000_000));
    for (let sector = 1; sector <= 40; sector++) {
      const bytes = large.slice().fill(0, sector * SECTOR_BYTES, (sector + 1) * SECTOR_BYTES);
      expect(hasUnwrittenSector(bytes, holesIn(bytes, 0), OFFSET), `${sector}`).toBe(true);
    }
  });
});

describe('the last frame of a journal, at every alignment,', () => {
  const SALT = 0xfeed_f00d;
  const entryOf = (partition: number, bytes: Uint8Array, endOffset: number) => {
    return { name: `${TOPIC}-${partition}`, baseOffset: 0, syncedPosition: 9, position: 9, endOffset, bytes };
  };

  function fileOf(text: string, start: number) {
    const entries = [
      entryOf(0, join(batchAt(OFFSET, 'first'), batchAt(OFFSET + 1, text)), OFFSET + 2),
      entryOf(1, batchAt(OFFSET, 'other'), OFFSET + 1),
    ];
    const file = new Uint8Array(start + frameBytes(entries));
    encodeFrame(file.subarray(start), entries, SALT, start);
    return file;
  }

  test.each(PAYLOADS)('is torn or intact if sectors or its end are missing: %s', (_, text) => {
    const wrong: string[] = [];
    for (const start of ALIGNMENTS)
      for (const { what, bytes } of tornWrites(fileOf(text, start), start)) {
        const { entries, lostRanges, corruptHeads, endPosition } = decodeFile(bytes, SALT, true, start);
        const isCorrupt =
          entries.some((entry) => entry.isCorrupt) || lostRanges.length + corruptHeads.length > 0;
        if (isCorrupt || endPosition !== (entries.length === 0 ? start : bytes.length))
          wrong.push(`${start}: ${what}`);
      }
    expect(wrong.slice(0, 5)).toEqual([]);
  });

  test.each(PAYLOADS)('keeps its entries if a byte has changed: %s', (_, text) => {
    const wrong: string[] = [];
    const HEAD_BYTES = 144;
    for (const start of ALIGNMENTS) {
      const file = fileOf(text, start);
      for (const from of [start, start + HEAD_BYTES])
        for (const flip of flips(file, from, 22))
          if (!isAmbiguous(flip, start) && decodeFile(flip.bytes, SALT, true, start).entries.length !== 2)
            wrong.push(`${start}: ${flip.what}`);
    }
    expect(wrong.slice(0, 5)).toEqual([]);
  });

  test('is lost if both of its heads are overwritten', () => {
    const bytes = fileOf('text', 0).fill(7);
    expect(decodeFile(bytes, SALT, true).lostRanges).toEqual([{ position: 0, endPosition: bytes.length }]);
  });
});

test.each(['segment', 'journal'])(
  'a changed byte in the last acknowledged batch of a %s takes the log offline after a power loss',
  async (where) => {
    const node = new TestNode(1, {}, where === 'segment' ? NO_JOURNAL : {});
    const { disk } = node.node;
    const log = await node.openLog();
    for (const value of ['first', `last${'\0'.repeat(2000)}`]) {
      log.appendAsLeader(batch([value]), 1, 0);
      await node.sync(log);
    }
    const journal = [...disk.files().keys()].find((path) => path.endsWith('.journal'));
    const path = journal ?? `${PARTITION_DIR}/00000000000000000000.log`;
    disk.rot(path, Buffer.from(disk.peek(path) ?? []).indexOf('last'), 0x5a);
    expect((await node.reopenLog('power')).failed).toBe('corrupt');
  },
);
