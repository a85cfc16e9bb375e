/**
 * The shell around a `ShareWindow`. It assembles the parts in `partition/`, which serve requests and store the state,
 * and drives them from the metadata and a timer. An instance lasts for one leader epoch and one state epoch.
 */

import type { MetadataImage } from '../../core/cluster/metadata/image.ts';
import { isFrozen } from '../../core/cluster/metadata/sections/freezes.ts';
import { discardAfter, type Isolation, isolateQuietly } from '../../core/platform/isolation.ts';
import type { Timer } from '../../core/platform/ports.ts';
import { delayMarginMs, jobTimeMs } from '../../core/platform/time/job-time.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';
import type { Partition } from '../../core/storage/replication/partition.ts';
import type { ReplicaLog } from '../../core/storage/replication/types.ts';
import { type SharePartitionImage, truncated } from '../metadata/sections/share-state.ts';
import { shareConfigOf } from '../metadata/share-config.ts';
import type { TransactionProducer } from '../scheduler/transactional-writer.ts';
import { BatchCache } from './batch-cache.ts';
import type { ReadRules } from './cached-batch.ts';
import { FairPartition } from './fairness/fair-partition.ts';
import type { MovableRecord, MoveKind, MoveSource } from './move-source.ts';
import { OutcomeRates } from './outcome-rates.ts';
import { Acknowledger } from './partition/acknowledger.ts';
import type { PartitionContext, ShareHost } from './partition/context.ts';
import { RecordControls } from './partition/controls.ts';
import { Dispatcher } from './partition/dispatcher.ts';
import { PartitionLimiter } from './partition/limiter.ts';
import { PartitionReporter } from './partition/reporter.ts';
import { PartitionStore, truncationOf } from './partition/store.ts';
import { sizeOf } from './range-list.ts';
import type { ShareSession } from './sessions.ts';
import type { StateWrite } from './state-writer.ts';
import { Takeover } from './takeover.ts';
import { type EventRecords, type Now, type RecordEvent, ShareWindow } from './window.ts';

/** Backoffs that end close together share a timer event. It is also the retry delay of a busy transaction. */
const TIMER_MS_MIN = 2;
/** The interval of the periodic checks. Later deadlines need no timer of their own. */
export const TICK_MS = 1000;

/** Returns how a group reads a topic. A queue skips aborted records, since delayed jobs arrive in transactions. */
export function readRulesOf(image: MetadataImage, groupId: string, topicId: string): ReadRules {
  const { isReadCommitted, orderBy, fairness } = shareConfigOf(image, groupId);
  const isQueue = image.topics.get(topicId)?.config.queueGroup === groupId;
  return {
    isReadCommitted: isReadCommitted || isQueue,
    isOrdered: orderBy === 'key',
    isFair: fairness !== undefined,
    isQueue,
  };
}

export class SharePartition implements MoveSource, PartitionContext {
  readonly groupId: string;
  readonly topicId: string;
  readonly partition: number;
  readonly log: ReplicaLog;
  readonly window: ShareWindow;
  readonly takeover: Takeover;
  readonly dispatcher: Dispatcher;
  readonly acknowledger: Acknowledger;
  readonly controls: RecordControls;
  readonly limiter: PartitionLimiter;
  readonly reporter: PartitionReporter;
  readonly rates: OutcomeRates;
  /** The callbacks of the waiting fetches, the longest waiting first. */
  readonly waiters = new Set<() => void>();
  isClosed = false;
  cache: BatchCache;
  /** Set while the group's keys take turns. */
  fair: FairPartition | undefined;
  /** A partition that is discarded after a failed assertion is opened again from the metadata. */
  readonly isolation: Isolation;
  readonly #host: ShareHost;
  readonly #replica: Partition;
  readonly #led: Partition['led'];
  readonly #store: PartitionStore;
  /** The group's members at the last refresh. */
  #members: unknown;
  #refreshedImage: MetadataImage | undefined;
  #timer: Timer | undefined;
  #timerAtMs = Number.POSITIVE_INFINITY;

