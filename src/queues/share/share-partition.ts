/**
 * The shell around a `ShareWindow`: it connects the window to the log, the timers and the stored state. An
 * instance lasts for one leader epoch and one state epoch.
 */

import { shareConfigOf } from '../../cluster/metadata/group-settings.ts';
import type { MetadataImage } from '../../cluster/metadata/image.ts';
import { freezeOf, isFrozen } from '../../cluster/metadata/sections/freezes.ts';
import { type QueueLimiterImage, stoppedMsOf } from '../../cluster/metadata/sections/queue-limiters.ts';
import {
  recordLocksOf,
  type SharePartitionImage,
  sharePartitionOf,
  slotsOf,
  truncated,
} from '../../cluster/metadata/sections/share-state.ts';
import { type OffsetRange, overlapping, within } from '../../cluster/metadata/share-ranges.ts';
import { discardAfter, type Isolation, isolate, isolateQuietly } from '../../platform/isolation.ts';
import type { Clock, Logger, Meter, Random, Timer, Timers } from '../../platform/ports.ts';
import type { SteadyJobClock } from '../../platform/time/steady-job-clock.ts';
import { ERROR_CODE, errorDefinition, KafkaError } from '../../protocol/errors/errors.ts';
import { ACKNOWLEDGE_TYPE } from '../../protocol/messages/share-acknowledge.ts';
import type { FailedTicket } from '../../protocol/messages/share-records.ts';
import { trackingOf } from '../../protocol/queues/job-tracking.ts';
import type { Partition } from '../../storage/replication/partition.ts';
import type { ReplicaLog } from '../../storage/replication/types.ts';
import type { Acknowledgement } from './acknowledgements.ts';
import { BatchCache, type CacheBudget, ResponseBatches, readableEndOf } from './batch-cache.ts';
import type { ReadRules } from './cached-batch.ts';
import { type FairNode, FairPartition } from './fairness/fair-partition.ts';
import { TurnWait } from './last-attempts.ts';
import { SHARE_METRICS } from './metrics.ts';
import type { MovableRecord, MoveKind, MoveSource, RecordMover, TransactionProducer } from './move-source.ts';
import { readOriginals } from './moved-records.ts';
import { OutcomeRates } from './outcome-rates.ts';
import { PendingWrites, type TransactionalRecords } from './pending-writes.ts';
import { type Holder, type Range, sizeOf } from './range-list.ts';
import { type Selection, type SelectionLimits, select } from './selection.ts';
import type { ShareSession } from './sessions.ts';
import { Slots } from './slots.ts';
import type { Permits, StateWrite, StateWriter } from './state-writer.ts';
import { Takeover } from './takeover.ts';
import {
  type AcquiredRecords,
  type EventRecords,
  type NotHeld,
  type Now,
  type RecordEvent,
  ShareWindow,
  STORE_LEASE_AFTER_MS,
} from './window.ts';
import { LINGER_RECORDS_MAX, WriteLinger } from './write-linger.ts';

/** Backoffs that end close together share a timer event. It is also the retry delay of a busy transaction. */
const TIMER_MS_MIN = 2;
/** The interval of the periodic checks. Later deadlines need no timer of their own. */
export const TICK_MS = 1000;
const WARNING_INTERVAL_MS = 60_000;

/** The services that all share partitions of a node use. */
export interface ShareHost {
  readonly clock: Clock;
  readonly jobClock: SteadyJobClock;
  readonly timers: Timers;
  readonly random: Random;
  readonly logger: Logger;
  readonly meter: Meter;
  readonly writer: StateWriter;
  readonly mover: RecordMover;
  readonly cacheBudget: CacheBudget;
  readonly fairness: FairNode;
  readonly limits: {
    readonly shareRangesMax: number;
    readonly shareWindowRecordsMax: number;
    readonly shareKeyIndexBytesMax: number;
    readonly shareLimitedKeysMax: number;
  };
  image(): MetadataImage;
  /** A monotonic time that stands still while this node is stalled, and members cannot report to it. */
  awakeMs(): number;
  countEvent(event: RecordEvent, count: number): void;
  permitsOf(groupId: string): Permits | undefined;
}

