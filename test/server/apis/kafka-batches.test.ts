import { expect, test } from 'vitest';
import { writeInt16 } from '../../../src/protocol/bytes.ts';
import { fillerMarker } from '../../../src/protocol/filler.ts';
import { WITH_ERASED } from '../../../src/protocol/read-requests.ts';
import {
  ATTRIBUTE,
  FIELD,
  lastOffsetOf,
  stampBatch,
  stampProducer,
  verifyBatch,
} from '../../../src/protocol/record-batch.ts';
import { RecordBatchBuilder } from '../../../src/protocol/record-batch-builder.ts';
import { encodeMarker } from '../../../src/protocol/transaction-marker.ts';
import { ZERO_UUID } from '../../../src/protocol/uuid.ts';
import { forKafkaConsumer } from '../../../src/server/apis/kafka-batches.ts';
import { emptyBatch } from '../../../src/storage/log/gaps.ts';
import { fetchRejection } from '../../../src/storage/replication/rejections.ts';

const PRODUCER = { producerId: 7, producerEpoch: 1, baseSequence: 3 };
const KAFKA_GO = { version: 10, logStartOffset: 0, maxBytes: 100 };
const empty = (baseOffset: number, endOffset: number) => emptyBatch({ baseOffset, endOffset }, 2);

function record(offset: number, attributes = 0): Uint8Array {
  const builder = new RecordBatchBuilder({ sizeBytesMax: 100 });
  builder.tryAppend({ timestamp: 1, key: null, value: null });
  const batch = new Uint8Array(builder.build());
  writeInt16(batch, FIELD.attributes, attributes);
  stampProducer(batch, 0, PRODUCER);
  stampBatch(batch, 0, offset, 2);
  return batch;
}

function received(records: Uint8Array[], { version = 17, logStartOffset = -1, maxBytes = 1000 } = {}) {
  const entry = {
    partition: 0,
    currentLeaderEpoch: -1,
    fetchOffset: 5,
    lastFetchedEpoch: -1,
    logStartOffset,
    partitionMaxBytes: 100,
  };
  const partitions = [{ ...fetchRejection(undefined, entry), errorCode: 0, records }];
  const request = { maxBytes, topics: [{ topicId: ZERO_UUID, partitions: [entry] }] };
  return (
    forKafkaConsumer([{ topicId: ZERO_UUID, partitions }], request, version)[0]?.partitions[0]?.records ?? []
  );
}

test('filler is removed, except for a mirror, and the markers of transactions stay', () => {
  const abort = encodeMarker({ ...PRODUCER, isCommit: false, coordinatorEpoch: 0 }, 0);
  stampBatch(abort, 0, 11, 2);
  const log = [empty(5, 6), record(6), empty(7, 8), empty(8, 10), fillerMarker(10, 2), abort, empty(12, 13)];
  expect(received(log)).toEqual([record(6), abort]);
  expect(received(log, { logStartOffset: WITH_ERASED })).toEqual(log);
});

test('a partly erased batch looks compacted, and the stored one is unchanged', () => {
  const stored = record(5, ATTRIBUTE.erased);
  expect(received([stored])).toEqual([record(5)]);
  expect(stored).toEqual(record(5, ATTRIBUTE.erased));
});

test.each([
  ['a current client', {}, 9, [8, 8, 1]],
  ['sarama', { version: 10, logStartOffset: 0 }, 9, [8, 8, 1]],
  ['kafka-go', KAFKA_GO, 9, [4, 8, 1]],
  ['kafka-go, before more offsets than a batch can span,', KAFKA_GO, 2 ** 40, [4, 2 ** 31 + 3, 1]],
])('%s gets one batch for the filler at the end', (_, client, endOffset, expected) => {
  const headers = received([empty(5, 8), fillerMarker(endOffset - 1, 2)], client).map((batch) =>
    verifyBatch(batch),
  );
  expect(headers.map((each) => [each.baseOffset, lastOffsetOf(each), each.recordCount])).toEqual([expected]);
  expect(headers[0]?.partitionLeaderEpoch).toBe(2);
});
