/**
 * The log of a delay topic during one leader epoch, with the index that follows it. Only the log changes the
 * index's entries, so a write with an unknown outcome needs no special handling.
 */

import type { TopicImage } from '../../core/cluster/metadata/image.ts';
import { discardAfter, type Isolation } from '../../core/platform/isolation.ts';
import type { Logger, Meter, Random } from '../../core/platform/ports.ts';
import type { Slabs } from '../../core/platform/slabs.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';
import { ATTRIBUTE, lastOffsetOf, readBatchHeader } from '../../core/protocol/records/record-batch.ts';
import { RecordCursor } from '../../core/protocol/records/record-cursor.ts';
import { readMarker } from '../../core/protocol/records/transaction-marker.ts';
import type { Partition } from '../../core/storage/replication/partition.ts';
import type { PartitionLeader } from '../../core/storage/replication/partition-leader.ts';
import type { ReplicaLog } from '../../core/storage/replication/types.ts';
import { DelayIndex } from './delay-index.ts';
import { DelayRecord } from './delay-record.ts';
import type { CheckAdd } from './job-commands.ts';
import { LogFollower, READ_BYTES } from './log-follower.ts';
import type { WriterHost } from './transactional-writer.ts';

/** A read of `READ_BYTES` costs as much as this many reads of one batch, so it must yield as many records. */
const READ_AHEAD_RECORDS = 8;

export interface DelayHost extends WriterHost {
  readonly random: Random;
  readonly logger: Logger;
  readonly meter: Meter;
  readonly slabs: Slabs;
  readonly checkAdd: CheckAdd;
  readonly crash: (error: Error) => never;
  isolationOf(topicId: string): Isolation;
}

export class DelayLog {
  readonly index: DelayIndex;
  readonly leader: PartitionLeader;
  /** Called after the index has changed, or has failed to follow the log. */
  onChange: () => void = () => {};
  readonly #host: DelayHost;
  readonly #partition: Partition;
  readonly #log: ReplicaLog;
  readonly #waiting = new Set<() => void>();
  /** Waits like a consumer's fetch, to notice the markers that the transaction coordinator appends. */
  readonly #watcher = { wake: () => this.follow() };
  #topic: TopicImage;
  readonly #follower: LogFollower;
  #indexing: Promise<void> | undefined;
  #isLoaded = false;
  #isClosed = false;

  constructor(
    host: DelayHost,
    topic: TopicImage,
    partition: Partition,
    leader: PartitionLeader,
    log: ReplicaLog,
  ) {
    this.index = new DelayIndex(host.random.bytes(8));
    this.leader = leader;
    this.#host = host;
    this.#topic = topic;
    this.#partition = partition;
    this.#log = log;
    this.#follower = new LogFollower(host, log, (batch, fromOffset) =>
      indexBatch(this.index, batch, fromOffset),
    );
    partition.waiters.consumerFetches.add(this.#watcher);
  }

  /** The topic's current metadata, or its last if it was deleted. */
  get topic(): TopicImage {
    this.#topic = this.#host.image().topics.get(this.#topic.id) ?? this.#topic;
    return this.#topic;
  }

  get endOffset(): number {
    return this.#log.logEndOffset;
  }

  /** The index reflects the records below this offset. */
  get indexedOffset(): number {
    return this.#follower.nextOffset;
  }

  /** True if the log has records that the index lacks. */
  get isBehind(): boolean {
    return this.#follower.nextOffset < this.endOffset;
  }

  /** True once the index has reached the log end for the first time. */
  get isLoaded(): boolean {
    this.#isLoaded ||= !this.isBehind;
    return this.#isLoaded;
  }

  /** True while a request waits for the index to change. */
  get hasWaiters(): boolean {
    return this.#waiting.size > 0;
  }

  /** False after the leader epoch has ended, and while the broker is fenced. */
  get isLeading(): boolean {
    return !this.#isClosed && this.#partition.ledFor(-1, -1) === this.leader;
  }

