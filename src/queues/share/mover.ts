/**
 * Moves failed records to the dead-letter topic (KIP-1191), and jobs with a long backoff to their queue's delay
 * topic. One transaction writes the copies and acknowledges the originals, so a failover neither loses nor
 * duplicates a record. A record that cannot be written stays unfinished in its partition and is tried again.
 */

import type { MetadataImage } from '../../core/cluster/metadata/image.ts';
import { asError } from '../../core/platform/as-error.ts';
import { InvariantError } from '../../core/platform/assert.ts';
import type { Platform, Timer } from '../../core/platform/ports.ts';
import { TokenBucket } from '../../core/platform/time/token-bucket.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';
import { sizeAsBatch } from '../../core/protocol/records/record-batch-builder.ts';
import { DEAD_LETTER_HEADER } from '../../core/protocol/topics/dead-letter-headers.ts';
import { withErrorFitted } from '../../core/protocol/topics/dead-letter-size.ts';
import { type OutgoingRecord, whyUndeliverable } from '../scheduler/routing.ts';
import { type TransactionalWriter, UndeliverableRecords } from '../scheduler/transactional-writer.ts';
import { MOVE_METRICS } from './move-metrics.ts';
import { withNotices } from './move-notices.ts';
import type { MovableRecord, MoveKind, MoveSource, RecordMover } from './move-source.ts';
import { type Destination, destinationOf, readOriginals } from './moved-records.ts';

const KINDS: readonly MoveKind[] = ['dead', 'delay'];
const TRANSACTION_RECORDS_MAX = 1_000;
/** The wait before a transaction. Failures that occur meanwhile share it, which spares the controller. */
const LINGER_MS = 20;
/** The interval at which failed transactions are retried, and abandoned ones are aborted. */
const TICK_MS = 1_000;
/** The wait before records that their destination did not accept are read again. */
const BLOCKED_MS = 10_000;
const WARNING_INTERVAL_MS = 60_000;
/** Moving one record decompresses its whole batch on the event loop, so the node's total is throttled. */
const READ_BYTES_PER_SECOND = 32 * 2 ** 20;

interface MoverOptions extends Pick<Platform, 'clock' | 'timers' | 'logger' | 'crash'> {
  readonly meter: Platform['meter'];
  image(): MetadataImage;
  writer(name: string): TransactionalWriter;
}

/** Moves the records of all share partitions that this node leads. */
export class ShareMover implements RecordMover {
  readonly #options: MoverOptions;
  readonly #movers = new Map<MoveSource, readonly PartitionMover[]>();
  /** The partitions that the next tick must check. An idle one is not among them. */
  readonly #woken = new Set<MoveSource>();
  readonly #budget = new TokenBucket();
  #timer: Timer | undefined;

  constructor(options: MoverOptions) {
    this.#options = options;
  }

