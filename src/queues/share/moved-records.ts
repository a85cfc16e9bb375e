/** Reads failed records from their log, and builds their copies for the dead-letter topic and the delay topic. */

import type { MetadataImage, TopicImage } from '../../core/cluster/metadata/image.ts';
import { readUtf8 } from '../../core/protocol/bytes/utf8.ts';
import { hasCodec, loadCodec } from '../../core/protocol/codecs/compression.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';
import {
  compressionOf,
  lastOffsetOf,
  readBatchHeader,
  splitBatches,
} from '../../core/protocol/records/record-batch.ts';
import type { RecordHeader } from '../../core/protocol/records/record-batch-builder.ts';
import { RecordCursor } from '../../core/protocol/records/record-cursor.ts';
import type { RecordData } from '../../core/protocol/records/record-decoder.ts';
import {
  DEAD_LETTER_HEADER,
  DEAD_LETTER_HEADER_PREFIX,
  splitStack,
} from '../../core/protocol/topics/dead-letter-headers.ts';
import { shareConfigOf } from '../metadata/share-config.ts';
import {
  ATTEMPTS_HEADER,
  DELAY_HEADER,
  DELAY_HEADER_PREFIX,
  JOB_EXCLUSIVE_HEADER,
  JOB_ID_HEADER,
  positionalJobId,
  retryKeyOf,
} from '../protocol/delay-headers.ts';
import type { OutgoingRecord } from '../scheduler/routing.ts';
import type { MovableRecord, MoveKind, MoveSource } from './move-source.ts';

const READ_BYTES = 64 * 1024;
/** Reading stops after this many decompressed bytes, which bounds the memory of one transaction. */
const TRANSACTION_BYTES = 2 ** 20;

const encoder = new TextEncoder();
const textHeader = (key: string, value: string | number): RecordHeader => ({
  key,
  value: encoder.encode(String(value)),
});

/** The topic to which a share partition moves records. */
export interface Destination {
  readonly topic: TopicImage;
  /** False if the copies omit the original key, value and headers. */
  readonly needsOriginals: boolean;
  /** Returns the record to write, or undefined if the failed record should stay. */
  copy(failed: MovableRecord, original: RecordData | undefined): OutgoingRecord | undefined;
}

/** Returns undefined if no destination is configured, and an error if the configured one cannot be used. */
export function destinationOf(
  image: MetadataImage,
  source: MoveSource,
  kind: MoveKind,
): Destination | KafkaError | undefined {
  const from = image.topics.get(source.topicId);
  return from && (kind === 'dead' ? deadLetterTopic : delayTopic)(image, source, from);
}

function deadLetterTopic(
  image: MetadataImage,
  { groupId, partition }: MoveSource,
  from: TopicImage,
): Destination | KafkaError | undefined {
  const { deadLetters } = shareConfigOf(image, groupId);
  if (deadLetters === undefined) return undefined;
  const topic = image.topicByName(deadLetters.topic);
  const unusable = (problem: string) =>
    new KafkaError('INVALID_CONFIG', `the dead-letter topic ${deadLetters.topic} ${problem}`);
  const enable = 'errors.deadletterqueue.group.enable';
  if (!topic) return unusable(`does not exist; create it with ${enable}=true`);
  if (topic.configs.get(enable) !== 'true') return unusable(`requires the topic config ${enable}=true`);
  if (topic.config.isCompacted)
    return unusable('is compacted, which would lose dead letters; set cleanup.policy=delete');
  // Otherwise a record that always fails would be copied forever.
  if (topic === from) return unusable("is the record's own topic; read it with another group");
  const copy: Destination['copy'] = ({ offset, deliveryCount, error }, original) => ({
    topic: topic.name,
    key: original?.key ?? null,
    value: original?.value ?? null,
    headers: [
      ...(original?.headers.filter(({ key }) => !key.startsWith(DEAD_LETTER_HEADER_PREFIX)) ?? []),
      textHeader(DEAD_LETTER_HEADER.topic, from.name),
      textHeader(DEAD_LETTER_HEADER.partition, partition),
      textHeader(DEAD_LETTER_HEADER.offset, offset),
      textHeader(DEAD_LETTER_HEADER.group, groupId),
      textHeader(DEAD_LETTER_HEADER.deliveryCount, deliveryCount),
      ...errorHeaders(error ?? 'the record was rejected or reached the delivery limit'),
      original
        ? textHeader(DEAD_LETTER_HEADER.timestamp, original.timestamp)
        : textHeader(DEAD_LETTER_HEADER.omitted, 'true'),
    ],
  });
  return { topic, needsOriginals: deadLetters.copiesRecord, copy };
}

