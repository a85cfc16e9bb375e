/** Reads a backup as docs/internals/backup-format.md specifies, independently of the restore. */

import type { PartitionBackup } from '../../src/backups/runner/manifest.ts';
import { readUtf8 } from '../../src/core/protocol/bytes/utf8.ts';
import { ATTRIBUTE, splitBatches, verifyBatch } from '../../src/core/protocol/records/record-batch.ts';
import { RecordCursor } from '../../src/core/protocol/records/record-cursor.ts';
import { readFooter, readSegmentObject } from '../../src/core/storage/log/segment-object/reader.ts';
import type { ReadableObjectStore } from '../../src/core/storage/object-store/object-store.ts';

export interface TextRecord {
  readonly offset: number;
  readonly key: string | null;
  readonly value: string | null;
}

/** Returns the committed records of a partition. */
export async function committedRecords(
  store: ReadableObjectStore,
  partition: PartitionBackup,
): Promise<TextRecord[]> {
  const records: TextRecord[] = [];
  for (const segment of partition.segments) {
    const footer = await readFooter(store, segment);
    for await (const run of readSegmentObject(store, segment, { footer })) {
      for (const batch of splitBatches(run)) {
        const header = verifyBatch(batch);
        const { attributes, producerId, baseOffset } = header;
        const isIn = (transaction: { producerId: number; firstOffset: number }) =>
          (attributes & ATTRIBUTE.transactional) !== 0 &&
          transaction.producerId === producerId &&
          transaction.firstOffset <= baseOffset;
        if ((attributes & ATTRIBUTE.control) !== 0) continue;
        if (footer.aborted.some((each) => isIn(each) && baseOffset < each.lastOffset)) continue;
        if (partition.openTransactions.some((each) => isIn(each) && !each.isCommitted)) continue;
        records.push(...recordsOf(new RecordCursor(batch, header)));
      }
    }
  }
  return records.filter(({ offset }) => offset >= partition.startOffset);
}

function* recordsOf(cursor: RecordCursor): Generator<TextRecord> {
  while (cursor.next())
    yield {
      offset: cursor.offset,
      key: cursor.hasKey ? readUtf8(cursor.bytes, cursor.keyStart, cursor.keyEnd) : null,
      value: cursor.hasValue ? readUtf8(cursor.bytes, cursor.valueStart, cursor.valueEnd) : null,
    };
}

/** Returns the newest value of each key that is not deleted. */
export function tableOf(records: readonly TextRecord[]): Record<string, string> {
  const table: Record<string, string> = {};
  for (const { key, value } of records) {
    if (value === null) delete table[String(key)];
    else table[String(key)] = value;
  }
  return table;
}