  /** `startOffset` differs from the stored one only if the group has none yet. */
  constructor(
    host: ShareHost,
    groupId: string,
    replica: Partition,
    stored: SharePartitionImage,
    startOffset: number,
  ) {
    const { topicId, partition } = replica;
    this.groupId = groupId;
    this.topicId = topicId;
    this.partition = partition;
    this.log = replica.log as ReplicaLog;
    this.#host = host;
    this.#replica = replica;
    this.#led = replica.led;
    this.reporter = new PartitionReporter(host, this, replica);
    const names = () => this.reporter.names();
    this.isolation = { ports: host, state: 'share_partition', names, discard: () => this.#discard() };
    this.rates = new OutcomeRates(() => host.clock.monotonicMs(), stored.startOffset >= 0);
    const truncateAt = truncationOf(stored, this.log);
    const state = truncated({ ...stored, startOffset }, truncateAt);
    this.window = new ShareWindow(state, shareConfigOf(host.image(), groupId), {
      random: () => host.random.float(),
      onEvent: (event, records) => this.#onEvent(event, records),
    });
    const mayBeHeld = stored.startOffset >= 0 && state.startOffset < this.log.logEndOffset;
    const members = [...((mayBeHeld && host.image().groups.get(groupId)?.members.values()) || [])].filter(
      (member) =>
        member.assignedPartitions.some(
          (each) => each.topicId === topicId && each.partitions.includes(partition),
        ),
    );
    this.takeover = new Takeover(this.window, state.ranges, members, this.now(), host.awakeMs());
    this.limiter = new PartitionLimiter(host, this, stored.slots ?? 0);
    this.#store = new PartitionStore(host, this, this.limiter, this.reporter, {
      stored,
      leaderEpoch: replica.assignment.leaderEpoch,
      startOffset: state.startOffset,
      truncateAt,
    });
    this.dispatcher = new Dispatcher(host, this, this.#store, this.limiter, this.reporter);
    this.acknowledger = new Acknowledger(host, this, this.#store);
    this.controls = new RecordControls(host, this, this.#store);
    this.cache = this.#createCache();
    if (this.cache.rules.isFair) this.fair = new FairPartition(host, this, this.cache);
    if (truncateAt >= 0)
      this.reporter.warn(
        'truncated',
        { offset: truncateAt },
        'A share group is ahead of the log; it continues at the first offset that the log lacked',
      );
    replica.waiters.consumerFetches.add(this);
    host.mover.wake(this);
  }

  /** The metadata index of the latest write. A successor must not load its state from an older image. */
  get writtenIndex(): number {
    return this.#store.writtenIndex;
  }

  /** False until the group's start offset is durable, and the members have reported their leases. */
  get isReady(): boolean {
    return this.#store.writes.isInitialized && !this.takeover.isWaiting;
  }

  /** True if the partition belongs to the group's queue. */
  get isQueue(): boolean {
    return this.cache.rules.isQueue;
  }

  /** True if time alone changes nothing, because all records are finished. */
  get isIdle(): boolean {
    if (this.fair && this.#host.image().keyUsages.has(this.groupId)) return false;
    const { items, parked, endOffset } = this.window.ranges;
    return (
      items.length + parked.size === 0 &&
      endOffset >= this.log.logEndOffset &&
      this.isReady &&
      !this.#store.needsWrite
    );
  }

  /** True if a member has yet to report its leases to this leader. */
  awaits({ memberId, leaseId }: ShareSession): boolean {
    return leaseId !== undefined && this.takeover.awaits(memberId, leaseId);
  }

  /** Lets the waiting fetches try again. The replica calls it when the high watermark advances. */
  wake(): void {
    this.dispatcher.onChange();
    this.fair?.indexer.resume();
    for (const wake of this.waiters) wake();
  }

  movable(kind: MoveKind, countMax: number, fromOffset = 0): MovableRecord[] {
    if (this.isClosed || !this.#store.writes.isInitialized || (kind === 'delay' && !this.cache.rules.isQueue))
      return [];
    if (isFrozen(this.#host.image(), this.topicId)) return [];
    return this.window.movable(kind, countMax, fromOffset, this.now());
  }

  async acknowledgeMoved(
    kind: MoveKind,
    offsets: readonly number[],
    producer: TransactionProducer,
  ): Promise<void> {
    if (this.isClosed) throw new KafkaError('NOT_LEADER_OR_FOLLOWER');
    const ranges: { firstOffset: number; lastOffset: number }[] = [];
    for (const offset of offsets) {
      const last = ranges.at(-1);
      if (last?.lastOffset === offset - 1) last.lastOffset = offset;
      else ranges.push({ firstOffset: offset, lastOffset: offset });
    }
    const transaction = { index: Number.POSITIVE_INFINITY };
    if (!isolateQuietly(this.isolation, () => this.window.beginMove(kind, ranges, transaction)))
      throw new KafkaError(
        'INVALID_RECORD_STATE',
        'a record was redelivered or deleted while it was being moved',
      );
    await this.#store.save({ producer, ranges, transaction });
  }

  /** Builds this partition's part of the node's next write. */
  prepareWrite(rangesMax: number): StateWrite | undefined {
    return this.#store.prepareWrite(rangesMax);
  }

  /** Follows the metadata: leadership, offset resets, configs and the outcomes of transactions. */
  refresh(): void {
    if (!this.isClosed) isolateQuietly(this.isolation, () => this.#refresh());
  }

  #refresh(): void {
    const image = this.#host.image();
    if (image === this.#refreshedImage && this.#replica.led === this.#led && !this.#store.hasTransactions)
      return;
    this.#refreshedImage = image;
    const stored = this.#store.stateIn(image);
    if (this.#replica.led !== this.#led || !stored) {
      this.close();
      return;
    }
    const mayBeDecided = this.#store.follow(stored);
    const config = shareConfigOf(image, this.groupId);
    const isQueue = image.topics.get(this.topicId)?.config.queueGroup === this.groupId;
    const isReconfigured = config !== this.window.config || isQueue !== this.cache.rules.isQueue;
    if (isReconfigured) {
      if (config.concurrencyLimit !== this.window.config.concurrencyLimit) this.limiter.slots.reset();
      this.window.configure(config);
      this.#applyReadRules();
    }
    // A member with restored leases may have left.
    const members = this.takeover.isComplete ? undefined : image.groups.get(this.groupId)?.members;
    const hasGroupChanged = this.limiter.refresh(image) || members !== this.#members;
    this.#members = members;
    if (!isReconfigured && !hasGroupChanged && !mayBeDecided) return;
    this.#store.resolveTransactions();
    this.update();
  }

  /** Acts on the time and on changes of the window. It runs at least every `TICK_MS`. */
  update(): void {
    if (!this.isClosed) isolateQuietly(this.isolation, () => this.#update());
  }

  #update(): void {
    const now = this.now();
    const waitMs = Math.min(
      this.takeover.update(this.#host.image().groups.get(this.groupId)?.members, this.#host.awakeMs()),
      this.limiter.slots.expire(now.monotonicMs),
      this.window.expire(now),
      this.fair?.waitMs ?? Number.POSITIVE_INFINITY,
    );
    this.fair?.update(now.jobTimeMs);
    this.dropDeleted();
    this.#store.writes.expire(now.monotonicMs);
    this.cache.clearIfBefore(this.window.ranges.startOffset);
    if (this.#store.needsWrite) this.#host.writer.enqueue(this);
    const hasBusyTransaction = this.#store.writes.hasWaiters && !this.#store.writes.hasChanges;
    this.updateAfter(hasBusyTransaction ? 0 : waitMs, now.monotonicMs);
    this.#host.mover.wake(this);
    this.wake();
  }

  /** Schedules an update, unless an earlier one or the periodic check comes first. */
  updateAfter(waitMs: number, nowMs: number): void {
    const { timers, writer } = this.#host;
    const delayMs = Math.max(TIMER_MS_MIN, Math.ceil(waitMs));
    if (delayMs > TICK_MS || nowMs + delayMs >= this.#timerAtMs) return;
    if (this.#timer) timers.clear(this.#timer);
    this.#timerAtMs = nowMs + delayMs;
    this.#timer = timers.set(delayMs, () => {
      this.#timerAtMs = Number.POSITIVE_INFINITY;
      if (this.#store.writes.hasWaiters) writer.enqueue(this);
      this.update();
    });
  }

  /** Removes the records that the log has deleted from the window. */
  dropDeleted(): void {
    const { logStartOffset } = this.log;
    if (logStartOffset > this.window.ranges.startOffset) this.window.dropBefore(logStartOffset);
  }

  /** Returns the time on both clocks that the window uses. */
  now(): Now {
    const { clock } = this.#host;
    return {
      monotonicMs: clock.monotonicMs(),
      jobTimeMs: jobTimeMs(clock),
      delayMarginMs: delayMarginMs(clock),
    };
  }

  /** Drops the locks and fails the waiting requests. */
  close(): void {
    if (this.isClosed) return;
    this.isClosed = true;
    if (this.#timer) this.#host.timers.clear(this.#timer);
    this.#replica.waiters.consumerFetches.delete(this);
    this.fair?.close();
    try {
      this.window.close();
    } catch (error) {
      if (!this.#store.isDiscarded) discardAfter(error, this.isolation);
      if (!this.#store.isDiscarded) throw error;
    }
    this.cache.clear();
    this.#store.writes.abandon(new KafkaError('NOT_LEADER_OR_FOLLOWER'));
    this.#host.mover.wake(this);
    this.wake();
  }

  #discard(): void {
    this.#store.isDiscarded = true;
    this.close();
  }

  #onEvent(event: RecordEvent, records: EventRecords): void {
    this.#host.countEvent(event, sizeOf(records));
    this.rates.count(event, sizeOf(records));
    if (event === 'unprocessed') {
      this.fair?.onReturned(records);
      this.#host.permitsOf(this.groupId)?.refund(sizeOf(records), records.lockedAtMs ?? 0);
    }
    this.reporter.onEvent(event, records);
  }

  #applyReadRules(): void {
    const cache = this.#createCache();
    this.fair?.turns.rotation.wakeAll();
    if (JSON.stringify(cache.rules) === JSON.stringify(this.cache.rules)) return;
    this.window.forgetKeys();
    this.cache.clear();
    this.cache = cache;
    const { fair } = this;
    this.fair = cache.rules.isFair ? new FairPartition(this.#host, this, cache) : undefined;
    fair?.close();
  }

  #createCache(): BatchCache {
    const rules = readRulesOf(this.#host.image(), this.groupId, this.topicId);
    return new BatchCache(this.log, rules, this.#host.cacheBudget, this.#host.timers, () => this.wake());
  }
}
