/** Reads the instructions of a record in a delay topic, and builds the records that its move writes. */

import { crc32c } from '../../core/protocol/bytes/crc32c.ts';
import { readUtf8 } from '../../core/protocol/bytes/utf8.ts';
import type { RecordHeader } from '../../core/protocol/records/record-batch-builder.ts';
import type { RecordCursor } from '../../core/protocol/records/record-cursor.ts';
import {
  DELAY_HEADER,
  DELAY_HEADER_PREFIX,
  DELAY_MS_MAX,
  EVERY_MS,
  isLongBackoff,
  JOB_DUE_HEADER,
  JOB_EXCLUSIVE_HEADER,
  JOB_ID_HEADER,
} from '../protocol/delay-headers.ts';
import { textBytes } from '../protocol/job-tracking.ts';
import { type CronRule, nextTick } from './cron.ts';
import { type DelayEntry, type JobPosition, jobTagOf } from './delay-index.ts';
import type { Digest } from './due-table.ts';
import type { OutgoingRecord, RecordContent } from './routing.ts';

/** The due time of records without a delay. They keep their order even if the clock is set back. */
export const IMMEDIATE = 0;
/** Ticks that are at most this late all fire, as after a failover. Of older ticks, only the first fires. */
export const CATCH_UP_MS = 60_000;
const TEXT_BYTES_MAX = 256;
const EMPTY = new Uint8Array(0);
const MOVED: RecordHeader = { key: DELAY_HEADER.moved, value: EMPTY };
const NAMES = Object.values(DELAY_HEADER).map((name) => ({ name, bytes: textBytes(name) }));

const REWRITTEN: ReadonlySet<string> = new Set([
  DELAY_HEADER.until,
  DELAY_HEADER.moved,
  DELAY_HEADER.previous,
]);

export class DelayRecord {
  readonly offset: number;
  /** In the log, this is the time of the append. */
  readonly timestamp: number;
  readonly sizeBytes: number;
  /** The id. In the log, it is empty only in the placeholder of a skipped record. */
  readonly key: Uint8Array;
  readonly value: Uint8Array | null;
  readonly headers: RecordHeader[] = [];
  /** The reason why a header is invalid. */
  fault: string | undefined;
  delayMs: number | undefined;
  untilMs: number | undefined;
  expression: string | undefined;
  timeZone: string | undefined;
  everyMs: number | undefined;
  /** The job of the last tick that was not skipped. */
  previous: JobPosition | undefined;
  /** The options of a tracked schedule, as JSON. */
  track: string | undefined;
  target: string | undefined;
  targetKey: Uint8Array | null = null;
  partition: number | undefined;
  dedupMs: number | undefined;
  isNull = false;
  replaces = false;
  skips = false;
  isMove = false;

  /** Reads the cursor's current record. Without `copies`, the result keeps the whole batch in memory. */
  constructor(cursor: RecordCursor, copies = false) {
    const { bytes, start, end } = cursor;
    const own = copies ? new Uint8Array(bytes.subarray(start, end)) : bytes;
    const { buffer } = own;
    const base = own.byteOffset - (copies ? start : 0);
    const view = (from: number, to: number) => new Uint8Array(buffer, base + from, to - from);
    this.offset = cursor.offset;
    this.timestamp = cursor.timestamp;
    this.sizeBytes = end - start;
    this.key = view(cursor.keyStart, cursor.keyEnd);
    this.value = cursor.hasValue ? view(cursor.valueStart, cursor.valueEnd) : null;
    cursor.readHeaders((keyStart, keyEnd, valueStart, valueEnd) => {
      const header = {
        key: nameAt(bytes, keyStart, keyEnd),
        value: valueStart < 0 ? null : view(valueStart, valueEnd),
      };
      this.headers.push(header);
      this.#read(header);
    });
  }

  get rule(): CronRule | undefined {
    const { expression, timeZone = 'UTC' } = this;
    return expression === undefined ? undefined : { expression, timeZone };
  }

  get isSchedule(): boolean {
    return this.expression !== undefined || this.everyMs !== undefined;
  }

  /** True if the schedule skips ticks by the position of its job. The owner of tracked jobs skips them itself. */
  get watchesJob(): boolean {
    return this.skips && this.track === undefined;
  }

