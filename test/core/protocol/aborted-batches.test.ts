import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { AbortedBatches } from '../../../src/core/protocol/reading/aborted-batches.ts';
import { readBatchHeader, stampBatch } from '../../../src/core/protocol/records/record-batch.ts';
import { encodeMarker } from '../../../src/core/protocol/records/transaction-marker.ts';
import { batch } from '../storage/log/support.ts';

const steps = fc.array(
  fc.tuple(fc.integer({ min: 0, max: 3 }), fc.constantFrom('write', 'write', 'plain', 'commit', 'abort')),
  { maxLength: 40 },
);

test('exactly the batches of aborted transactions are skipped, wherever a fetch begins', async () => {
  await fc.assert(
    fc.property(steps, fc.nat(40), (list, from) => {
      const batches: { header: ReturnType<typeof readBatchHeader>; isAborted: boolean }[] = [];
      const open = new Map<number, number[]>();
      const aborted: { producerId: number; firstOffset: number; lastOffset: number }[] = [];
      for (const [producerId, step] of list) {
        const offset = batches.length;
        const isEnd = step === 'commit' || step === 'abort';
        const ids = { producerId, producerEpoch: 0 };
        const bytes = isEnd
          ? encodeMarker({ ...ids, isCommit: step === 'commit', coordinatorEpoch: 0 }, 0)
          : batch(['x'], { ...ids, baseSequence: 0, transactional: step === 'write' });
        stampBatch(bytes, 0, offset, 0);
        batches.push({ header: readBatchHeader(bytes), isAborted: false });
        if (step === 'write') open.set(producerId, [...(open.get(producerId) ?? []), offset]);
        if (!isEnd) continue;
        const written = open.get(producerId) ?? [];
        open.delete(producerId);
        const [firstOffset] = written;
        if (step === 'commit' || firstOffset === undefined) continue;
        aborted.push({ producerId, firstOffset, lastOffset: offset });
        for (const each of written)
          batches[each] = { ...(batches[each] as never as object), isAborted: true } as never;
      }
      const listed = aborted
        .filter(({ lastOffset }) => lastOffset >= from)
        .sort((left, right) => left.firstOffset - right.firstOffset);
      const skipped = new AbortedBatches(listed);
      for (const { header, isAborted } of batches.slice(from)) expect(skipped.has(header)).toBe(isAborted);
    }),
  );
});
