/**
 * The rules for writers that may write only some keys of a topic. Their records share partitions with those of
 * other users, so the node believes nothing but their keys, values and headers. It copies these into a batch of
 * its own: uncompressed, so that every reader can decode it at no extra cost, and with the node's time.
 */

import type { TopicImage } from '../../../cluster/metadata/image.ts';
import { writeInt16, writeInt32, writeInt64 } from '../../../protocol/bytes/bytes.ts';
import { varintBytes, writeVarint } from '../../../protocol/bytes/varint.ts';
import type { Decompressor } from '../../../protocol/codecs/decompression.ts';
import { type ErrorName, KafkaError } from '../../../protocol/errors/errors.ts';
import { InvalidRecords } from '../../../protocol/errors/invalid-records.ts';
import { partitionOfKey } from '../../../protocol/keys/murmur2.ts';
import {
  ATTRIBUTE,
  FIELD,
  RECORD_BATCH_HEADER_BYTES,
  RecordBatchError,
  type RecordBatchHeader,
  stampProducer,
  verifyBatch,
} from '../../../protocol/records/record-batch.ts';
import { RecordCursor } from '../../../protocol/records/record-cursor.ts';
import { checkTimestampWidth } from '../../../protocol/records/timestamp-units.ts';
import { DEAD_LETTER_HEADER_PREFIX } from '../../../protocol/topics/dead-letter-headers.ts';
import { type KeyScope, keyMatcher, scopeAdvice } from '../../../security/key-scope.ts';

/** Queues, delay topics and dead-letter topics act on these headers, for example by replying to another key. */
const RESERVED_HEADER_PREFIXES = ['odradek.', DEAD_LETTER_HEADER_PREFIX];

export interface ScopedWrite {
  readonly scope: KeyScope;
  readonly topic: TopicImage;
  readonly partition: number;
  readonly timestamp: number;
  /** Returns the decompressor for a batch, which must not expand it beyond what the topic could store. */
  decompressorFor(header: RecordBatchHeader): Decompressor;
  /** Throws if a record's key, value and headers together are too large. */
  checkRecordSize(bytes: number): void;
  /** Returns the id under which the batch is stored, or throws. */
  producerIdFor(header: RecordBatchHeader): number;
  /** The error code for a key of another partition. */
  readonly misplacedCode: ErrorName;
  /** Returns the message of a denial, in which `detail` follows the topic. */
  explain(detail: string): string;
}

export interface ScopedBatch {
  readonly bytes: Uint8Array;
  /**
   * Set if a key belongs to another partition. The batch must still reach the log, which may already have it from
   * before partitions were added.
   */
  readonly misplaced: KafkaError | undefined;
}

/** Returns the batch to store in place of the writer's own, or the error with which to reject it. */
export function scopedBatch(batch: Uint8Array, write: ScopedWrite): ScopedBatch | KafkaError {
  // A delayed record names its final key in a header, so its own key restricts nothing.
  if (write.topic.config.delay || write.topic.config.jobs)
    return new KafkaError(
      'TOPIC_AUTHORIZATION_FAILED',
      write.explain(
        `, but a ${write.topic.config.delay ? 'delay' : 'status'} topic requires an ACL without a key pattern`,
      ),
    );
  let header: RecordBatchHeader | undefined;
  try {
    if (batch.length >= RECORD_BATCH_HEADER_BYTES) checkTimestampWidth(batch, write.timestamp);
    header = verifyBatch(batch);
    return copyOf(batch, header, write);
  } catch (error) {
    if (error instanceof KafkaError) return error;
    if (!(error instanceof RecordBatchError)) throw error;
    // Clients retry CORRUPT_MESSAGE, which helps only if the batch was corrupted in transit.
    return header
      ? new KafkaError('INVALID_RECORD', `the batch is malformed: ${error.message}`)
      : new KafkaError('CORRUPT_MESSAGE', error.message);
  }
}

/** Returns why a key-scoped writer may not write a record whose key is in its scope, if there is a reason. */
export function scopedRecordFault(
  record: {
    readonly key: Uint8Array | null;
    readonly partition?: number | undefined;
    readonly headers?: readonly { readonly key: string }[] | undefined;
  },
  topic: TopicImage,
): string | undefined {
  const { key, partition, headers = [] } = record;
  const own = key && partitionOfKey(key, topic.partitions.length);
  if (partition !== undefined && own !== null && partition !== own)
    return `the key belongs to partition ${own}, and an ACL with a key pattern allows no other; omit the partition`;
  return headers.map((header) => headerFault(header.key)).find((fault) => fault !== undefined);
}

function headerFault(name: string): string | undefined {
  const prefix = RESERVED_HEADER_PREFIXES.find((each) => name.startsWith(each));
  return prefix && `headers that start with "${prefix}" require an ACL without a key pattern`;
}

const strictDecoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

