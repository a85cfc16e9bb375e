/**
 * Removes from a Kafka consumer's fetch what only Odradek's logs contain: filler, and the attribute of erased batches.
 * The protocol allows both, but clients depend on what Kafka sends. kafka-go, for example, panics on adjacent empty
 * batches. The log keeps its empty batches, because replicas recover producer state from them.
 */

import { readInt16, readInt64, writeInt16, writeInt32 } from '../../protocol/bytes/bytes.ts';
import { loadCodec } from '../../protocol/codecs/compression.ts';
import type { FetchRequest, FetchResponse } from '../../protocol/messages/fetch.ts';
import { WITH_ERASED } from '../../protocol/reading/read-requests.ts';
import { fillerMarker, isFiller, NO_PRODUCER } from '../../protocol/records/filler.ts';
import {
  ATTRIBUTE,
  compressionOf,
  FIELD,
  lastOffsetOf,
  readBatchHeader,
  stampBatch,
  stampProducer,
} from '../../protocol/records/record-batch.ts';
import { RecordBatchBuilder } from '../../protocol/records/record-batch-builder.ts';
import { RecordCursor } from '../../protocol/records/record-cursor.ts';

type Responses = FetchResponse['responses'];
type Request = Pick<FetchRequest, 'topics' | 'maxBytes'>;

/** The version of Fetch that kafka-go uses. A client id would not identify it: applications set their own. */
const KAFKA_GO_VERSION = 10;
/** The highest version of Fetch that kafka-python 2.0 uses. */
const KAFKA_PYTHON_VERSION = 4;
/** The version 0 and a type that no client knows, in two bytes each. Sarama would require the value of a known type. */
const UNKNOWN_MARKER_KEY = Uint8Array.of(0, 0, 0x7f, 0xff);
const OFFSET_DELTA_MAX = 0x7fff_ffff;

/** Returns the responses as a Kafka consumer receives them. It does not modify the batches, which readers share. */
export function forKafkaConsumer(responses: Responses, request: Request, version: number): Responses {
  // A mirror copies the log as it is.
  if (request.topics[0]?.partitions[0]?.logStartOffset === WITH_ERASED) return responses;
  const positionOf = markerReaderPositions(request, version);
  return responses.map((topic) => {
    if (!topic.partitions.some(({ records }) => records.some(isUnlikeKafka))) return topic;
    const partitions = topic.partitions.map((partition) => {
      const last = partition.records.at(-1);
      if (!last) return partition;
      const kept = partition.records.filter((batch) => !isFiller(batch)).map(withoutErasedAttribute);
      if (kept.length > 0) return { ...partition, records: kept };
      const position = positionOf(topic.topicId, partition.partitionIndex);
      return { ...partition, records: advancingPast(last, position, version) };
    });
    return { ...topic, partitions };
  });
}

const hasErasedAttribute = (batch: Uint8Array): boolean =>
  (readInt16(batch, FIELD.attributes) & ATTRIBUTE.erased) !== 0;

const isUnlikeKafka = (batch: Uint8Array): boolean => isFiller(batch) || hasErasedAttribute(batch);

export function withoutErasedAttribute(batch: Uint8Array): Uint8Array {
  if (!hasErasedAttribute(batch)) return batch;
  const header = readBatchHeader(batch);
  const copy = new Uint8Array(batch);
  writeInt16(copy, FIELD.attributes, header.attributes & ~ATTRIBUTE.erased);
  stampProducer(copy, 0, header); // Also recomputes the checksum.
  return copy;
}

/**
 * Returns the batch that moves a consumer past filler that no record follows. It is a marker, as at the end of a
 * transaction. kafkajs would fetch an empty batch in a tight loop, librdkafka's position would stay before it,
 * kafka-python 2.0 would throw, and kafka-go would rewind to offset 1.
 *
 * The last two also deliver a marker as a message. They do skip a record below their `position`, and then continue
 * after the last offset of that record's batch.
 */
