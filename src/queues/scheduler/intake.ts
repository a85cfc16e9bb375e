/** Handles the batches that producers send to a delay topic, in order. `admission.ts` makes the decisions. */

import { asError } from '../../core/platform/as-error.ts';
import { outsideIsolation } from '../../core/platform/isolation.ts';
import { TIME_NOT_AGREED } from '../../core/platform/time/agreed-time.ts';
import { delayMarginMs, jobTimeMs, mayStartDelay } from '../../core/platform/time/job-time.ts';
import { type CompressionId, hasCompressor, loadCompressor } from '../../core/protocol/codecs/compression.ts';
import type { Decompressor } from '../../core/protocol/codecs/decompression.ts';
import { ERROR_CODE, errorDefinition, KafkaError } from '../../core/protocol/errors/errors.ts';
import { InvalidRecords } from '../../core/protocol/errors/invalid-records.ts';
import {
  ATTRIBUTE,
  compressionOf,
  RecordBatchError,
  type RecordBatchHeader,
  verifyBatch,
} from '../../core/protocol/records/record-batch.ts';
import { RecordBatchBuilder } from '../../core/protocol/records/record-batch-builder.ts';
import { RecordCursor } from '../../core/protocol/records/record-cursor.ts';
import type { CheckOptions } from '../../core/storage/log/producers/producer-states.ts';
import type { ProducedPartition } from '../../core/storage/replication/partition-leader.ts';
import { produceRejection } from '../../core/storage/replication/rejections.ts';
import {
  type Admission,
  type AdmissionContext,
  admit,
  type Candidate,
  type SkippedRecord,
  skippedIn,
} from './admission.ts';
import { type CronRule, loadCron, nextTick } from './cron.ts';
import type { DelayHost, DelayLog } from './delay-log.ts';
import { DelayRecord, IMMEDIATE } from './delay-record.ts';
import { ROW_STATE } from './due-table.ts';
import { SCHEDULER_METRICS } from './metrics.ts';

// The limits on the cost of one batch. Producers split a batch that fails with MESSAGE_TOO_LARGE.
const BATCH_BYTES_MAX = 16 * 2 ** 20;
const BATCH_RECORDS_AND_HEADERS_MAX = 200_000;
const BATCH_CRON_RULES_MAX = 100;
const RECORD_ERRORS_MAX = 100;
/** The longest time that a batch waits for a move to finish. The producer then retries it. */
const MOVE_WAIT_MS = 1_000;

export interface DelayedBatch {
  readonly bytes: Uint8Array;
  readonly decompressor: Decompressor;
  /** True if the producer may not replace a record. */
  readonly onlyAdds?: boolean;
  /** True if the producer reads `skippedRecords` in the response. */
  readonly readsSkipped: boolean;
  /** Appends a batch synchronously, and waits as the request's `acks` requires. */
  append(bytes: Uint8Array, options: CheckOptions): ProducedPartition | Promise<ProducedPartition>;
}

interface ParsedBatch {
  readonly header: RecordBatchHeader;
  readonly candidates: readonly Candidate[];
  /** The producer id of the batch's transaction, or -1. */
  readonly transaction: number;
  /** The decompressed records. */
  readonly body: Uint8Array;
}

/** The response is wrapped, so that the next batch need not wait for the replication of this one. */
interface Appended {
  readonly response: ProducedPartition | Promise<ProducedPartition>;
  readonly isWritten: boolean;
}

export class Intake {
  readonly #host: DelayHost;
  readonly #log: DelayLog;
  readonly #room: () => AdmissionContext['room'];
  #previous: Promise<void> = Promise.resolve();

  constructor(host: DelayHost, log: DelayLog, room: () => AdmissionContext['room']) {
    this.#host = host;
    this.#log = log;
    this.#room = room;
  }

  async produce(batch: DelayedBatch): Promise<ProducedPartition> {
    const appended = this.#previous.then(() => this.#admit(batch));
    // The broker must record a rejection before it checks the producer's next batch (see `FirstSequence`).
    this.#previous = appended.then(
      ({ isWritten }) => (isWritten ? undefined : this.#yield()),
      () => this.#yield(),
    );
    try {
      return await (await appended).response;
    } catch (error) {
      if (error instanceof RecordBatchError)
        return produceRejection(undefined, 0, 'CORRUPT_MESSAGE', error.message);
      if (error instanceof KafkaError) return produceRejection(undefined, 0, error.code, error.message);
      throw error;
    }
  }