/** The room that is left in a response. */
export interface Room {
  readonly recordsWanted: number;
  readonly recordsMax: number;
  readonly bytesMax: number;
  readonly isEmpty: boolean;
  readonly acceptsSuspect: boolean;
  /** What other partitions have selected for the response. */
  readonly offered: readonly Selection[];
  /** True if the member may fail all records of a response because of one. */
  readonly mayFailTogether: boolean;
  /** True if the member could poll a last attempt of `nodeId` together with a retry of another leader. */
  isPreceded(nodeId: number): boolean;
}

/** Records that a fetch may acquire, as long as it does so synchronously. */
export interface Offer {
  readonly selection: Selection;
  readonly batches: ResponseBatches;
}

/** The properties of a request that acknowledges records. */
export interface AcknowledgeMode {
  /** True if one offset that the member does not hold rejects all. */
  readonly isKafka: boolean;
  readonly isReport: boolean;
  readonly producer: TransactionProducer | undefined;
}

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

export class SharePartition implements MoveSource {
  readonly groupId: string;
  readonly topicId: string;
  readonly partition: number;
  readonly log: ReplicaLog;
  readonly window: ShareWindow;
  readonly rates: OutcomeRates;
  /** The callbacks of the waiting fetches, the longest waiting first. */
  readonly waiters = new Set<() => void>();
  isClosed = false;
  /** Set while the group's keys take turns. */
  fair: FairPartition | undefined;
  /** A partition that is discarded after a failed assertion is opened again from the metadata. */
  readonly isolation: Isolation;
  readonly #host: ShareHost;
  readonly #replica: Partition;
  readonly #led: Partition['led'];
  readonly #writes: PendingWrites;
  readonly #takeover: Takeover;
  readonly #slots: Slots;
  readonly #linger = new WriteLinger();
  readonly #turnWait = new TurnWait();
  readonly #warnedAtMs = new Map<string, number>();
  #stored: SharePartitionImage;
  /** The state of all the group's partitions and its members, at the last refresh. */
  #groupState: unknown;
  #members: unknown;
  #limiter: QueueLimiterImage | undefined;
  #refreshedImage: MetadataImage | undefined;
  #resolvedIndex = 0;
  #writtenIndex = 0;
  /** The write that the controller has not responded to. */
  #unconfirmed: StateWrite | undefined;
  #isDiscarded = false;
  #hasTransactions: boolean;
  #cache: BatchCache;
  /** True if a selection found nothing and nothing has changed since, which spares other fetches the search. */
  #isDrained = false;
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
    const names = () => this.#names();
    this.isolation = { ports: host, state: 'share_partition', names, discard: () => this.#discard() };
    this.#stored = stored;
    this.#hasTransactions = stored.pending.length > 0;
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
    this.#takeover = new Takeover(this.window, state.ranges, members, this.#now(), host.awakeMs());
    this.#limiter = host.image().queueLimiters.get(groupId);
    this.#slots = new Slots(stored.slots ?? 0);
    const { stateEpoch, sequence } = stored;
    const { leaderEpoch } = replica.assignment;
    this.#writes = new PendingWrites(
      this.window,
      {
        groupId,
        topicId,
        partition,
        leaderEpoch,
        stateEpoch,
        sequence,
        startOffset: state.startOffset,
        truncateAt,
      },
      stored.startOffset >= 0 && truncateAt < 0,
    );
    this.#cache = this.#createCache();
    if (this.#cache.rules.isFair) this.fair = new FairPartition(host, this, this.#cache);
    if (truncateAt >= 0 && this.#mayWarn('truncated'))
      host.logger.warn(
        { ...this.#names(), offset: truncateAt },
        'A share group is ahead of the log; it continues at the first offset that the log lacked',
      );
    replica.waiters.consumerFetches.add(this);
    host.mover.wake(this);
  }

  /** The metadata index of the latest write. A successor must not load its state from an older image. */
  get writtenIndex(): number {
    return this.#isDiscarded && this.#unconfirmed ? Number.POSITIVE_INFINITY : this.#writtenIndex;
  }

  /** False until the group's start offset is durable, and the members have reported their leases. */
  get isReady(): boolean {
    return this.#writes.isInitialized && !this.#takeover.isWaiting;
  }

  /** True if the partition belongs to the group's queue. */
  get isQueue(): boolean {
    return this.#cache.rules.isQueue;
  }

  /** True if time alone changes nothing, because all records are finished. */
  get isIdle(): boolean {
    if (this.fair && this.#host.image().keyUsages.has(this.groupId)) return false;
    const { items, parked, endOffset } = this.window.ranges;
    return (
      items.length + parked.size === 0 &&
      endOffset >= this.log.logEndOffset &&
      this.isReady &&
      !this.#needsWrite
    );
  }

  /** Under a concurrency limit, the number of records that may be delivered now. */
  get spareSlots(): number {
    return this.#slots.spare;
  }

  /** Under a concurrency limit, the number of slots that this partition may ask for. */
  get freeSlots(): number {
    const image = this.#host.image();
    const own = sharePartitionOf(image, this.groupId, this.topicId, this.partition)?.slots ?? 0;
    // The image may not have this partition's latest write yet.
    const others = slotsOf(image, this.groupId) - own;
    const free = Math.max(
      0,
      this.window.config.concurrencyLimit - others - this.#heldSlots - this.#slots.spare,
    );
    return this.#limiter ? this.#slots.obtainable(this.#limiter, free, this.#host.clock.monotonicMs()) : free;
  }

  /** Asks the coordinator for slots, and wakes the fetches when it has responded. */
  requestSlots(count: number): void {
    this.#slots.request(count);
    this.#host.writer.enqueue(this);
  }

  /** True if a member has yet to report its leases to this leader. */
  awaits({ memberId, leaseId }: ShareSession): boolean {
    return leaseId !== undefined && this.#takeover.awaits(memberId, leaseId);
  }

  /** Lets the waiting fetches try again. The replica calls it when the high watermark advances. */
  wake(): void {
    this.#isDrained = false;
    this.fair?.indexer.resume();
    for (const wake of this.waiters) wake();
  }

  /**
   * Finds records for a fetch, or returns undefined if it is known that there are none.
   * @throws KafkaError or RecordBatchError if the log cannot be read
   */
  offer(room: Room): Offer | undefined {
    const { window } = this;
    if (this.#isDrained || !this.isReady || window.config.isPaused) return undefined;
    const { limits, meter, jobClock, timers, clock } = this.#host;
    const image = this.#host.image();
    // A planned switch lets the running jobs finish, and starts no others.
    if (freezeOf(image, this.topicId)) return undefined;
    const stoppedMs = this.#limiter ? stoppedMsOf(this.#limiter, jobClock.nowMs()) : 0;
    if (stoppedMs > 0) return void this.#arm(stoppedMs, this.#host.clock.monotonicMs());
    const locksMax = recordLocksOf(image, window.config, limits.shareRangesMax);
    const isClusterFull = image.shareRangeCount > limits.shareRangesMax;
    this.#dropDeleted();
    const batches = new ResponseBatches(this.#cache, room.bytesMax, room.isEmpty);
    const selectionLimits: SelectionLimits = {
      recordsWanted: room.recordsWanted,
      recordsMax: Math.min(room.recordsMax, locksMax - window.lockedRecords),
      windowRecordsMax: isClusterFull ? locksMax : limits.shareWindowRecordsMax,
      isOrdered: this.#cache.rules.isOrdered,
      acceptsSuspect: room.acceptsSuspect,
      deliveryCountLimit: room.mayFailTogether ? window.config.deliveryCountLimit : Number.POSITIVE_INFINITY,
      isEmpty: room.isEmpty,
      jobTimeMs: jobClock.nowMs(),
      awaitsTurn: () => this.#awaitsTurn(room),
    };
    const { fair } = this;
    const selection =
      fair?.select(batches, selectionLimits, room.offered) ?? select(window.ranges, batches, selectionLimits);
    if (fair) this.#arm(fair.waitMs, clock.monotonicMs());
    const hasSkipped = selection.hasSkippedSuspect || selection.hasSkippedShrunk;
    // Another partition of the group can free a key.
    const isShared = fair !== undefined && fair.group.partitions.size > 1;
    this.#isDrained = selection.count === 0 && !hasSkipped && !batches.stoppedBy && !isShared;
    if (batches.stoppedBy === 'work') timers.soon(() => this.wake());
    if (window.lockedRecords >= locksMax) meter.counter(SHARE_METRICS.limited, 'locks').add();
    if (this.#writes.hasChanges) this.#host.writer.enqueue(this);
    else if (selection.isWindowFull)
      this.warnOfLimit(
        'window',
        isClusterFull ? 'limits.shareRangesMax' : 'limits.shareWindowRecordsMax',
        'A share group reads no new records, because too many wait for a retry, their key or the dead-letter topic',
      );
    return { selection, batches };
  }

  /** Counts that a limit of the node holds records back, and logs it now and then. */
  warnOfLimit(limit: string, configKey: string, message: string): void {
    this.#host.meter.counter(SHARE_METRICS.limited, limit).add();
    if (this.#mayWarn(limit)) this.#host.logger.warn({ ...this.#names(), configKey }, message);
  }

  /** Locks the offered records. */
  acquire({ selection }: Offer, holder: Holder): AcquiredRecords[] {
    const now = this.#now();
    if (this.window.config.concurrencyLimit > 0) this.#slots.spare -= selection.count;
    if (holder.leaseId) this.#arm(STORE_LEASE_AFTER_MS, now.monotonicMs);
    if (selection.isShrunk) this.#host.meter.counter(SHARE_METRICS.limited, 'attempts').add();
    this.fair?.onAcquired(selection, now.jobTimeMs);
    return this.window.acquire(selection.ranges, holder, now);
  }

  /**
   * Applies acknowledgements synchronously, and resolves once they are durable, with the offsets that the member
   * did not hold. For a Kafka client or a transaction, such an offset rejects them all.
   */
  async acknowledge(
    holder: ShareSession,
    acknowledgements: readonly Acknowledgement[],
    { isKafka, isReport, producer }: AcknowledgeMode,
  ): Promise<NotHeld[]> {
    const { window } = this;
    const now = this.#now();
    const isRenewal = ({ type }: Acknowledgement) => type === ACKNOWLEDGE_TYPE.renew;
    if (!window.config.isRenewEnabled && !isReport && acknowledgements.some(isRenewal))
      throw new KafkaError('INVALID_RECORD_STATE', 'the group has share.renew.acknowledge.enable=false');
    this.#takeover.onContact(holder);
    let notHeld = window.notHeld(holder, acknowledgements);
    if (notHeld.length > 0 && holder.leaseId) notHeld = this.#reclaim(holder, acknowledgements, now);
    const joined = notHeld.map((offsets) => (producer ? this.#pendingIn(producer, offsets) : []));
    // Kafka ignores acknowledgements below the start offset.
    const stale = notHeld.find(({ lastOffset }, i) =>
      producer ? joined[i]?.length === 0 : isKafka && lastOffset >= window.ranges.startOffset,
    );
    if (stale)
      throw new KafkaError(
        'INVALID_RECORD_STATE',
        `the member does not hold offset ${stale.lastOffset}; its lock may have expired (share.record.lock.duration.ms)`,
      );
    const { lastChange } = window.ranges;
    this.wake();
    if (producer) {
      const transaction = { index: Number.POSITIVE_INFINITY };
      for (const each of acknowledgements) window.acceptInTransaction(holder, each, transaction, now);
      for (const range of joined.flat()) range.transaction = transaction;
      await this.#store({ producer, ranges: acknowledgements, transaction });
      return [];
    }
    for (const each of acknowledgements) {
      const { type, postponedKey = -1, delayMs = 0 } = each;
      const mayPostpone = type === ACKNOWLEDGE_TYPE.postpone || isRenewal(each);
      if (mayPostpone && postponedKey >= 0 && overlapping(notHeld, each).length === 0)
        this.fair?.postpone(postponedKey, now.jobTimeMs + delayMs);
    }
    for (const each of acknowledgements)
      if (window.config.isRenewEnabled || !isRenewal(each)) window.acknowledge(holder, each, now);
    if (isReport) {
      window.giveBackAll(holder, acknowledgements);
      this.#takeover.onReported(holder.memberId);
    }
    const hasOutcomes = window.ranges.lastChange > lastChange;
    if (hasOutcomes && this.#mayLinger(holder, acknowledgements))
      this.#linger.extend(
        this.#writes.hasWaiters ||
          this.log.logEndOffset > window.ranges.endOffset ||
          window.ranges.parked.size > 0,
      );
    else if (hasOutcomes) this.#linger.stop();
    if (this.#needsWrite) this.#host.writer.enqueue(this);
    // The outcome of a repeated acknowledgement may still be on its way to the controller.
    const isRepeated = this.#writes.hasChanges && notHeld.some(({ isDecided }) => isDecided);
    if (!isReport && (hasOutcomes || isRepeated)) await this.#store();
    return notHeld;
  }

  /**
   * Finishes the records at these offsets that wait for a member or a backoff, and resolves with them once that is
   * durable. A crowded window skips offsets that would split one of its ranges.
   */
  async discard(wanted: readonly OffsetRange[]): Promise<OffsetRange[]> {
    // A record whose failure is still being stored would be skipped.
    if (this.#writes.hasChanges) await this.#store();
    if (this.isClosed || !this.isReady) throw new KafkaError('LEADER_NOT_AVAILABLE');
    const { window } = this;
    const discarded = within(
      wanted,
      window.ranges.startOffset,
      readableEndOf(this.log, this.#cache.rules),
    ).flatMap((offsets) => (this.#maySplitAt(offsets.firstOffset) ? window.discard(offsets) : []));
    if (discarded.length > 0) await this.#store();
    return discarded;
  }

  /** Rejects the ticket of a failed job, unless a member holds it or has acknowledged it. */
  async reject({ offset, token, turn, error, attempts }: FailedTicket): Promise<OffsetRange[]> {
    const topic = this.#host.image().topics.get(this.topicId);
    if (!topic || offset >= readableEndOf(this.log, this.#cache.rules)) return [];
    // After an unclean election, or in a new topic of the same name, the offset belongs to another job.
    const record = (await readOriginals(this.log, [offset], topic)).records.get(offset);
    const tracking = record instanceof KafkaError ? undefined : trackingOf(record?.headers ?? []);
    if (tracking?.token !== token || tracking.turn !== turn) return [];
    if (this.isClosed || !this.isReady) throw new KafkaError('LEADER_NOT_AVAILABLE');
    if (!this.#maySplitAt(offset)) return [];
    const rejected = isolate(this.isolation, () => this.window.reject(offset, error, attempts));
    if (rejected.length > 0) await this.#store();
    return rejected;
  }

  /** Makes the records at these offsets due now, and resolves with those that had a backoff once that is durable. */
  async endBackoffs(wanted: readonly OffsetRange[]): Promise<OffsetRange[]> {
    if (this.#writes.hasChanges) await this.#store();
    if (this.isClosed) throw new KafkaError('LEADER_NOT_AVAILABLE');
    const ended = wanted.flatMap((offsets) => this.window.endBackoffs(offsets));
    if (ended.length > 0) await this.#store();
    return ended;
  }

  movable(kind: MoveKind, countMax: number, fromOffset = 0): MovableRecord[] {
    if (this.isClosed || !this.#writes.isInitialized || (kind === 'delay' && !this.#cache.rules.isQueue))
      return [];
    if (isFrozen(this.#host.image(), this.topicId)) return [];
    return this.window.movable(kind, countMax, fromOffset, this.#now());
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
    await this.#store({ producer, ranges, transaction });
  }

  /** Builds this partition's part of the node's next write. */
  prepareWrite(rangesMax: number): StateWrite | undefined {
    const write = isolateQuietly(this.isolation, () => this.#prepareWrite(rangesMax));
    // The successor needs the outcome of the last write, which was built before the failure.
    return this.#isDiscarded ? this.#unconfirmed : write;
  }

  #prepareWrite(rangesMax: number): StateWrite | undefined {
    if (this.isClosed || !(this.#needsWrite || this.#writes.hasWaiters)) return undefined;
    const nowMs = this.#host.clock.monotonicMs();
    const lingerMs = this.#linger.beforeWrite(nowMs);
    if (lingerMs > 0) {
      this.#arm(lingerMs, nowMs);
      return undefined;
    }
    const write = this.#writes.prepare(rangesMax);
    const keys = this.fair?.prepareWrite();
    const slots = this.#slots.prepare(this.#heldSlots);
    const onResponse: StateWrite['onResponse'] = (response, index) => {
      this.#unconfirmed = undefined;
      this.#writtenIndex = Math.max(this.#writtenIndex, index);
      if (response.errorCode !== ERROR_CODE.NONE) {
        const code = errorDefinition(response.errorCode).name;
        this.#host.logger.info(
          { ...this.#names(), code },
          'The controller rejected the state of a share partition',
        );
        this.close();
      }
      if (this.isClosed) return;
      write.onResponse(response, index);
      keys?.onDurable();
      this.#slots.onResponse(slots, response.slotsGranted ?? 0, this.#host.clock.monotonicMs());
      this.#resolveTransactions();
      this.update();
    };
    this.#unconfirmed = {
      request: { ...write.request, ...slots, keyUsage: keys?.changes ?? null },
      onResponse: (response, index) => isolateQuietly(this.isolation, () => onResponse(response, index)),
    };
    return this.#unconfirmed;
  }

  /** Follows the metadata: leadership, offset resets, configs and the outcomes of transactions. */
  refresh(): void {
    if (!this.isClosed) isolateQuietly(this.isolation, () => this.#refresh());
  }

  #refresh(): void {
    const image = this.#host.image();
    if (image === this.#refreshedImage && this.#replica.led === this.#led && !this.#hasTransactions) return;
    this.#refreshedImage = image;
    const stored = sharePartitionOf(image, this.groupId, this.topicId, this.partition);
    if (this.#replica.led !== this.#led || stored?.stateEpoch !== this.#stored.stateEpoch) {
      this.close();
      return;
    }
    const mayBeDecided = stored !== this.#stored || this.#resolvedIndex < this.writtenIndex;
    this.#stored = stored;
    const config = shareConfigOf(image, this.groupId);
    const isQueue = image.topics.get(this.topicId)?.config.queueGroup === this.groupId;
    const isReconfigured = config !== this.window.config || isQueue !== this.#cache.rules.isQueue;
    if (isReconfigured) {
      if (config.concurrencyLimit !== this.window.config.concurrencyLimit) this.#slots.reset();
      this.window.configure(config);
      this.#applyReadRules();
    }
    // Another partition may have returned slots, and a member with restored leases may have left.
    const groupState = config.concurrencyLimit > 0 ? image.shareStates.get(this.groupId) : undefined;
    const members = this.#takeover.isComplete ? undefined : image.groups.get(this.groupId)?.members;
    const limiter = image.queueLimiters.get(this.groupId);
    const hasGroupChanged =
      groupState !== this.#groupState || members !== this.#members || limiter !== this.#limiter;
    if ((limiter?.throttledUntilMs ?? 0) !== (this.#limiter?.throttledUntilMs ?? 0))
      this.#host.permitsOf(this.groupId)?.reset();
    this.#limiter = limiter;
    this.#groupState = groupState;
    this.#members = members;
    if (!isReconfigured && !hasGroupChanged && !(mayBeDecided && this.#hasTransactions)) return;
    this.#resolveTransactions();
    this.update();
  }

  /** Acts on the time and on changes of the window. It runs at least every `TICK_MS`. */
  update(): void {
    if (!this.isClosed) isolateQuietly(this.isolation, () => this.#update());
  }

  #update(): void {
    const now = this.#now();
    const waitMs = Math.min(
      this.#takeover.update(this.#host.image().groups.get(this.groupId)?.members, this.#host.awakeMs()),
      this.#slots.expire(now.monotonicMs),
      this.window.expire(now),
      this.fair?.waitMs ?? Number.POSITIVE_INFINITY,
    );
    this.fair?.update(now.jobTimeMs);
    this.#dropDeleted();
    this.#writes.expire(now.monotonicMs);
    this.#cache.clearIfBefore(this.window.ranges.startOffset);
    if (this.#needsWrite) this.#host.writer.enqueue(this);
    const hasBusyTransaction = this.#writes.hasWaiters && !this.#writes.hasChanges;
    this.#arm(hasBusyTransaction ? 0 : waitMs, now.monotonicMs);
    this.#host.mover.wake(this);
    this.wake();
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
      if (!this.#isDiscarded) discardAfter(error, this.isolation);
      if (!this.#isDiscarded) throw error;
    }
    this.#cache.clear();
    this.#writes.abandon(new KafkaError('NOT_LEADER_OR_FOLLOWER'));
    this.#host.mover.wake(this);
    this.wake();
  }

  #discard(): void {
    this.#isDiscarded = true;
    this.close();
  }

  #maySplitAt(offset: number): boolean {
    const { ranges, config } = this.window;
    const rangesMax = this.#host.limits.shareWindowRecordsMax + config.recordLocksMax;
    return ranges.items.length < rangesMax || offset <= ranges.startOffset;
  }

  get #needsWrite(): boolean {
    return this.#writes.hasChanges || this.fair?.needsWrite || this.#slots.needsWrite(this.#heldSlots);
  }

  /** The slots that members use. Until they have reported, those of the former leader may all be in use. */
  get #heldSlots(): number {
    const { config, lockedRecords } = this.window;
    if (config.concurrencyLimit === 0) return 0;
    return this.#takeover.isWaiting ? Math.max(lockedRecords, this.#slots.stored) : lockedRecords;
  }

  #awaitsTurn(room: Room): boolean {
    const { clock, meter, logger } = this.#host;
    const isPreceded = room.isPreceded(
      this.#host.image().partition(this.topicId, this.partition)?.leader ?? -1,
    );
    const mustWait = this.#turnWait.mustWait(isPreceded, clock.monotonicMs());
    if (mustWait) meter.counter(SHARE_METRICS.limited, 'turn').add();
    else if (isPreceded && this.#mayWarn('turn'))
      logger.warn(
        this.#names(),
        'Last attempts no longer wait for the retries of other leaders; a Java share consumer that fails whole polls needs share.acquire.mode=record_limit',
      );
    return mustWait;
  }

  /** Restores the leases that a member names, and returns the offsets that it still does not hold. */
  #reclaim(holder: Holder, acknowledgements: readonly Acknowledgement[], now: Now): NotHeld[] {
    const { window, log } = this;
    const { shareWindowRecordsMax } = this.#host.limits;
    const { recordLocksMax } = window.config;
    const notHeld = acknowledgements.flatMap((each): NotHeld[] => {
      const { lastOffset, deliveryCount = 0, leaderEpoch = -1 } = each;
      const missing = window.notHeld(holder, [each]);
      if (missing.length === 0 || deliveryCount <= 0) return missing;
      if (lastOffset < log.logStartOffset) return missing;
      // After an unclean election, the offsets may belong to other records.
      const written = log.endOffsetForEpoch(leaderEpoch);
      if (written.epoch !== leaderEpoch || lastOffset >= written.endOffset)
        return missing.map((part) => ({ ...part, isDecided: false }));
      const fits =
        missing.reduce((count, part) => count + sizeOf(part), window.lockedRecords) <= recordLocksMax &&
        window.ranges.items.length < shareWindowRecordsMax + 2 * recordLocksMax;
      if (fits) window.reclaim(holder, each, now);
      return window.notHeld(holder, [each]);
    });
    this.#arm(STORE_LEASE_AFTER_MS, now.monotonicMs);
    return notHeld;
  }

  /**
   * Returns the ranges of these offsets if an earlier request, whose response was lost, added them to the producer's
   * transaction. The coordinator checks that again.
   */
  #pendingIn({ transactionalId }: TransactionProducer, offsets: OffsetRange): Range[] {
    const pending = overlapping(this.#stored.pending, offsets);
    const ranges = overlapping(this.window.ranges.items, offsets);
    const isOwn =
      pending.length > 0 &&
      pending.every((each) => each.transactionalId === transactionalId) &&
      ranges.every(({ transaction }) => transaction) &&
      ranges.reduce((count, range) => count + sizeOf(range), 0) === sizeOf(offsets);
    return isOwn ? ranges : [];
  }

  #store(records?: TransactionalRecords): Promise<void> {
    if (records) {
      this.#hasTransactions = true;
      this.#linger.stop();
    }
    this.#host.writer.enqueue(this);
    return this.#writes.wait(this.#host.clock.monotonicMs(), records);
  }

  /** True if no delivery waits for these acknowledgements. A Kafka client may fetch only after its commit. */
  #mayLinger({ leaseId }: Holder, acknowledgements: readonly Acknowledgement[]): boolean {
    const { orderBy, concurrencyLimit } = this.window.config;
    return (
      leaseId !== undefined &&
      orderBy === 'none' &&
      !this.window.config.fairness?.concurrencyLimit &&
      concurrencyLimit === 0 &&
      acknowledgements.every(({ type }) => type === ACKNOWLEDGE_TYPE.accept) &&
      acknowledgements.reduce((count, each) => count + sizeOf(each), 0) <= LINGER_RECORDS_MAX
    );
  }

  #resolveTransactions(): void {
    if (!this.#hasTransactions) return;
    const image = this.#host.image();
    const stored = sharePartitionOf(image, this.groupId, this.topicId, this.partition);
    if (stored?.stateEpoch !== this.#stored.stateEpoch) return;
    this.#resolvedIndex = image.index;
    this.window.resolveTransactions(stored, image.index);
    this.#hasTransactions = this.window.ranges.items.some(({ transaction }) => transaction);
  }

  #dropDeleted(): void {
    const { logStartOffset } = this.log;
    if (logStartOffset > this.window.ranges.startOffset) this.window.dropBefore(logStartOffset);
  }

  #arm(waitMs: number, nowMs: number): void {
    const { timers, writer } = this.#host;
    const delayMs = Math.max(TIMER_MS_MIN, Math.ceil(waitMs));
    if (delayMs > TICK_MS || nowMs + delayMs >= this.#timerAtMs) return;
    if (this.#timer) timers.clear(this.#timer);
    this.#timerAtMs = nowMs + delayMs;
    this.#timer = timers.set(delayMs, () => {
      this.#timerAtMs = Number.POSITIVE_INFINITY;
      if (this.#writes.hasWaiters) writer.enqueue(this);
      this.update();
    });
  }

  #onEvent(event: RecordEvent, records: EventRecords): void {
    const { logger } = this.#host;
    this.#host.countEvent(event, sizeOf(records));
    this.rates.count(event, sizeOf(records));
    if (event === 'unprocessed') this.fair?.onReturned(records);
    if (event === 'unprocessed')
      this.#host.permitsOf(this.groupId)?.refund(sizeOf(records), records.lockedAtMs ?? 0);
    if (event === 'disconnected' && this.#mayWarn(event))
      logger.warn(
        { ...this.#names(), offset: records.firstOffset },
        'A share group member disconnected while it held records; they are delivered again',
      );
    if (event === 'closed' && this.#mayWarn(event))
      logger.info(
        { ...this.#names(), offset: records.firstOffset },
        'A Kafka share consumer closed while it held records; this counts as an attempt',
      );
    if (event === 'expired' && this.#mayWarn(event))
      logger.warn(
        { ...this.#names(), offset: records.firstOffset, configKey: 'share.record.lock.duration.ms' },
        'A record lock expired before the share consumer acknowledged or renewed it',
      );
    if (event === 'deleted' && this.#mayWarn(event))
      logger.warn(
        { ...this.#names(), offset: records.firstOffset, logStartOffset: this.log.logStartOffset },
        'Records were deleted from the log before their share group finished them',
      );
    if (event === 'exhausted' && !this.window.config.deadLetters && this.#mayWarn(event))
      logger.warn(
        { ...this.#names(), offset: records.firstOffset, configKey: 'errors.deadletterqueue.topic.name' },
        'Skipping a record that has no attempts left, because its share group has no dead-letter topic',
      );
  }

  #mayWarn(kind: string): boolean {
    const nowMs = this.#host.clock.monotonicMs();
    if (nowMs - (this.#warnedAtMs.get(kind) ?? Number.NEGATIVE_INFINITY) < WARNING_INTERVAL_MS) return false;
    this.#warnedAtMs.set(kind, nowMs);
    return true;
  }

  #names() {
    return { groupId: this.groupId, topic: this.#replica.assignment.topicName, partition: this.partition };
  }

  #applyReadRules(): void {
    const cache = this.#createCache();
    this.fair?.turns.rotation.wakeAll();
    if (JSON.stringify(cache.rules) === JSON.stringify(this.#cache.rules)) return;
    this.window.forgetKeys();
    this.#cache.clear();
    this.#cache = cache;
    const { fair } = this;
    this.fair = cache.rules.isFair ? new FairPartition(this.#host, this, cache) : undefined;
    fair?.close();
  }

  #createCache(): BatchCache {
    const rules = readRulesOf(this.#host.image(), this.groupId, this.topicId);
    return new BatchCache(this.log, rules, this.#host.cacheBudget, this.#host.timers, () => this.wake());
  }

  #now(): Now {
    const { clock, jobClock } = this.#host;
    return { monotonicMs: clock.monotonicMs(), jobTimeMs: jobClock.nowMs() };
  }
}

/**
 * Returns the offset from which the stored state describes records that the log has lost, or -1. New records
 * may already have these offsets, so the state is compared with the end of the leader epoch that wrote it.
 */
function truncationOf(
  { startOffset, ranges, pending, leaderEpoch }: SharePartitionImage,
  log: ReplicaLog,
): number {
  const isOlder = leaderEpoch >= 0 && leaderEpoch < log.latestEpoch;
  const endOffset = isOlder
    ? Math.max(log.logStartOffset, log.endOffsetForEpoch(leaderEpoch).endOffset)
    : log.logEndOffset;
  const lastOffset = Math.max(
    startOffset - 1,
    ranges.at(-1)?.lastOffset ?? -1,
    pending.at(-1)?.lastOffset ?? -1,
  );
  return lastOffset >= endOffset ? endOffset : -1;
}