function errorHeaders(error: string): RecordHeader[] {
  const [message, stack] = splitStack(error);
  const headers = [textHeader(DEAD_LETTER_HEADER.message, message)];
  return stack === undefined ? headers : [...headers, textHeader(DEAD_LETTER_HEADER.stack, stack)];
}

function delayTopic(
  image: MetadataImage,
  { groupId, partition }: MoveSource,
  from: TopicImage,
): Destination | undefined {
  const topic = image.topicByName(`${groupId}.delayed`);
  if (!topic?.config.delay?.targets.includes(from.name)) return undefined;
  const copy: Destination['copy'] = ({ offset, deliveryCount, dueMs }, original) => {
    // The scheduler would take a job's own headers with its prefix for instructions.
    if (!original || original.headers.some(({ key }) => key.startsWith(DELAY_HEADER_PREFIX)))
      return undefined;
    if (original.headers.some(({ key }) => key === JOB_EXCLUSIVE_HEADER)) return undefined;
    const headers = [
      ...original.headers.filter(({ key }) => key !== ATTEMPTS_HEADER),
      textHeader(ATTEMPTS_HEADER, deliveryCount),
      textHeader(DELAY_HEADER.until, Math.ceil(dueMs)),
      textHeader(DELAY_HEADER.target, from.name),
      textHeader(DELAY_HEADER.partition, partition),
    ];
    if (!headers.some(({ key }) => key === JOB_ID_HEADER))
      headers.push(textHeader(JOB_ID_HEADER, positionalJobId(from.name, partition, offset)));
    if (original.key !== null) headers.push({ key: DELAY_HEADER.key, value: original.key });
    if (original.value === null) headers.push(textHeader(DELAY_HEADER.nullValue, 'true'));
    const key = encoder.encode(retryKeyOf(from.id, partition, offset));
    return { topic: topic.name, key, value: original.value ?? new Uint8Array(0), headers };
  };
  return { topic, needsOriginals: true, copy };
}

export interface Originals {
  /** The records by offset, or an error for one that is too large for the destination. */
  readonly records: Map<number, RecordData | KafkaError>;
  /** A requested offset below this one that is not in `records` was removed by retention or compaction. */
  endOffset: number;
  /** The size of the batches that were opened, after decompression. */
  costBytes: number;
}

/** Reads the records at the first of the ascending `offsets`, and at as many more as fit in one transaction. */
export async function readOriginals(
  log: MoveSource['log'],
  offsets: readonly number[],
  to: TopicImage,
): Promise<Originals> {
  const wanted = new Set(offsets);
  const read: Originals = { records: new Map(), endOffset: 0, costBytes: 0 };
  let batches: Uint8Array[] = [];
  for (const offset of offsets) {
    read.endOffset = Math.max(read.endOffset, log.logStartOffset);
    if (offset < read.endOffset) continue;
    if (read.costBytes >= TRANSACTION_BYTES) break;
    while (batches[0] && lastOffsetOf(readBatchHeader(batches[0])) < offset) batches.shift();
    if (batches.length === 0)
      batches = (await log.read(offset, READ_BYTES, log.highWatermark)).records.flatMap(splitBatches);
    const batch = batches.shift();
    // A new leader's high watermark can lag behind the records that its predecessor delivered.
    if (batch === undefined)
      throw new KafkaError('OFFSET_NOT_AVAILABLE', `offset ${offset} is not readable yet`);
    if (!hasCodec(compressionOf(batch))) await loadCodec(compressionOf(batch));
    const cursor = new RecordCursor(batch, readBatchHeader(batch));
    while (cursor.next())
      if (wanted.has(cursor.offset)) read.records.set(cursor.offset, recordAt(cursor, to));
    read.endOffset = lastOffsetOf(cursor.header) + 1;
    read.costBytes += cursor.bytes.length;
  }
  return read;
}

function recordAt(cursor: RecordCursor, { name, config }: TopicImage): RecordData | KafkaError {
  const { bytes, offset, timestamp, start, end } = cursor;
  // Check the size first, because a compressed record can have more headers than fit in memory as objects.
  if (end - start > config.maxMessageBytes)
    return new KafkaError(
      'MESSAGE_TOO_LARGE',
      `the record needs more than ${end - start} bytes, but max.message.bytes of ${name} is ${config.maxMessageBytes}`,
    );
  const headers: RecordHeader[] = [];
  cursor.readHeaders((keyStart, keyEnd, valueStart, valueEnd) => {
    const value = valueStart < 0 ? null : bytes.subarray(valueStart, valueEnd);
    headers.push({ key: readUtf8(bytes, keyStart, keyEnd), value });
  });
  const key = cursor.hasKey ? bytes.subarray(cursor.keyStart, cursor.keyEnd) : null;
  const value = cursor.hasValue ? bytes.subarray(cursor.valueStart, cursor.valueEnd) : null;
  return { offset, timestamp, key, value, headers };
}
