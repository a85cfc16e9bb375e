/**
 * Writes the polled records of a partition to the store, and advances the partition's `read` and `stored` offsets. For
 * each batch, it:
 *
 * 1. checks now and then that the destination has not lost its data, and rewinds the partition if it has;
 * 2. omits the values of keys that were deleted in another partition, and decodes the rest;
 * 3. writes the records, and sends those that are rejected to the dead-letter topic, or fails;
 * 4. seeks to the destination's position if that is not where the sink expected it.
 */

import type { TopicPartition } from '../../client/node.ts';
import type { PolledRecord } from '../../core/client/task-loop.ts';
import { nodeClock } from '../../core/platform/time/clock.ts';
import { shortened } from '../runtime/records.ts';
import type { AssignedPartition } from './assigned-partition.ts';
import { markOf } from './dead-letters.ts';
import type { Decoder } from './decoding.ts';
import { SinkError } from './errors.ts';
import { SINK_METRICS } from './metrics.ts';
import { PartitionFailure } from './pauses.ts';
import { hasLostMembership } from './retrying.ts';
import type { SinkContext } from './sink-context.ts';
import type { RejectedRecord, SinkRecord, Written } from './store.ts';

/** How often a partition's destination is checked, so that an idle partition also notices a dropped table. */
export const CHECK_INTERVAL_MS = 30_000;
const OFFSETS_LOGGED_MAX = 100;

/** A record that cannot be decoded is rejected before it reaches the store. */
type Decoded = SinkRecord | RejectedRecord;

export class PartitionWriter {
  /** The partition whose rejected record has stopped the sink. */
  rejectedIn: TopicPartition | undefined;
  readonly #sink: SinkContext;

  constructor(sink: SinkContext) {
    this.#sink = sink;
  }

  /** Handles the records that one poll returned for a partition. Call it after every poll, also without records. */
  async process(owned: AssignedPartition, sources: PolledRecord[], decoder: Decoder): Promise<void> {
    const { store, inspect } = this.#sink.ports;
    if (inspect) sources.forEach(inspect);
    // With `from: latest`, the start is known only now. A failure in the first batch must not lead back to offset 0.
    if (owned.read === 0) owned.stored = sources[0]?.offset ?? 0;
    const last = sources.at(-1);
    if (last) owned.read = last.offset + 1;
    this.#sink.deletions?.check(owned);
    if (await this.#needsRewind(owned)) return this.#rewind(owned);
    if (store.retryDeferred) await this.#sink.callStore(owned, async () => store.retryDeferred?.(owned));
    try {
      // If the store has buffered records, call it even without new ones, so that it can flush on time.
      if (last || owned.stored !== owned.read) await this.#apply(owned, sources, decoder);
      if (owned.pause && (last || this.#sink.consumer.lag(owned) === 0)) await this.#endPause(owned);
    } catch (error) {
      if (!hasLostMembership(error)) throw error;
      this.#sink.warn(error, 'The group rebalanced without this process, rejoining');
      await this.#resumeAt(owned, owned.stored);
    }
  }

  /** Flushes the records that the store has buffered. Returns undefined if the store never buffers. */
  async flush(owned: AssignedPartition): Promise<Written | undefined> {
    const written =
      this.#sink.ports.store.finish && (await this.#timed(owned, () => this.#sink.store.finish(owned)));
    if (written) owned.stored = Math.max(owned.stored, written.stored);
    return written;
  }

  /** Writes records, except the values of keys that were deleted in another partition. */
  async #apply(owned: AssignedPartition, sources: PolledRecord[], decoder: Decoder): Promise<void> {
    const { topic, partition, topicId, read } = owned;
    const deletedAmong = async (records: readonly PolledRecord[]): Promise<PolledRecord[]> =>
      (await this.#sink.retrying(async () => this.#sink.movedKeys?.deletedAmong(topicId, records))) ?? [];
    const deleted = new Set(await deletedAmong(sources));
    const current = deleted.size > 0 ? sources.filter((source) => !deleted.has(source)) : sources;
    const records = await this.#sink.retrying(() => decoder.decode(current));
    await this.#write(owned, await this.#resendLostDeadLetters(owned, records));
    // The write has made the sink seek, so the rest of this batch is obsolete.
    if (owned.read !== read) return;
    if (deleted.size > 0) {
      // The omitted records count as stored. A store that applies tombstones buffers nothing, so no earlier one is open.
      owned.stored = Math.max(owned.stored, read);
      this.#sink.ports.meter.counter(SINK_METRICS.outdated, topic).add(deleted.size);
    }
    // Check again, because another process may have applied a tombstone between the first check and the write.
    const offsets = (await deletedAmong(current)).map(({ offset }) => offset);
    if (offsets.length > 0)
      this.#sink.ports.logger.warn(
        { topic, partition, offsets: offsets.slice(0, OFFSETS_LOGGED_MAX), records: offsets.length },
        'Keys were deleted in another partition while the sink wrote their older values, which may have brought them back. Send their tombstones again',
      );
  }

  /** True if the destination needs the partition again from the start. It asks the store once per interval. */
  async #needsRewind(owned: AssignedPartition): Promise<boolean> {
    const nowMs = nodeClock.monotonicMs();
    if (nowMs < owned.checkAtMs) return false;
    owned.checkAtMs = nowMs + CHECK_INTERVAL_MS;
    const isSetBack = await this.#sink.callStore(owned, () => this.#sink.checks.isRewound(owned));
    // A position of 0 is expected if nothing is stored yet, or if all records so far went to the dead-letter topic.
    return isSetBack && owned.stored > 0 && owned.mark !== markOf(0);
  }

  /** Discards the buffered records, and makes the sink start the partition again before its next poll. */
  #rewind(owned: AssignedPartition): Promise<void> {
    owned.isRewound = true;
    return this.#resumeAt(owned, 0);
  }

