/** The shell of a share partition whose keys take turns: it connects the turns to the log, the limits and the writes. */

import type { Fairness } from '../../../core/cluster/metadata/group-config.ts';
import type { MetadataImage } from '../../../core/cluster/metadata/image.ts';
import { freezeOf } from '../../../core/cluster/metadata/sections/freezes.ts';
import { type Isolation, isolateQuietly } from '../../../core/platform/isolation.ts';
import type { Clock, Meter, Timers } from '../../../core/platform/ports.ts';
import { jobTimeMs } from '../../../core/platform/time/job-time.ts';
import { KafkaError } from '../../../core/protocol/errors/errors.ts';
import { BLOCK_OFFSETS, blockOf } from '../../metadata/packed-ranges.ts';
import { followersOf } from '../../metadata/priority-leaders.ts';
import type { KeyUsageChanges } from '../../metadata/sections/key-usage.ts';
import { sharePartitionOf } from '../../metadata/sections/share-state.ts';
import { overlapping } from '../../metadata/share-ranges.ts';
import { type BatchCache, ResponseBatches, readableEndOf } from '../batch-cache.ts';
import { SHARE_METRICS } from '../metrics.ts';
import { byOffset, NO_KEY, type Range, sizeOf, UNSCANNED } from '../range-list.ts';
import { Picker, type Selection, type SelectionLimits } from '../selection.ts';
import type { StateWriter, Writable } from '../state-writer.ts';
import type { EventRecords, ShareWindow } from '../window.ts';
import { type IndexerReads, KeyIndexer } from './key-indexer.ts';
import { KeyLedger, UNLIMITED } from './key-ledger.ts';
import { type Allowance, KeyTurns } from './key-turns.ts';

/** Each partition may index this much, so that a large queue cannot stop the others. */
const INDEX_BYTES_MIN = 64 * 2 ** 10;
/** Each transaction marker that the indexer passes occupies the window until it is stored as finished. */
const UNSTORED_CHANGES_MAX = 4_000;
/** Bounds a write. Deliveries pause while this many keys wait for one. */
const UNSTORED_KEYS_MAX = 10_000;
/** A standby stores the state of a topic twice in one log entry, which may have 4 MiB. */
const PACKED_BYTES_MAX = 1_700_000;
/** Members see these as latency: an outage of tiered storage, and a read that retention has overtaken. */
const TRANSIENT: readonly string[] = ['REPLICA_NOT_AVAILABLE', 'OFFSET_OUT_OF_RANGE', 'OFFSET_NOT_AVAILABLE'];

/** The partitions of a group on one node share the limits of each key, which therefore span its priorities. */
interface FairGroup {
  readonly ledger: KeyLedger;
  readonly partitions: Set<FairPartition>;
}

/** What the fair partitions of a node share. */
export interface FairNode {
  readonly groups: Map<string, FairGroup>;
  /** Invariant: the memory that the open partitions have charged for their lines. */
  indexBytes: number;
  readonly reads: IndexerReads;
}

interface FairHost {
  readonly clock: Clock;
  readonly timers: Timers;
  readonly meter: Meter;
  readonly writer: StateWriter;
  readonly fairness: FairNode;
  readonly limits: { readonly shareKeyIndexBytesMax: number; readonly shareLimitedKeysMax: number };
  image(): MetadataImage;
}

/** The share partition whose records take turns. */
interface ServedPartition extends Writable {
  readonly groupId: string;
  readonly topicId: string;
  readonly partition: number;
  readonly window: ShareWindow;
  readonly isolation: Isolation;
  readonly isReady: boolean;
  readonly reporter: { warnOfLimit(limit: string, configKey: string, message: string): void };
  wake(): void;
}

export class FairPartition {
  readonly turns: KeyTurns;
  readonly indexer: KeyIndexer;
  readonly group: FairGroup;
  readonly #host: FairHost;
  readonly #partition: ServedPartition;
  readonly #cache: BatchCache;
  /** The keys whose usage must be stored, with the number of their latest change. */
  readonly #unstored = new Map<number, number>();
  #lastChange = 0;
  #expiry: KeyUsageChanges['expiry'] = null;
  #chargedBytes = 0;

