/**
 * Decides, without I/O, which records of a produced batch enter a delay topic.
 *
 * A duplicate must not be appended, because compaction would keep it instead of the original. Rejecting it
 * would fail the rest of its batch and its transaction. So a skipped record is replaced by a placeholder,
 * which leaves the batch's offsets and sequence numbers as the producer expects them.
 */

import type { MetadataImage, TopicImage } from '../../core/cluster/metadata/image.ts';
import { readUtf8 } from '../../core/protocol/bytes/utf8.ts';
import { ERROR_CODE } from '../../core/protocol/errors/errors.ts';
import { FEATURE_LEVEL, levelMessage } from '../../core/protocol/feature-levels.ts';
import { DELAY_HEADER, DELAY_ID_BYTES_MAX } from '../protocol/delay-headers.ts';
import type { DelayIndex } from './delay-index.ts';
import { type DelayRecord, textHeader } from './delay-record.ts';
import type { Digest } from './due-table.ts';
import { type CheckAdd, tickCommand } from './job-commands.ts';
import { type RecordContent, whyMisplaced } from './routing.ts';

/** The size of a batch header and of the record headers that a move adds, rounded up. */
const MOVE_OVERHEAD_BYTES = 192;
const TOO_NEW = levelMessage(
  FEATURE_LEVEL.queueOperations,
  'schedules by interval and skipped ticks require',
);
const TRACKING_TOO_NEW = levelMessage(FEATURE_LEVEL.jobRecords, 'tracked schedules require');
const ID_IN_USE = 'a job or an open transaction has this id, and the role adder may not replace it';
const COMPACTED =
  'the outcome of the record is unknown, because it was compacted before its retry arrived; raise min.compaction.lag.ms of the delay topic above the delivery timeout';
const NO_ID = new Uint8Array(0);

export interface Candidate {
  readonly record: DelayRecord;
  readonly id: Digest;
  /** The first tick of a schedule, or the reason why it has none. */
  readonly tick: number | string | undefined;
}

export interface AdmissionContext {
  readonly index: DelayIndex;
  readonly image: MetadataImage;
  readonly topic: TopicImage;
  /** The producer id of the batch's transaction, or -1. */
  readonly transaction: number;
  readonly nowMs: number;
  readonly checkAdd: CheckAdd;
  /** True if the producer may not replace a record. */
  readonly onlyAdds?: boolean;
  /** The number of entries that can still be added, and the description of the limit. */
  readonly room: { readonly entries: number; readonly limit: string };
}

/** A record without effect. If it has no error, it was a duplicate or had nothing to cancel. */
export interface SkippedRecord {
  readonly batchIndex: number;
  readonly errorCode: number;
  readonly errorMessage: string | null;
}

export interface Admission {
  readonly skipped: SkippedRecord[];
  /** The records to append instead of the produced ones, by index in the batch. */
  readonly substitutes: Map<number, RecordContent>;
}

/**
 * An id is `undecided` while another producer's open transaction has written it. A new record then supersedes
 * that write: ignoring it as a duplicate would lose the job if the transaction aborts.
 */
type IdStatus = 'free' | 'pending' | 'reserved' | 'undecided';

/** Decides on a batch. The index must have reached the log end, and none of the ids may be in a move. */
export function admit(candidates: readonly Candidate[], context: AdmissionContext): Admission {
  const admission: Admission = { skipped: [], substitutes: new Map() };
  const skip = (batchIndex: number, errorCode: number, errorMessage: string | null = null) => {
    admission.skipped.push({ batchIndex, errorCode, errorMessage });
    const headers = errorCode === ERROR_CODE.NONE ? [] : [textHeader('error', errorCode)];
    admission.substitutes.set(batchIndex, { key: NO_ID, value: null, headers });
  };
  const written = new Map<Digest, IdStatus>();
  let room = context.room.entries;
  candidates.forEach(({ record, id, tick }, at) => {
    const fault =
      formatFault(record) ??
      (typeof tick === 'string' ? tick : (targetFault(record, context) ?? trackFault(record, tick, context)));
    const tooNew = whyTooNew(record, context.image);
    const status = written.get(id) ?? statusOf(id, context);
    const isCancel = record.value === null;
    if (fault !== undefined) skip(at, ERROR_CODE.INVALID_RECORD, fault);
    else if (tooNew !== undefined) skip(at, ERROR_CODE.UNSUPPORTED_VERSION, tooNew);
    else if (hasNoEffect(record, status)) skip(at, ERROR_CODE.NONE);
    else if (context.onlyAdds && status !== 'free') skip(at, ERROR_CODE.INVALID_RECORD, ID_IN_USE);
    else if (status === 'free' && room-- <= 0) skip(at, ERROR_CODE.POLICY_VIOLATION, context.room.limit);
    else {
      written.set(id, isCancel ? 'free' : 'pending');
      if (typeof tick !== 'number') return;
      // Applications declare their schedules at every start. That must neither drop nor repeat a tick.
      const known = status === 'free' ? undefined : context.index.tables.schedule.get(id);
      const dueMs = known?.tag === record.tag ? known.dueMs : tick;
      admission.substitutes.set(at, record.dueAt(dueMs, known && context.index.previousJobs.get(id)));
    }
  });
  return admission;
}