  wake(source: MoveSource): void {
    let movers = this.#movers.get(source);
    if (source.isClosed) {
      this.#remove(source);
      return;
    }
    if (movers === undefined) {
      movers = KINDS.map((kind) => new PartitionMover(this.#options, this.#budget, source, kind));
      this.#movers.set(source, movers);
    }
    for (const mover of movers) mover.wake();
    this.#woken.add(source);
    this.#timer ??= this.#options.timers.set(TICK_MS, () => this.#tick());
  }

  #tick(): void {
    this.#timer = undefined;
    // Any open transaction may be one that a former leader has abandoned.
    const checksAll = this.#options.image().openTransactions.size > 0;
    for (const source of checksAll ? this.#movers.keys() : this.#woken) {
      const movers = this.#movers.get(source) ?? [];
      if (!source.isClosed) for (const mover of movers) mover.recover();
      this.wake(source);
      if (movers.every(({ isIdle }) => isIdle)) this.#woken.delete(source);
    }
    if (this.#movers.size > 0) this.#timer ??= this.#options.timers.set(TICK_MS, () => this.#tick());
  }

  #remove(source: MoveSource): void {
    for (const mover of this.#movers.get(source) ?? []) mover.close();
    this.#movers.delete(source);
    this.#woken.delete(source);
    if (this.#movers.size > 0 || this.#timer === undefined) return;
    this.#options.timers.clear(this.#timer);
    this.#timer = undefined;
  }
}

/** Moves the records of one share partition to one destination, so that an outage of the other has no effect. */
class PartitionMover {
  readonly #options: MoverOptions;
  readonly #budget: TokenBucket;
  readonly #source: MoveSource;
  readonly #kind: MoveKind;
  readonly #writer: TransactionalWriter;
  /** The offsets that could not be moved. Other records pass them until `#unblockAtMs`. */
  readonly #blocked = new Set<number>();
  #unblockAtMs = 0;
  #warnAtMs = Number.NEGATIVE_INFINITY;
  #noteShortenedAtMs = Number.NEGATIVE_INFINITY;
  #noteLettersAtMs = Number.NEGATIVE_INFINITY;
  /** A mover that cannot make progress is `paused` until the next tick. */
  #state: 'idle' | 'moving' | 'paused' = 'idle';
  #timer: Timer | undefined;

  constructor(options: MoverOptions, budget: TokenBucket, source: MoveSource, kind: MoveKind) {
    this.#options = options;
    this.#budget = budget;
    this.#source = source;
    this.#kind = kind;
    // The next leader uses the same name, which fences this one.
    this.#writer = options.writer(`${kind}.${source.topicId}.${source.partition}.${source.groupId}`);
    this.#writer.recover();
  }

  get isIdle(): boolean {
    return this.#state === 'idle' && this.#blocked.size === 0;
  }

  wake(): void {
    if (this.#state !== 'idle' || this.#source.isClosed || this.#source.movable(this.#kind, 1).length === 0)
      return;
    this.#state = 'moving';
    this.#timer = this.#options.timers.set(Math.max(LINGER_MS, this.#spend(0)), () => void this.#run());
  }

  /** Aborts an abandoned transaction, and allows failed moves to be tried again. */
  recover(): void {
    this.#writer.recover();
    if (this.#state === 'paused') this.#state = 'idle';
    if (this.#options.clock.monotonicMs() >= this.#unblockAtMs) this.#blocked.clear();
  }

  close(): void {
    if (this.#timer) this.#options.timers.clear(this.#timer);
    this.#writer.close();
  }

  async #run(): Promise<void> {
    const source = this.#source;
    const failed = source
      .movable(this.#kind, TRANSACTION_RECORDS_MAX + this.#blocked.size)
      .filter(({ offset }) => !this.#blocked.has(offset))
      .slice(0, TRANSACTION_RECORDS_MAX);
    const destination = destinationOf(this.#options.image(), source, this.#kind);
    if (source.isClosed || failed.length === 0 || destination === undefined) {
      this.#state = 'paused';
      return;
    }
    try {
      if (destination instanceof KafkaError) throw destination;
      await this.#write(await this.#copies(failed, destination));
      this.#state = 'idle';
    } catch (error) {
      if (error instanceof InvariantError) this.#options.crash(error);
      this.#state = 'paused';
      this.#report(asError(error));
    }
    this.wake();
  }

  /** Builds the copies of as many records as fit in one transaction, and the notices that accompany them. */
  async #copies(
    failed: readonly MovableRecord[],
    destination: Destination,
  ): Promise<Map<OutgoingRecord, MovableRecord>> {
    const offsets = failed.map(({ offset }) => offset);
    const read = destination.needsOriginals
      ? await readOriginals(this.#source.log, offsets, destination.topic)
      : undefined;
    this.#spend(read?.costBytes ?? 0);
    const copies = new Map<OutgoingRecord, MovableRecord>();
    for (const record of failed) {
      if (read && record.offset >= read.endOffset) break;
      const original = read?.records.get(record.offset);
      if (original instanceof KafkaError) {
        this.#block(record, original);
        continue;
      }
      const copy = destination.copy(record, original);
      const image = this.#options.image();
      const written = copy ? withNotices(image, this.#source, this.#kind, record, copy) : [];
      if (written[0] && this.#kind === 'dead') written[0] = this.#fitted(written[0], destination, record);
      const problem = written.map((each) => whyUndeliverable(image, each)).find(Boolean);
      if (copy && !problem) for (const each of written) copies.set(each, record);
      else this.#block(record, problem);
    }
    return copies;
  }

  #fitted(letter: OutgoingRecord, { topic }: Destination, { offset }: MovableRecord): OutgoingRecord {
    const { stack, message } = DEAD_LETTER_HEADER;
    const bytesMax = topic.config.maxMessageBytes;
    const fitted = withErrorFitted(letter, bytesMax, [stack, message]);
    if (fitted === letter || sizeAsBatch(fitted) > bytesMax) return fitted;
    const { clock, logger, meter } = this.#options;
    const { groupId: group, partition } = this.#source;
    meter?.counter(MOVE_METRICS.shortened, group, this.#topicName).add();
    if (clock.monotonicMs() < this.#noteShortenedAtMs) return fitted;
    this.#noteShortenedAtMs = clock.monotonicMs() + WARNING_INTERVAL_MS;
    logger.warn(
      { group, topic: this.#topicName, partition, offset, deadLetterTopic: topic.name, bytesMax },
      "Shortened the error of a dead letter; raise the dead-letter topic's max.message.bytes to keep errors whole",
    );
    return fitted;
  }

  async #write(copies: Map<OutgoingRecord, MovableRecord>): Promise<void> {
    const source = this.#source;
    if (copies.size === 0 || source.isClosed) return;
    try {
      await this.#writer.transact(async ({ send, producer }) => {
        this.#removeOutdated(copies);
        if (copies.size === 0)
          throw new KafkaError('INVALID_RECORD_STATE', 'the records no longer need to be moved');
        // Acknowledging first keeps a job whose backoff ends during the write from being delivered.
        const offsets = Array.from(new Set(copies.values()), ({ offset }) => offset);
        await source.acknowledgeMoved(this.#kind, offsets, producer);
        await send([...copies.keys()]);
      });
    } catch (error) {
      if (copies.size === 0) return;
      // A full delay topic (POLICY_VIOLATION) would reject all other records too.
      if (!(error instanceof UndeliverableRecords) || error.code === 'POLICY_VIOLATION') throw error;
      for (const copy of error.records) this.#block(copies.get(copy) as MovableRecord, error);
      return;
    }
    const metric = this.#kind === 'dead' ? MOVE_METRICS.deadLetters : MOVE_METRICS.delayedRetries;
    const moved = [...new Set(copies.values())];
    this.#options.meter?.counter(metric, source.groupId, this.#topicName).add(moved.length);
    if (this.#kind === 'dead') this.#noteLetters(moved);
  }

  /** No worker logs a job that has crashed it. The error is left out, because it can quote the record. */
  #noteLetters(moved: readonly MovableRecord[]): void {
    const { clock, logger } = this.#options;
    if (clock.monotonicMs() < this.#noteLettersAtMs) return;
    this.#noteLettersAtMs = clock.monotonicMs() + WARNING_INTERVAL_MS;
    const { groupId: group, partition } = this.#source;
    logger.info(
      { group, topic: this.#topicName, partition, offset: moved[0]?.offset, count: moved.length },
      'Wrote dead letters',
    );
  }

  /** Removes the copies of records that were retried or deleted since they were listed. */
  #removeOutdated(copies: Map<OutgoingRecord, MovableRecord>): void {
    for (const [copy, { offset, deliveryCount }] of copies) {
      const [current] = this.#source.movable(this.#kind, 1, offset);
      if (current?.offset !== offset || current.deliveryCount !== deliveryCount) copies.delete(copy);
    }
  }

  #block({ offset }: MovableRecord, problem: KafkaError | undefined): void {
    if (this.#blocked.size === 0) this.#unblockAtMs = this.#options.clock.monotonicMs() + BLOCKED_MS;
    this.#blocked.add(offset);
    if (problem) this.#report(problem, offset);
  }

  #report(error: Error, offset?: number): void {
    const { clock, logger, meter } = this.#options;
    const { groupId: group, partition, isClosed } = this.#source;
    if (isClosed) return;
    const topic = this.#topicName;
    meter?.counter(MOVE_METRICS.failures, group, topic, this.#kind).add();
    if (clock.monotonicMs() < this.#warnAtMs) return;
    this.#warnAtMs = clock.monotonicMs() + WARNING_INTERVAL_MS;
    logger.warn(
      { group, topic, partition, offset, reason: error.message },
      this.#kind === 'dead'
        ? 'Could not write dead letters; the records are kept, and the write will be retried'
        : 'Could not move jobs to the delay topic; they wait for their retry in the queue',
    );
  }

  /** Charges the node's read budget, and returns the milliseconds until it allows more. */
  #spend(bytes: number): number {
    return this.#budget.take(bytes, READ_BYTES_PER_SECOND, this.#options.clock.monotonicMs());
  }

  get #topicName(): string {
    const { topicId } = this.#source;
    return this.#options.image().topics.get(topicId)?.name ?? topicId;
  }
}