  /** Resumes a paused partition. It flushes first, because buffered records do not show that the store works again. */
  async #endPause(owned: AssignedPartition): Promise<void> {
    const written = await this.flush(owned);
    if (written?.isOvertaken) await this.#onOvertaken(owned, written.stored);
    owned.pause = undefined;
    const { topic, partition } = owned;
    this.#sink.ports.logger.info({ topic, partition }, 'The sink has resumed a paused partition');
  }

  /**
   * After a restore, the records below `recheckEnd` are already in the destination, but their dead letters may be lost.
   * Sends those letters again, and returns the records from `recheckEnd` on.
   */
  async #resendLostDeadLetters(
    owned: AssignedPartition,
    records: readonly Decoded[],
  ): Promise<readonly Decoded[]> {
    if (owned.stored >= owned.recheckEnd) return records;
    const passed = records.filter(({ source }) => source.offset < owned.recheckEnd);
    const stored = Math.min(owned.read, owned.recheckEnd);
    const rejected = passed.filter(isRejected);
    if (rejected[0]) await this.#reject(owned, rejected[0], { stored, rejected });
    owned.stored = stored;
    return records.slice(passed.length);
  }

  /** Writes the records in runs. Each run ends at a rejected record, and the next one begins after it. */
  async #write(owned: AssignedPartition, records: readonly Decoded[]): Promise<void> {
    for (let rest = records; ;) {
      const unreadable = rest.findIndex(isRejected);
      const good = (unreadable < 0 ? rest : rest.slice(0, unreadable)) as readonly SinkRecord[];
      let written = await this.#timed(owned, () => this.#sink.store.write(owned, good));
      if (!written.isOvertaken) this.#noteAccepted(owned, good, written);
      if (unreadable >= 0 && !written.isOvertaken && !written.rejected?.length) {
        // A record could not be decoded, and sending it to the dead-letter topic commits an offset beyond it.
        // Flush the earlier records that the destination still buffers first, or a crash would lose them.
        written = (await this.flush(owned)) ?? written;
        if (!written.isOvertaken) written = rejectedFrom(rest.slice(unreadable));
      }
      if (written.isOvertaken) return this.#onOvertaken(owned, written.stored);
      const [first] = written.rejected ?? [];
      owned.stored = Math.max(owned.stored, first?.source.offset ?? written.stored);
      if (!first) return;
      await this.#reject(owned, first, written);
      rest = rest.filter(({ source }) => source.offset >= written.stored);
      if (rest.length === 0) return;
    }
  }

  /**
   * Continues at the destination's position, which differs from the sink's. It is ahead if another process has written
   * while this one was stalled, and behind if the destination has lost data.
   */
  #onOvertaken(owned: AssignedPartition, offset: number): Promise<void> {
    if (offset === 0) return this.#rewind(owned);
    const { logger, meter } = this.#sink.ports;
    const { topic, partition } = owned;
    if (offset < owned.stored) {
      logger.warn(
        { topic, partition, offset },
        "The destination's position is before records that the sink has read, as after a restore from a dump; the sink resumes there",
      );
      return this.#resumeAt(owned, offset);
    }
    meter.counter(SINK_METRICS.overtaken).add();
    logger.warn(
      { topic, partition, offset },
      'Another process has written these records; the sink resumes after them',
    );
    return this.#resumeAt(owned, offset);
  }

  async #resumeAt(owned: AssignedPartition, offset: number): Promise<void> {
    const { topic, partition } = owned;
    await this.#sink.store.drop(owned);
    this.#sink.consumer.seek({ topic, partition, offset });
    Object.assign(owned, { read: offset, stored: offset });
  }

  /**
   * Sends rejected records to the dead-letter topic, and commits the offset after them in the same transaction.
   * @throws SinkError RECORD_REJECTED if the sink has no dead-letter topic
   */
  async #reject(owned: AssignedPartition, first: RejectedRecord, written: Written): Promise<void> {
    const { logger, meter } = this.#sink.ports;
    const { topic, partition } = owned;
    const { stored, rejected = [] } = written;
    const { offset } = first.source;
    const reason = shortened(first.reason);
    if (!this.#sink.deadLetters) {
      const message = `${topic}-${partition} at offset ${offset}: ${reason}`;
      if (this.#sink.settings.onFailure === 'pause') throw new PartitionFailure('RECORD_REJECTED', message);
      this.rejectedIn = { topic, partition };
      throw new SinkError('RECORD_REJECTED', message);
    }
    const { deadLetterTopic } = this.#sink.settings;
    const log = { topic, partition, offset, records: rejected.length, reason, deadLetterTopic };
    logger.warn(log, 'Records were rejected');
    // While letters are sent again after a restore, commit no mark. It would make the next owner resume at the group's
    // offset, and write records that the destination already has.
    const isBehind = stored <= owned.recheckEnd;
    const mark = isBehind
      ? null
      : markOf(await this.#sink.callStore(owned, () => this.#sink.store.position(owned)));
    const metadata = mark ?? this.#sink.plainMetadataOf(owned);
    await this.#sink.retrying(async () => this.#sink.deadLetters?.send(owned, rejected, stored, metadata));
    meter.counter(SINK_METRICS.rejected, topic).add(rejected.length);
    Object.assign(owned, { mark, stored, committed: { offset: stored, metadata }, published: metadata });
  }

  /** Updates the metrics for the records that a write has accepted, and clears the dead-letter mark if there are any. */
  #noteAccepted(
    owned: AssignedPartition,
    records: readonly SinkRecord[],
    { stored, rejected }: Written,
  ): void {
    // Each retry of a paused partition's rejected record can write the records after it again. Do not count them twice.
    if (owned.pause && !this.#sink.deadLetters && rejected?.[0]?.source.offset === owned.stored) return;
    const accepted = rejected?.length
      ? records.filter(({ offset }) => offset < stored).length - rejected.length
      : records.length;
    if (accepted === 0) return;
    this.#sink.ports.meter.counter(SINK_METRICS.records, owned.topic).add(accepted);
    owned.mark = null;
    const isAccepted = ({ offset }: SinkRecord): boolean =>
      !rejected?.length || (offset < stored && !rejected.some(({ source }) => source.offset === offset));
    const tombstones = records.filter((record) => !record.typedValue && isAccepted(record)).length;
    if (tombstones > 0) this.#sink.ports.meter.counter(SINK_METRICS.tombstones, owned.topic).add(tombstones);
  }

  /** Calls the store, and records the duration as that of a write. */
  async #timed<T>(owned: AssignedPartition, work: () => Promise<T>): Promise<T> {
    const startMs = nodeClock.monotonicMs();
    const done = await this.#sink.callStore(owned, work);
    const seconds = (nodeClock.monotonicMs() - startMs) / 1000;
    this.#sink.ports.meter.histogram(SINK_METRICS.writeSeconds).observe(seconds);
    return done;
  }
}

const isRejected = (record: Decoded): record is RejectedRecord => 'reason' in record;

/** Builds a write result that reports the consecutive rejected records at the start of `records`. */
function rejectedFrom(records: readonly Decoded[]): Written {
  const end = records.findIndex((record) => !isRejected(record));
  const rejected = (end < 0 ? records : records.slice(0, end)).filter(isRejected);
  return { stored: (rejected.at(-1)?.source.offset ?? -1) + 1, rejected };
}