/** Reconstructs the outcome of a batch from its records in the log, for a producer that retries it. */
export function skippedIn(records: readonly (DelayRecord | undefined)[]): SkippedRecord[] {
  return records.flatMap((record, batchIndex): SkippedRecord[] => {
    // It may have been a placeholder, so a success could be a lie.
    if (!record) return [{ batchIndex, errorCode: ERROR_CODE.REQUEST_TIMED_OUT, errorMessage: COMPACTED }];
    if (record.key.length > 0) return [];
    const error = record.headers[0]?.value;
    return [{ batchIndex, errorCode: error ? Number(readUtf8(error)) : ERROR_CODE.NONE, errorMessage: null }];
  });
}

function statusOf(id: Digest, { index, transaction, nowMs }: AdmissionContext): IdStatus {
  const open = index.openWrite(id);
  if (open && open.transaction !== transaction) return 'undecided';
  const entry = open ? open.entry : index.get(id);
  if (entry?.kind === 'reservation') return entry.dueMs > nowMs ? 'reserved' : 'free';
  return entry ? 'pending' : 'free';
}

function hasNoEffect({ value, dedupMs, replaces }: DelayRecord, status: IdStatus): boolean {
  if (value === null) return status === 'free' || status === 'reserved';
  return dedupMs !== undefined && !replaces && (status === 'pending' || status === 'reserved');
}

function whyTooNew(
  { everyMs, skips, track }: DelayRecord,
  { featureLevel }: MetadataImage,
): string | undefined {
  if (track !== undefined && featureLevel < FEATURE_LEVEL.jobRecords) return TRACKING_TOO_NEW;
  return (everyMs !== undefined || skips) && featureLevel < FEATURE_LEVEL.queueOperations
    ? TOO_NEW
    : undefined;
}

function formatFault(record: DelayRecord): string | undefined {
  const { key, value, delayMs, untilMs, expression, everyMs } = record;
  if (key.length === 0 || key.length > DELAY_ID_BYTES_MAX)
    return `a record in a delay topic requires its id as the key, with 1 to ${DELAY_ID_BYTES_MAX} bytes`;
  if (record.fault !== undefined) return record.fault;
  if (record.isMove || record.previous)
    return `the header ${record.isMove ? DELAY_HEADER.moved : DELAY_HEADER.previous} is reserved for the broker`;
  const times =
    Number(delayMs !== undefined) +
    Number(untilMs !== undefined) +
    Number(expression !== undefined) +
    Number(everyMs !== undefined);
  if (value === null && times > 0)
    return `a null value cancels a record; to deliver one, send an empty value with the header ${DELAY_HEADER.nullValue}`;
  if (value !== null && times !== 1)
    return `a record in a delay topic requires exactly one of the headers ${DELAY_HEADER.ms}, ${DELAY_HEADER.until}, ${DELAY_HEADER.cron} and ${DELAY_HEADER.everyMs}`;
  if (record.timeZone !== undefined && expression === undefined)
    return `the header ${DELAY_HEADER.timeZone} requires ${DELAY_HEADER.cron}`;
  if (record.skips && !record.isSchedule) return `the header ${DELAY_HEADER.skip} requires a schedule`;
  if (record.track !== undefined && !record.isSchedule)
    return `the header ${DELAY_HEADER.track} requires a schedule`;
  return undefined;
}

/** Rejects now what would otherwise fail only when the record is due. The target may still be created later. */
function targetFault(record: DelayRecord, { image, topic }: AdmissionContext): string | undefined {
  if (record.value === null) return undefined;
  const name = targetOf(record, topic);
  const forbidden = whyForbidden(name, topic, image);
  if (forbidden !== undefined) return forbidden;
  const target = image.topicByName(name);
  if (record.watchesJob && target && target.config.queueGroup === undefined)
    return `a schedule can skip ticks only in a queue, and ${name} has no queue.group; see "odradek queues adopt"`;
  const strictest = target && target.config.maxMessageBytes < topic.config.maxMessageBytes ? target : topic;
  const sizeBytes = record.sizeBytes + (record.skips ? 2 : 1) * MOVE_OVERHEAD_BYTES;
  if (sizeBytes > strictest.config.maxMessageBytes)
    return `the record needs ${sizeBytes} bytes uncompressed, but max.message.bytes of ${strictest.name} is ${strictest.config.maxMessageBytes}`;
  if (target && (record.partition ?? 0) >= target.partitions.length)
    return `the topic ${name} has no partition ${record.partition}`;
  if (target?.config.isCompacted && record.targetKey === null)
    return `the compacted topic ${name} requires the header ${DELAY_HEADER.key}`;
  return target && whyMisplaced(target, { key: record.targetKey, partition: record.partition });
}

function trackFault(
  record: DelayRecord,
  dueMs: number | undefined,
  { image, topic, checkAdd }: AdmissionContext,
): string | undefined {
  if (record.track === undefined || dueMs === undefined) return undefined;
  const command = tickCommand(
    record,
    record.delivery(targetOf(record, topic), { dueMs }),
    topic,
    image,
    checkAdd,
  );
  return typeof command === 'string' ? command : undefined;
}

/** Returns the name of the topic to which a record is moved. */
export const targetOf = (record: DelayRecord, topic: TopicImage): string =>
  record.target ?? topic.config.delay?.targets[0] ?? '';

/** Returns the reason why a delay topic may not deliver to `target`, if there is one. */
export function whyForbidden(target: string, topic: TopicImage, image: MetadataImage): string | undefined {
  if (!topic.config.delay?.targets.includes(target))
    return `the topic ${JSON.stringify(target)} is not in delay.targets of ${topic.name}`;
  return image.topicByName(target)?.config.delay && `the target ${target} is itself a delay topic`;
}