  async #admit(batch: DelayedBatch): Promise<Appended> {
    const log = this.#log;
    const parsed = await this.#parse(batch);
    // Whether a record cancels, replaces or duplicates a job depends on the outcome of that job's move.
    const isDecidable = () => !parsed.candidates.some(({ id }) => log.index.openWrite(id)?.isMove);
    do {
      const appended = await log.atEnd(() => isDecidable() && this.#append(batch, parsed));
      if (appended) return appended;
    } while (await log.until(isDecidable, MOVE_WAIT_MS));
    throw new KafkaError('NOT_ENOUGH_REPLICAS', 'a record with the same id is being delivered; retry later');
  }

  async #parse({ bytes, decompressor }: DelayedBatch): Promise<ParsedBatch> {
    const header = verifyBatch(bytes);
    const { attributes, recordCount, lastOffsetDelta, sizeBytes, producerId } = header;
    // The log checks this too, but would not see it in a rebuilt batch.
    if (
      sizeBytes !== bytes.length ||
      recordCount !== lastOffsetDelta + 1 ||
      (attributes & ATTRIBUTE.control) !== 0
    )
      throw new KafkaError('INVALID_RECORD', 'a request must contain one batch of consecutive records');
    const cursor = new RecordCursor(bytes, header, decompressor);
    const records = recordsOf(cursor, Math.max(BATCH_BYTES_MAX, this.#log.topic.config.maxMessageBytes));
    if (!hasCompressor(compressionOf(bytes))) await loadCompressor(compressionOf(bytes));
    const { clock } = this.#host;
    if (!mayStartDelay(clock) && records.some(({ delayMs = 0, isSchedule }) => delayMs > 0 || isSchedule))
      throw new KafkaError('NOT_ENOUGH_REPLICAS', TIME_NOT_AGREED);
    const ticks = new Map<string, number | string>();
    const candidates: Candidate[] = [];
    for (const record of records) {
      const { rule, everyMs } = record;
      const tick = rule
        ? await this.#firstTick(rule, ticks)
        : everyMs && Math.floor(jobTimeMs(clock)) + delayMarginMs(clock) + everyMs;
      candidates.push({ record, id: this.#log.index.digest(record.key), tick });
    }
    const transaction = (attributes & ATTRIBUTE.transactional) === 0 ? -1 : producerId;
    return { header, candidates, transaction, body: cursor.bytes };
  }

  async #firstTick(rule: CronRule, known: Map<string, number | string>): Promise<number | string> {
    const key = JSON.stringify(rule);
    let tick = known.get(key);
    if (tick !== undefined) return tick;
    if (known.size === BATCH_CRON_RULES_MAX)
      throw tooLarge(`${BATCH_CRON_RULES_MAX} different cron expressions`);
    await loadCron();
    // An expression that never matches takes milliseconds to evaluate.
    await this.#yield();
    try {
      tick = nextTick(rule, jobTimeMs(this.#host.clock));
      tick ??= `the cron expression ${JSON.stringify(rule.expression)} matches no future time`;
    } catch (error) {
      tick = asError(error).message;
    }
    known.set(key, tick);
    return tick;
  }

  #append(batch: DelayedBatch, parsed: ParsedBatch): Appended {
    const { index, topic, endOffset } = this.#log;
    const { candidates, transaction, body } = parsed;
    const nowMs = Math.floor(jobTimeMs(this.#host.clock));
    // Delays and deduplication windows count from the timestamp.
    const appendTimeMs = nowMs + delayMarginMs(this.#host.clock);
    const { checkAdd } = this.#host;
    const context = {
      index,
      topic,
      image: this.#host.image(),
      transaction,
      nowMs,
      checkAdd,
      onlyAdds: batch.onlyAdds === true,
      room: this.#room(),
    };
    const { skipped, substitutes } = admit(candidates, context);
    // A transaction must not commit without a rejected record, so there the whole batch fails.
    const rejection = batch.readsSkipped && transaction < 0 ? undefined : rejectionOf(skipped);
    const produced = outsideIsolation(this.#host.crash, () =>
      rejection || substitutes.size === 0
        ? batch.append(batch.bytes, {
            appendTimeMs,
            decompressor: () => body,
            ...(rejection && { rejection }),
          })
        : batch.append(rebuilt(parsed, substitutes, appendTimeMs), { appendTimeMs, decompressor: undefined }),
    );
    const isWritten = this.#log.endOffset > endOffset;
    if (isWritten || rejection) this.#report(skipped);
    this.#log.follow();
    const response = batch.readsSkipped ? this.#respond(produced, parsed, skipped, isWritten) : produced;
    return { response, isWritten };
  }

  async #respond(
    pending: Appended['response'],
    { candidates, transaction }: ParsedBatch,
    skipped: SkippedRecord[],
    isWritten: boolean,
  ): Promise<ProducedPartition> {
    const produced = await pending;
    const { errorCode, baseOffset } = produced;
    if (errorCode !== ERROR_CODE.NONE) return produced;
    if (transaction < 0) await this.#untilOrdered(candidates, baseOffset + candidates.length);
    if (isWritten) return { ...produced, skippedRecords: skipped };
    // The batch is a retry, whose records would look like duplicates of themselves.
    const stored = await this.#log.read(candidates.map((_, at) => baseOffset + at));
    const messages = new Map(skipped.map(({ batchIndex, errorMessage }) => [batchIndex, errorMessage]));
    const skippedRecords = skippedIn(candidates.map((_, at) => stored.get(baseOffset + at))).map((each) => ({
      ...each,
      errorMessage: each.errorMessage ?? messages.get(each.batchIndex) ?? null,
    }));
    return { ...produced, skippedRecords };
  }

  /**
   * Waits until the records with a key and without a delay are in their target. Otherwise a record that the
   * producer next writes directly to the target could overtake them.
   */
  async #untilOrdered(candidates: readonly Candidate[], endOffset: number): Promise<void> {
    const jobs = this.#log.index.tables.job;
    const keyed = candidates.filter(({ record }) => record.delayMs === 0 && record.targetKey !== null);
    const hasLeft = ({ id }: Candidate) => {
      const row = jobs.get(id);
      return row?.dueMs !== IMMEDIATE || row.offset >= endOffset;
    };
    if (keyed.length === 0 || (await this.#log.until(() => keyed.every(hasLeft), MOVE_WAIT_MS))) return;
    // A blocked record is stored, and may stay blocked for longer than the producer would retry.
    const isSettled = (each: Candidate) => hasLeft(each) || jobs.stateOf(each.id) === ROW_STATE.blocked;
    if (!(await this.#log.atEnd(() => keyed.every(isSettled))))
      throw new KafkaError(
        'REQUEST_TIMED_OUT',
        'the records are stored, but have not reached their target yet',
      );
  }

  #report(skipped: readonly SkippedRecord[]): void {
    const { meter, logger } = this.#host;
    for (const { errorCode } of skipped) {
      const rejected = errorCode === ERROR_CODE.POLICY_VIOLATION ? 'limit' : 'invalid';
      meter.counter(SCHEDULER_METRICS.skipped, errorCode === ERROR_CODE.NONE ? 'ignored' : rejected).add();
    }
    const reason = skipped.find(({ errorMessage }) => errorMessage !== null)?.errorMessage;
    if (reason) logger.warn({ topic: this.#log.topic.name, reason }, 'Rejected a delayed record');
  }

  #yield(): Promise<void> {
    return new Promise((resolve) => this.#host.timers.soon(resolve));
  }
}

const tooLarge = (limit: string): KafkaError =>
  new KafkaError(
    'MESSAGE_TOO_LARGE',
    `a batch for a delay topic may have at most ${limit}; send smaller batches`,
  );

function recordsOf(cursor: RecordCursor, bytesMax: number): DelayRecord[] {
  if (cursor.bytes.length > bytesMax) throw tooLarge(`${bytesMax} bytes uncompressed`);
  const records: DelayRecord[] = [];
  for (let objects = 0; cursor.next();) {
    objects += 1 + cursor.headerCount;
    if (objects > BATCH_RECORDS_AND_HEADERS_MAX)
      throw tooLarge(`${BATCH_RECORDS_AND_HEADERS_MAX} records and headers`);
    records.push(new DelayRecord(cursor));
  }
  return records;
}

/** Returns the error that fails a whole batch and names its rejected records (KIP-467), if it has any. */
function rejectionOf(skipped: readonly SkippedRecord[]): KafkaError | undefined {
  const rejected = skipped.filter(({ errorCode }) => errorCode !== ERROR_CODE.NONE);
  const [first] = rejected;
  if (!first) return undefined;
  const named = rejected.slice(0, RECORD_ERRORS_MAX);
  return new InvalidRecords(
    errorDefinition(first.errorCode).name,
    named.map(({ batchIndex }) => batchIndex),
    first.errorMessage ?? '',
    rejected.length,
    named.map(({ errorMessage }) => errorMessage ?? ''),
  );
}

function rebuilt(
  { header, candidates }: ParsedBatch,
  substitutes: Admission['substitutes'],
  timestamp: number,
): Uint8Array {
  const builder = new RecordBatchBuilder({
    sizeBytesMax: Number.POSITIVE_INFINITY,
    compression: (header.attributes & ATTRIBUTE.compressionMask) as CompressionId,
    transactional: (header.attributes & ATTRIBUTE.transactional) !== 0,
  });
  for (const [at, { record }] of candidates.entries()) {
    const { key, value, headers = [] } = substitutes.get(at) ?? record;
    builder.tryAppend({ timestamp, key, value, headers });
  }
  return builder.build(header);
}
