import { expect, test } from 'vitest';
import { writeInt16, writeInt32 } from '../../../../src/core/protocol/bytes/bytes.ts';
import { ZERO_UUID } from '../../../../src/core/protocol/bytes/uuid.ts';
import { WITH_ERASED } from '../../../../src/core/protocol/reading/read-requests.ts';
import { fillerMarker } from '../../../../src/core/protocol/records/filler.ts';
import {
  ATTRIBUTE,
  FIELD,
  lastOffsetOf,
  RECORD_BATCH_HEADER_BYTES,
  stampBatch,
  stampProducer,
  verifyBatch,
} from '../../../../src/core/protocol/records/record-batch.ts';
import { RecordBatchBuilder } from '../../../../src/core/protocol/records/record-batch-builder.ts';
import { encodeMarker } from '../../../../src/core/protocol/records/transaction-marker.ts';
import { forKafkaConsumer, pastRemovedTail } from '../../../../src/core/server/apis/kafka-batches.ts';
import { emptyBatch } from '../../../../src/core/storage/log/corruption/gaps.ts';
import { fetchRejection } from '../../../../src/core/storage/replication/rejections.ts';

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

function exchange(records: Uint8Array[], { logStartOffset = -1, maxBytes = 1000 } = {}) {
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
  const responses = [{ topicId: ZERO_UUID, partitions }];
  return {
    request,
    response: { throttleTimeMs: 0, errorCode: 0, sessionId: 0, responses, nodeEndpoints: [] },
  };
}

function received(records: Uint8Array[], client: Partial<typeof KAFKA_GO> = {}) {
  const { request, response } = exchange(records, client);
  return forKafkaConsumer(response.responses, request, client.version ?? 17)[0]?.partitions[0]?.records ?? [];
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
  ['kafka-python 2.0', { version: 4 }, 9, [4, 8, 1]],
  ['kafka-go', KAFKA_GO, 9, [4, 8, 1]],
  ['kafka-go, before more offsets than a batch can span,', KAFKA_GO, 2 ** 40, [4, 2 ** 31 + 3, 1]],
])('%s gets one batch for the filler at the end', (_, client, endOffset, expected) => {
  const headers = received([empty(5, 8), fillerMarker(endOffset - 1, 2)], client).map((batch) =>
    verifyBatch(batch),
  );
  expect(headers.map((each) => [each.baseOffset, lastOffsetOf(each), each.recordCount])).toEqual([expected]);
  expect(headers[0]?.partitionLeaderEpoch).toBe(2);
});

test('kafka-python 2.0 gets no batch that ends at offset 0, which it cannot pass', () => {
  expect(received([empty(0, 1)], { version: 4 })).toEqual([]);
});

/** Returns a batch for the offsets 2 to 7 that has one record left. */
function compacted(offset: number): Uint8Array {
  const batch = record(2);
  writeInt32(batch, FIELD.lastOffsetDelta, 5);
  batch[RECORD_BATCH_HEADER_BYTES + 3] = 2 * (offset - 2); // The offset delta, as a zigzag varint.
  stampProducer(batch, 0, PRODUCER);
  return batch;
}

test.each([
  ['continues after a consumed batch', [compacted(4), empty(8, 9)], [record(9)], [record(9)]],
  ['gets filler for a consumed batch at the end', [compacted(4)], [], [fillerMarker(7, 2)]],
  ['gets a batch that has a record at its position', [compacted(5)], [], [compacted(5)]],
  ['costs nothing if a later record follows', [compacted(4), record(8)], [], undefined],
])('a fetch of kafka-go %s', async (_, found, later, expected) => {
  const { request, response } = exchange(found, KAFKA_GO);
  expect(pastRemovedTail(response, request, 17, () => expect.unreachable())).toBeUndefined();
  const result = await pastRemovedTail(response, request, KAFKA_GO.version, async (next) => {
    expect(next).toMatchObject({ maxWaitMs: 0, topics: [{ partitions: [{ fetchOffset: 8 }] }] });
    return exchange(later).response;
  });
  expect(result?.responses[0]?.partitions[0]?.records).toEqual(expected);
});
