/**
 * A transaction marker (KIP-98) is a control batch with one record. Its key indicates commit or abort, and
 * its value holds the coordinator epoch.
 */

import { readInt16, readInt32, writeInt16, writeInt32 } from '../bytes/bytes.ts';
import { readBatchHeader } from './record-batch.ts';
import { RecordBatchBuilder } from './record-batch-builder.ts';
import { RecordCursor } from './record-cursor.ts';

export interface TransactionMarker {
  readonly producerId: number;
  readonly producerEpoch: number;
  readonly isCommit: boolean;
  readonly coordinatorEpoch: number;
}

/** Kafka's types of control records. */
const ABORT = 0;
const COMMIT = 1;
/** The key and the value of a transaction marker each begin with a two-byte version, which is 0. */
const VERSION_BYTES = 2;
const KEY_BYTES = VERSION_BYTES + 2;
const VALUE_BYTES = VERSION_BYTES + 4;

/** Builds the control batch of a marker. */
export function encodeMarker(marker: TransactionMarker, timestamp: number): Uint8Array {
  const { producerId, producerEpoch, isCommit, coordinatorEpoch } = marker;
  const key = new Uint8Array(KEY_BYTES);
  writeInt16(key, VERSION_BYTES, isCommit ? COMMIT : ABORT);
  const value = new Uint8Array(VALUE_BYTES);
  writeInt32(value, VERSION_BYTES, coordinatorEpoch);
  const builder = new RecordBatchBuilder({ sizeBytesMax: 1024, transactional: true, control: true });
  builder.tryAppend({ timestamp, key, value });
  return builder.build({ producerId, producerEpoch, baseSequence: -1 });
}

/** Decodes a transaction marker. Returns undefined for other control batches. */
export function readMarker(
  batch: Uint8Array,
): Pick<TransactionMarker, 'isCommit' | 'coordinatorEpoch'> | undefined {
  const cursor = new RecordCursor(batch, readBatchHeader(batch));
  if (!cursor.next()) return undefined;
  const { bytes, keyStart, keyEnd, valueStart, valueEnd } = cursor;
  if (keyEnd - keyStart < KEY_BYTES || valueEnd - valueStart < VALUE_BYTES) return undefined;
  const type = readInt16(bytes, keyStart + VERSION_BYTES);
  if (type !== ABORT && type !== COMMIT) return undefined;
  return { isCommit: type === COMMIT, coordinatorEpoch: readInt32(bytes, valueStart + VERSION_BYTES) };
}
