import { expect, test } from 'vitest';
import { markerName } from '../../../chaos/cluster/marker-names.ts';
import { encodeMarker } from '../../../src/core/protocol/records/transaction-marker.ts';

const AT = { topicId: 't', partition: 0 };
const PRODUCER = { producerId: 7, producerEpoch: 3 };
const HANGING = [{ ...AT, ...PRODUCER, txnStartOffset: 10 }];

/** Names an abort marker in a run that had one hanging transaction. */
function abortAt(offset: number, producer = PRODUCER) {
  const batch = encodeMarker({ ...producer, isCommit: false, coordinatorEpoch: 0 }, 0);
  new DataView(batch.buffer, batch.byteOffset).setBigInt64(0, BigInt(offset));
  return markerName(batch, AT, HANGING);
}

test('the abort of a hanging transaction is no duplicate of the marker before it', () => {
  expect(abortAt(11)).not.toBe(abortAt(9));
});

test.each([
  ['the hanging transaction', 11, PRODUCER],
  ['the transaction before it', 8, PRODUCER],
  ['a later transaction', 11, { ...PRODUCER, producerEpoch: 4 }],
  ['another producer', 11, { ...PRODUCER, producerId: 8 }],
])('a second abort of %s is a duplicate', (_, offset, producer) => {
  expect(abortAt(offset + 1, producer)).toEqual(abortAt(offset, producer));
  expect(abortAt(offset, producer)).toBeDefined();
});