function encodedHeaderFault(name: Uint8Array): string | undefined {
  try {
    return headerFault(strictDecoder.decode(name));
  } catch {
    // Some consumers fail on the whole batch if they cannot decode a header's name.
    return 'the name of a header is not UTF-8';
  }
}

function copyOf(batch: Uint8Array, header: RecordBatchHeader, write: ScopedWrite): ScopedBatch {
  const { scope, topic, partition } = write;
  checkHeader(batch, header);
  const producerId = write.producerIdFor(header);
  const cursor = new RecordCursor(batch, header, write.decompressorFor(header));
  // No record grows, because the deltas of its timestamp and offset get their shortest encoding.
  const copy = new Uint8Array(RECORD_BATCH_HEADER_BYTES + cursor.bytes.length - cursor.end);
  const isAllowed = keyMatcher(scope);
  let misplaced: KafkaError | undefined;
  let at = RECORD_BATCH_HEADER_BYTES;
  for (let index = 0; cursor.next(); index++) {
    const { bytes, start, end } = cursor;
    const key = bytes.subarray(cursor.keyStart, cursor.keyEnd);
    if (!cursor.hasKey || !isAllowed(key))
      throw new KafkaError(
        'TOPIC_AUTHORIZATION_FAILED',
        write.explain(`, and not the key of record ${index} in the batch${scopeAdvice(scope)}`),
      );
    write.checkRecordSize(checkedSize(cursor, index));
    const own = partitionOfKey(key, topic.partitions.length);
    if (own !== partition) misplaced ??= misplacedError(write, index, own);
    at = writeVarint(copy, at, 2 + varintBytes(index) + end - start);
    at = writeVarint(copy, at + 2, index); // The attributes and the timestamp delta stay 0.
    copy.set(bytes.subarray(start, end), at);
    at += end - start;
  }
  if (at > topic.config.maxMessageBytes)
    throw new KafkaError(
      'MESSAGE_TOO_LARGE',
      `the batch has ${at} bytes without compression, but max.message.bytes is ${topic.config.maxMessageBytes}`,
    );
  copy.set(batch.subarray(0, RECORD_BATCH_HEADER_BYTES));
  writeInt64(copy, FIELD.baseOffset, 0);
  writeInt32(copy, FIELD.length, at - FIELD.partitionLeaderEpoch);
  writeInt16(copy, FIELD.attributes, header.attributes & ATTRIBUTE.transactional);
  writeInt64(copy, FIELD.baseTimestamp, write.timestamp);
  writeInt64(copy, FIELD.maxTimestamp, write.timestamp);
  stampProducer(copy, 0, producerId < 0 ? NO_PRODUCER : { ...header, producerId });
  return { bytes: copy.subarray(0, at), misplaced };
}

const NO_PRODUCER = { producerId: -1, producerEpoch: -1, baseSequence: -1 };

/** Checks what the copy would hide from the log's own checks. */
function checkHeader(batch: Uint8Array, { sizeBytes, attributes }: RecordBatchHeader): void {
  if (sizeBytes < batch.length)
    throw new KafkaError('INVALID_RECORD', 'a request may contain only one batch per partition');
  if ((attributes & ATTRIBUTE.control) !== 0)
    throw new KafkaError('INVALID_RECORD', 'a client cannot write control batches');
}

/** Checks the cursor's record. Returns the size of its key, value and headers, with two bytes more per header. */
function checkedSize(cursor: RecordCursor, index: number): number {
  const { bytes, headerCount } = cursor;
  if (cursor.offsetDelta !== index)
    throw new RecordBatchError('corrupt', `record ${index} has the offset delta ${cursor.offsetDelta}`);
  let contentBytes = 0;
  let prefixBytes = varintBytes(headerCount);
  const add = (length: number) => {
    contentBytes += length;
    prefixBytes += varintBytes(length);
  };
  add(cursor.keyEnd - cursor.keyStart);
  add(cursor.valueEnd - cursor.valueStart);
  cursor.readHeaders((keyStart, keyEnd, valueStart, valueEnd) => {
    const fault = encodedHeaderFault(bytes.subarray(keyStart, keyEnd));
    if (fault) throw new InvalidRecords('INVALID_RECORD', [index], fault);
    add(keyEnd - keyStart);
    add(valueEnd - valueStart);
  });
  // Decoders disagree about the surplus bits of an overlong varint.
  if (contentBytes + prefixBytes !== cursor.end - cursor.start)
    throw new RecordBatchError(
      'corrupt',
      `record ${index} has a length that is not in its shortest encoding`,
    );
  return contentBytes + 2 * headerCount;
}

const misplacedError = ({ topic, partition, misplacedCode }: ScopedWrite, index: number, own: number) =>
  new InvalidRecords(
    misplacedCode,
    [index],
    `the key belongs to partition ${own} of ${topic.partitions.length}, not ${partition}. An ACL with a key pattern requires the murmur2 partitioner (librdkafka: partitioner=murmur2_random). If partitions were added, refresh the metadata`,
  );