  /**
   * Calls `act` when the index has reached the log end. Whatever `act` appends synchronously is therefore
   * based on every earlier record.
   * @throws KafkaError if this node is no longer the leader, or cannot read the log
   */
  async atEnd<T>(act: () => T): Promise<T> {
    while (this.isBehind) {
      this.#indexing ??= this.#indexNext().finally(() => {
        this.#indexing = undefined;
      });
      await this.#indexing;
    }
    this.#checkLeading();
    return act();
  }

  /** Starts to index new records, if there are any. */
  follow(): void {
    if (this.#indexing || !this.isBehind || !this.isLeading) return;
    this.atEnd(() => {}).catch((err: unknown) => {
      if (this.isLeading)
        this.#host.logger.error({ topic: this.topic.name, err }, 'Cannot read a delay topic');
      // The next tick tries again, and an idle topic would have none.
      this.onChange();
    });
  }

  /** Resolves with true once `holds` is true of the index, or with false after a timeout or `close`. */
  until(holds: () => boolean, timeoutMs: number): Promise<boolean> {
    const { timers } = this.#host;
    return new Promise((resolve) => {
      const finish = (result: boolean) => {
        timers.clear(timer);
        this.#waiting.delete(check);
        resolve(result);
      };
      const check = () => {
        if (this.#isClosed) finish(false);
        else if (!this.isBehind && holds()) finish(true);
      };
      const timer = timers.set(timeoutMs, () => finish(false));
      this.#waiting.add(check);
      check();
      if (this.#waiting.has(check)) this.onChange();
      this.follow();
    });
  }

  /** Announces a change of the index. */
  changed(): void {
    for (const check of this.#waiting) check();
    this.onChange();
  }

  /** Reads the records at these offsets, except those that compaction has removed. */
  async read(offsets: readonly number[]): Promise<Map<number, DelayRecord>> {
    const records = new Map<number, DelayRecord>();
    await this.scan(Float64Array.from(offsets).sort(), (cursor) =>
      records.set(cursor.offset, new DelayRecord(cursor, true)),
    );
    return records;
  }

  /** Visits the records at ascending offsets. The cursor's bytes are valid only during the call. */
  async scan(wanted: Float64Array, visit: (cursor: RecordCursor) => void): Promise<void> {
    let bytesPerOffset = READ_BYTES;
    for (let at = 0; at < wanted.length;) {
      const first = wanted[at] as number;
      const span = (wanted[at + READ_AHEAD_RECORDS] ?? Infinity) - first;
      this.#checkLeading();
      const bytesMax = span * bytesPerOffset < READ_BYTES ? READ_BYTES : 1;
      await this.#follower.visit(first, bytesMax, this.endOffset, (batch) => {
        bytesPerOffset = batch.length / (readBatchHeader(batch).lastOffsetDelta + 1);
        at = visitRecords(batch, wanted, at, visit);
      });
    }
  }

  close(): void {
    this.#isClosed = true;
    this.#partition.waiters.consumerFetches.delete(this.#watcher);
    this.changed();
  }

  async #indexNext(): Promise<void> {
    this.#checkLeading();
    await this.#follower.advance(this.endOffset).catch((error: unknown) => {
      // The callers retry a failed read, but an inconsistent index could deliver a record twice.
      discardAfter(error, this.#host.isolationOf(this.topic.id));
      throw error;
    });
    if (this.isLoaded) this.changed();
  }

  #checkLeading(): void {
    if (!this.isLeading) throw new KafkaError('NOT_LEADER_OR_FOLLOWER');
  }
}

function indexBatch(index: DelayIndex, batch: Uint8Array, fromOffset: number): void {
  const header = readBatchHeader(batch);
  const { attributes, producerId } = header;
  if ((attributes & ATTRIBUTE.control) !== 0) {
    const marker = readMarker(batch);
    if (marker) index.endTransaction(producerId, marker.isCommit);
    return;
  }
  const transaction = (attributes & ATTRIBUTE.transactional) === 0 ? -1 : producerId;
  for (const cursor = new RecordCursor(batch, header); cursor.next();) {
    if (cursor.offset < fromOffset || cursor.keyStart === cursor.keyEnd) continue;
    const record = new DelayRecord(cursor);
    const id = index.digest(record.key);
    const { offset, isMove, previous } = record;
    index.apply({ id, offset, entry: record.entry(id), transaction, isMove, previous });
    if (record.isSchedule) index.scheduleWrittenMs = Math.max(index.scheduleWrittenMs, record.timestamp);
  }
}

/** Visits a batch's records at the offsets `wanted[from...]`. Returns the index of the first offset after it. */
export function visitRecords(
  batch: Uint8Array,
  wanted: Float64Array,
  from: number,
  visit: (cursor: RecordCursor) => void,
): number {
  const header = readBatchHeader(batch);
  let end = from;
  while ((wanted[end] ?? Infinity) <= lastOffsetOf(header)) end++;
  if (end === from) return end;
  const cursor = new RecordCursor(batch, header);
  for (let at = from; at < end && cursor.next();) {
    while (at < end && (wanted[at] as number) < cursor.offset) at++;
    if (wanted[at] === cursor.offset) visit(cursor);
  }
  return end;
}