function advancingPast(filler: Uint8Array, position: number | undefined, version: number): Uint8Array[] {
  const header = readBatchHeader(filler);
  const [lastOffset, leaderEpoch] = [lastOffsetOf(header), header.partitionLeaderEpoch];
  if (position === undefined) return [fillerMarker(lastOffset, leaderEpoch)];
  const isPython = version <= KAFKA_PYTHON_VERSION;
  // kafka-python ignores a last offset of 0, so it would fetch that batch in a tight loop.
  if (isPython && lastOffset === 0) return [];
  const batch = isPython ? valuelessMarker() : fillerMarker(0, leaderEpoch);
  stampBatch(batch, 0, position - 1, leaderEpoch);
  writeInt32(batch, FIELD.lastOffsetDelta, Math.min(lastOffset - position + 1, OFFSET_DELTA_MAX));
  stampProducer(batch, 0, NO_PRODUCER);
  return [batch];
}

/** kafka-python deserializes a record before it skips it. Deserializers expect a tombstone, but no marker's bytes. */
function valuelessMarker(): Uint8Array {
  const builder = new RecordBatchBuilder({ sizeBytesMax: 128, transactional: true, control: true });
  builder.tryAppend({ timestamp: 0, key: UNKNOWN_MARKER_KEY, value: null });
  return builder.build(NO_PRODUCER);
}

/** Returns a lookup of the fetch offsets, which finds none unless the client may deliver markers as messages. */
function markerReaderPositions(
  request: Request,
  version: number,
): (topicId: string, partition: number) => number | undefined {
  if (version > KAFKA_PYTHON_VERSION) return () => kafkaGoOffset(request, version);
  let positions: Map<string, number> | undefined;
  return (topicId, partition) => {
    positions ??= new Map(
      request.topics.flatMap((topic) =>
        topic.partitions.map((each) => [`${topic.topicId} ${each.partition}`, each.fetchOffset] as const),
      ),
    );
    return positions.get(`${topicId} ${partition}`);
  };
}

/**
 * Replaces a response to kafka-go whose records are all below its position, because their batch has lost its last
 * records. kafka-go would fetch that batch forever if it is compressed, or if the fetch has waited for `minBytes`.
 * @param readAgain releases `fetched` and serves another request
 * @returns undefined if the batch headers rule that out, so that other fetches neither wait nor decompress
 */
export function pastRemovedTail<R extends Request>(
  fetched: FetchResponse,
  request: R,
  version: number,
  readAgain: (request: R) => Promise<FetchResponse>,
): Promise<FetchResponse> | undefined {
  const position = kafkaGoOffset(request, version);
  if (position === undefined) return undefined;
  const batch = fetched.responses[0]?.partitions[0]?.records.findLast((each) => !isFiller(each));
  if (!batch || readInt64(batch, FIELD.baseOffset) >= position) return undefined;
  const header = readBatchHeader(batch);
  if (header.baseOffset + header.recordCount > position) return undefined;
  return endsBefore(batch, position).then(async (isConsumed) => {
    if (!isConsumed) return fetched;
    const lastOffset = lastOffsetOf(header);
    const topics = request.topics.map((topic) => ({
      ...topic,
      partitions: topic.partitions.map((entry) => ({ ...entry, fetchOffset: lastOffset + 1 })),
    }));
    const next = await readAgain({ ...request, topics, maxWaitMs: 0 });
    const records = [fillerMarker(lastOffset, header.partitionLeaderEpoch)];
    const responses = next.responses.map((topic) => ({
      ...topic,
      partitions: topic.partitions.map((each) =>
        each.errorCode || each.records.length > 0 ? each : { ...each, records },
      ),
    }));
    return { ...next, responses };
  });
}

async function endsBefore(batch: Uint8Array, offset: number): Promise<boolean> {
  try {
    await loadCodec(compressionOf(batch));
    const cursor = new RecordCursor(batch, readBatchHeader(batch));
    while (cursor.next()) if (cursor.offset >= offset) return false;
    return true;
  } catch {
    // A batch that the broker cannot read must not be skipped. The consumer reads it or reports the error.
    return false;
  }
}

/** Returns the fetch offset if the request has the form that kafka-go's `Reader` and `Conn` send. */
function kafkaGoOffset({ topics, maxBytes }: Request, version: number): number | undefined {
  const partitions = topics[0]?.partitions;
  if (version !== KAFKA_GO_VERSION || topics.length !== 1 || partitions?.length !== 1) return undefined;
  const [entry] = partitions;
  return entry?.logStartOffset === 0 && entry.partitionMaxBytes === maxBytes ? entry.fetchOffset : undefined;
}