  constructor(host: FairHost, partition: ServedPartition, cache: BatchCache) {
    const { groupId, window } = partition;
    this.#host = host;
    this.#partition = partition;
    this.#cache = cache;
    this.group = host.fairness.groups.get(groupId) ?? {
      ledger: new KeyLedger(() => host.image().keyUsages.get(groupId), host.limits.shareLimitedKeysMax),
      partitions: new Set(),
    };
    host.fairness.groups.set(groupId, this.group);
    this.group.partitions.add(this);
    this.group.ledger.catchUp();
    this.turns = new KeyTurns(window.ranges);
    this.indexer = new KeyIndexer(this.turns, {
      log: cache.log,
      rules: cache.rules,
      reads: host.fairness.reads,
      hasRoom: () => this.#hasRoom(),
      schedule: (step) =>
        host.timers.soon(() => {
          if (this.#isOpen) isolateQuietly(partition.isolation, step);
        }),
      onIndexed: () => {
        if (window.ranges.lastChange > window.ranges.durableChange) host.writer.enqueue(partition);
        partition.wake();
      },
    });
  }

  get needsWrite(): boolean {
    return this.#unstored.size > 0 || this.#expiry !== null;
  }

  /** The time until a key's postponement or rate limit ends, if a fetch has met it. */
  get waitMs(): number {
    const waitMs = this.turns.rotation.wakeAtMs - jobTimeMs(this.#host.clock);
    return waitMs > 0 ? waitMs : Number.POSITIVE_INFINITY;
  }

  /**
   * Selects records. `offered` are those that other partitions have selected for the same response.
   * @throws KafkaError or RecordBatchError if the log cannot be read
   */
  select(batches: ResponseBatches, limits: SelectionLimits, offered: readonly Selection[]): Selection {
    const held = this.#hasAllPriorities() && this.turns.lookUp(batches) ? this.#heldByKey() : undefined;
    if (!held || this.#unstored.size >= UNSTORED_KEYS_MAX)
      return new Picker(this.#partition.window.ranges, batches, limits).selection;
    this.turns.preview(batches, readableEndOf(this.#cache.log, this.#cache.rules), limits);
    const pending = new Map<number, number>();
    for (const { ranges } of offered) for (const range of ranges) countIn(pending, range);
    const { concurrencyLimit, rateLimit } = this.#config;
    let isLimited = false;
    const selection = this.turns.select(batches, limits, (key): Allowance => {
      if (key === NO_KEY) return UNLIMITED;
      const { records, untilMs } = this.group.ledger.allowanceOf(key, rateLimit, limits.jobTimeMs);
      const slots = concurrencyLimit > 0 ? concurrencyLimit - (held.get(key) ?? 0) : records;
      isLimited ||= Math.min(records, slots) <= 0;
      return { records: Math.min(records, slots) - (pending.get(key) ?? 0), untilMs };
    });
    if (isLimited) this.#host.meter.counter(SHARE_METRICS.limited, 'key').add();
    this.#charge();
    this.indexer.resume();
    const { failure, isBusy } = this.indexer;
    if (isBusy && selection.count < limits.recordsWanted) batches.stoppedBy ??= 'disk';
    const isTransient = failure instanceof KafkaError && TRANSIENT.includes(failure.code);
    if (failure && !isTransient && selection.count === 0) throw failure;
    return selection;
  }

  /** Charges the keys of a selection that is being acquired, and sorts it by offset. */
  onAcquired({ ranges }: Selection, nowMs: number): void {
    const { rateLimit } = this.#config;
    for (const range of ranges) {
      this.turns.rotation.charge(range.key, sizeOf(range));
      if (!rateLimit || range.key < 0) continue;
      this.group.ledger.count(range.key, sizeOf(range), rateLimit.intervalMs, nowMs);
      this.#store(range.key);
    }
    ranges.sort(byOffset);
  }

  /** Records that are returned unprocessed cost their key neither a turn nor a part of its rate limit. */
  onReturned(records: EventRecords): void {
    const { key = NO_KEY, lockedAtMs = 0 } = records;
    if (key !== UNSCANNED) this.turns.rotation.refund(key, sizeOf(records));
    if (!this.#config.rateLimit || key < 0) return;
    const { clock } = this.#host;
    this.group.ledger.refund(key, sizeOf(records), jobTimeMs(clock) - (clock.monotonicMs() - lockedAtMs));
    this.#store(key);
    for (const { turns } of this.group.partitions) turns.rotation.wake(key);
  }

  postpone(key: number, untilMs: number): void {
    this.group.ledger.postpone(key, Math.ceil(untilMs));
    this.#store(key);
  }

  /** Acts on the time. */
  update(nowMs: number): void {
    const { ledger } = this.group;
    this.indexer.failure = undefined;
    this.turns.clearIfDrained();
    this.#charge();
    this.#limitScattering();
    this.#expiry ??= ledger.expire(this.#config.rateLimit, nowMs);
    if (ledger.isFull)
      this.#partition.reporter.warnOfLimit(
        'limited_keys',
        'limits.shareLimitedKeysMax',
        'Too many keys of a share group are postponed or rate limited; further keys cannot be postponed, and under a rate limit they wait',
      );
  }

  /** Returns the keys' part of the next write, and what to call once it is durable. */
  prepareWrite(): { readonly changes: KeyUsageChanges; onDurable(): void } | undefined {
    if (!this.needsWrite) return undefined;
    const [upTo, expiry] = [this.#lastChange, this.#expiry];
    const keys = [...this.#unstored.keys()].flatMap((key) => this.group.ledger.usageOf(key) ?? []);
    const onDurable = () => {
      for (const [key, change] of this.#unstored) if (change <= upTo) this.#unstored.delete(key);
      if (this.#expiry === expiry) this.#expiry = null;
    };
    return { changes: { keys, expiry }, onDurable };
  }

  close(): void {
    const { fairness } = this.#host;
    fairness.indexBytes -= this.#chargedBytes;
    this.group.partitions.delete(this);
    if (this.group.partitions.size === 0) fairness.groups.delete(this.#partition.groupId);
  }

  get #isOpen(): boolean {
    return this.group.partitions.has(this);
  }

  get #config(): Fairness {
    return this.#partition.window.config.fairness as Fairness;
  }

  #store(key: number): void {
    this.#unstored.set(key, ++this.#lastChange);
    this.#host.writer.enqueue(this.#partition);
  }

  /** False while the controller is still moving the priorities of this partition's keys to one leader. */
  #hasAllPriorities(): boolean {
    const image = this.#host.image();
    const { groupId, topicId, partition } = this.#partition;
    const followers = followersOf(image, groupId);
    const main = followers.length > 0 ? image.topicByName(groupId) : undefined;
    const leader = main?.partitions[partition]?.leader ?? -1;
    if (!main || !image.isActive(leader) || image.isDegraded(leader)) return true;
    if (image.partition(topicId, partition)?.leader !== leader)
      return !followers.some(({ id }) => id === topicId);
    const open = [...this.group.partitions].map((each) => each.#partition);
    // A partition that must first be copied to this node delivers nothing meanwhile, so it is not awaited.
    return [main, ...followers].every(({ id, partitions }) => {
      const other = partitions[partition];
      const isAwaited =
        other?.isr.includes(leader) &&
        image.serves(leader, other) &&
        !freezeOf(image, id) &&
        (sharePartitionOf(image, groupId, id, partition)?.startOffset ?? -1) >= 0;
      return !isAwaited || open.some((each) => each.topicId === id && each.partition === partition);
    });
  }

  /** Counts the held records for the concurrency limit. Returns undefined while a new leader does not know them all. */
  #heldByKey(): Map<number, number> | undefined {
    const held = new Map<number, number>();
    if (this.#config.concurrencyLimit === 0) return held;
    for (const each of this.group.partitions) {
      const { isReady, window } = each.#partition;
      if (!isReady || (each !== this && !each.turns.lookUp(new ResponseBatches(each.#cache, 0, false))))
        return undefined;
      for (const range of window.ranges.items) if (range.holder || range.transaction) countIn(held, range);
    }
    return held;
  }

  /** At the limit, records get turns only in the oldest block and in those that have a bitmap already. */
  #limitScattering(): void {
    const { groupId, topicId, partition, window } = this.#partition;
    const states = this.#host.image().shareStates.get(groupId)?.get(topicId);
    let bytes = 0;
    for (const { ranges } of states?.values() ?? [])
      for (const { finishedBits } of ranges) bytes += finishedBits?.length ?? 0;
    this.turns.mayUnpark = undefined;
    if (bytes < PACKED_BYTES_MAX) return;
    this.turns.mayUnpark = (offset) => {
      const firstOffset = blockOf(offset) * BLOCK_OFFSETS;
      const block = { firstOffset, lastOffset: firstOffset + BLOCK_OFFSETS - 1 };
      const stored = overlapping(states?.get(partition)?.ranges ?? [], block);
      return firstOffset <= window.ranges.parked.next(0) || stored.some(({ finishedBits }) => finishedBits);
    };
    this.#partition.reporter.warnOfLimit(
      'window',
      'share.fairness',
      'The keys of a share group are ten million records ahead of a backlog with which they alternate, and now wait for it',
    );
  }

  #charge(): void {
    const { bytes } = this.turns.rotation;
    this.#host.fairness.indexBytes += bytes - this.#chargedBytes;
    this.#chargedBytes = bytes;
  }

  #hasRoom(): boolean {
    const { fairness, limits } = this.#host;
    const { window, topicId } = this.#partition;
    if (!this.#isOpen || freezeOf(this.#host.image(), topicId)) return false;
    if (window.ranges.lastChange - window.ranges.durableChange > UNSTORED_CHANGES_MAX) return false;
    this.#charge();
    // A partition gets at most as much as remains free, which leaves room for the next one.
    const freeBytes = limits.shareKeyIndexBytesMax - fairness.indexBytes;
    if (this.#chargedBytes < Math.max(INDEX_BYTES_MIN, freeBytes)) return true;
    this.#partition.reporter.warnOfLimit(
      'key_index',
      'limits.shareKeyIndexBytesMax',
      'A share group has too many waiting keys or records to index; newer ones get no turn until older ones are delivered',
    );
    return false;
  }
}

function countIn(counts: Map<number, number>, range: Range): void {
  counts.set(range.key, (counts.get(range.key) ?? 0) + sizeOf(range));
}