  /** The job's id, if this is a job in a long backoff. */
  get retryId(): Uint8Array | undefined {
    if (this.partition === undefined || this.isSchedule || !isLongBackoff(this.headers)) return undefined;
    return this.#jobId;
  }

  get #jobId(): Uint8Array | undefined {
    return this.headers.findLast(({ key }) => key === JOB_ID_HEADER)?.value ?? undefined;
  }

  get tag(): number {
    if (this.isSchedule) return crc32c(textBytes(JSON.stringify(this.rule ?? this.everyMs))) | 0;
    const id = this.#jobId;
    return id ? jobTagOf(id, this.retryId !== undefined) : 0;
  }

  get dueMs(): number {
    return this.untilMs ?? this.timestamp + (this.delayMs ?? 0);
  }

  /** Returns the record's entry in the index, or undefined for a tombstone. */
  entry(id: Digest): DelayEntry | undefined {
    if (this.value === null) return undefined;
    const { offset, sizeBytes, tag } = this;
    const unscheduled = this.isMove ? 'reservation' : 'job';
    const kind = this.isSchedule ? 'schedule' : unscheduled;
    return { kind, id, dueMs: this.delayMs === 0 ? IMMEDIATE : this.dueMs, offset, sizeBytes, tag };
  }

  /** Returns the record to write to the target topic. The entry of a promoted job is due before its record. */
  delivery(topic: string, entry: Pick<DelayEntry, 'dueMs'>): OutgoingRecord {
    const { partition } = this;
    const dueMs = entry.dueMs === IMMEDIATE ? this.dueMs : entry.dueMs;
    const named = this.#jobId ?? this.key;
    const id = this.isSchedule ? textBytes(`${readUtf8(named)}@${dueMs}`) : named;
    const headers = this.headers.filter(
      ({ key }) => !key.startsWith(DELAY_HEADER_PREFIX) && key !== JOB_ID_HEADER && key !== JOB_DUE_HEADER,
    );
    headers.push({ key: JOB_ID_HEADER, value: id }, textHeader(JOB_DUE_HEADER, dueMs));
    if (this.watchesJob) headers.push(textHeader(JOB_EXCLUSIVE_HEADER, 'true'));
    return { topic, partition, key: this.targetKey, value: this.isNull ? null : this.value, headers };
  }

  /**
   * Returns what replaces the record when it is moved: the next tick, a reservation or a tombstone.
   * @throws RangeError if this node cannot evaluate the schedule
   */
  successor(nowMs: number, previous = this.previous): RecordContent {
    const { key, dedupMs = 0 } = this;
    const tickMs = this.#tickAfter(Math.max(this.dueMs, nowMs - CATCH_UP_MS));
    if (tickMs !== undefined) return this.dueAt(tickMs, previous, [MOVED]);
    const reservedUntilMs = Math.min(this.timestamp + dedupMs, DELAY_MS_MAX);
    if (dedupMs === 0 || reservedUntilMs <= nowMs) return { key, value: null, headers: [MOVED] };
    return { key, value: EMPTY, headers: [MOVED, textHeader(DELAY_HEADER.until, reservedUntilMs)] };
  }

  /**
   * Returns a schedule with its first tick from now, if a clock that was ahead has left it too far in the future.
   * A schedule that is early by one tick or by less than a minute waits instead, so that no tick fires twice.
   * @throws RangeError if this node cannot evaluate the schedule
   */
  rewound(nowMs: number): RecordContent | undefined {
    const second = this.#tickAfter(this.#tickAfter(nowMs + CATCH_UP_MS) ?? DELAY_MS_MAX);
    if (second === undefined || second >= this.dueMs) return undefined;
    return this.dueAt(this.#tickAfter(nowMs) as number, this.previous, [MOVED]);
  }

  /** Returns a schedule with the time of its next tick, and the position of its latest job. */
  dueAt(
    tickMs: number,
    previous: JobPosition | undefined,
    added: readonly RecordHeader[] = [],
  ): RecordContent {
    const kept = this.headers.filter(({ key }) => !REWRITTEN.has(key));
    const headers = [...kept, textHeader(DELAY_HEADER.until, tickMs), ...added];
    if (this.skips && previous)
      headers.push(
        textHeader(DELAY_HEADER.previous, `${previous.topicId}:${previous.partition}:${previous.offset}`),
      );
    return { key: this.key, value: this.value, headers };
  }

  /** The ticks of an interval are counted from the stored one, so that late moves cause no drift. */
  #tickAfter(afterMs: number): number | undefined {
    const { rule, everyMs, dueMs } = this;
    if (everyMs === undefined) return rule && nextTick(rule, afterMs);
    const tickMs = dueMs + (Math.floor((afterMs - dueMs) / everyMs) + 1) * everyMs;
    return tickMs <= DELAY_MS_MAX ? tickMs : undefined;
  }

  #read(header: RecordHeader): void {
    switch (header.key) {
      case DELAY_HEADER.ms:
        this.delayMs = this.#number(header);
        break;
      case DELAY_HEADER.until:
        this.untilMs = this.#number(header);
        break;
      case DELAY_HEADER.dedupMs:
        this.dedupMs = this.#number(header);
        break;
      case DELAY_HEADER.partition:
        this.partition = this.#number(header);
        break;
      case DELAY_HEADER.cron:
        this.expression = this.#text(header);
        break;
      case DELAY_HEADER.timeZone:
        this.timeZone = this.#text(header);
        break;
      case DELAY_HEADER.everyMs:
        this.everyMs = this.#number(header);
        if (this.everyMs < EVERY_MS.min || this.everyMs > EVERY_MS.max)
          this.fault ??= `the header ${header.key} must be from ${EVERY_MS.min} to ${EVERY_MS.max}`;
        break;
      case DELAY_HEADER.skip:
        this.skips = this.#flag(header);
        break;
      case DELAY_HEADER.previous:
        this.previous = positionOf(this.#text(header));
        break;
      case DELAY_HEADER.track:
        this.track = this.#text(header);
        break;
      case DELAY_HEADER.target:
        this.target = this.#text(header);
        break;
      case DELAY_HEADER.key:
        this.targetKey = header.value;
        break;
      case DELAY_HEADER.nullValue:
        this.isNull = this.#flag(header);
        break;
      case DELAY_HEADER.replace:
        this.replaces = this.#flag(header);
        break;
      case DELAY_HEADER.moved:
        this.isMove = true;
        break;
      default:
        if (header.key.startsWith(DELAY_HEADER_PREFIX))
          this.fault ??= `the header ${JSON.stringify(header.key.slice(0, TEXT_BYTES_MAX))} is unknown`;
    }
  }

  #text({ key, value }: RecordHeader): string {
    if (value === null || value.length <= TEXT_BYTES_MAX) return readUtf8(value ?? EMPTY);
    this.fault ??= `the header ${key} is longer than ${TEXT_BYTES_MAX} bytes`;
    return '';
  }

  #number(header: RecordHeader): number {
    let number = header.value?.length ? 0 : Number.NaN;
    for (const byte of header.value ?? EMPTY)
      number = byte >= 0x30 && byte <= 0x39 ? number * 10 + (byte - 0x30) : Number.NaN;
    if (number <= DELAY_MS_MAX) return number;
    this.fault ??= `the header ${header.key} must be decimal text from 0 to ${DELAY_MS_MAX}, not ${JSON.stringify(this.#text(header))}`;
    return 0;
  }

  #flag(header: RecordHeader): boolean {
    const text = this.#text(header);
    if (text !== '' && text !== 'true' && text !== 'false')
      this.fault ??= `the header ${header.key} must be true or false, not ${JSON.stringify(text)}`;
    return text !== 'false';
  }
}

export const textHeader = (key: string, value: string | number): RecordHeader => ({
  key,
  value: textBytes(String(value)),
});

function positionOf(text: string): JobPosition {
  const [topicId = '', partition, offset] = text.split(':');
  return { topicId, partition: Number(partition), offset: Number(offset) };
}

/** Decodes a header name. The names of instructions are recognized without allocating a string. */
function nameAt(bytes: Uint8Array, start: number, end: number): string {
  for (const known of NAMES) {
    if (known.bytes.length !== end - start) continue;
    let at = end - 1;
    while (at >= start && bytes[at] === known.bytes[at - start]) at--;
    if (at < start) return known.name;
  }
  return readUtf8(bytes, start, end);
}
