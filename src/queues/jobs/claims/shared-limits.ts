/**
 * The owner's side of the limits that all jobs of a queue share. It publishes the limits that BullMQ has set, and
 * obtains slots and permits before claims run. The owner of a queue without share partitions counts alone.
 */

import type { ShareGroupConfig } from '../../../core/cluster/metadata/group-config.ts';
import type { Deadlines } from '../../../core/platform/time/deadlines.ts';
import { atMost } from '../../../core/platform/time/retry.ts';
import { ERROR_CODE } from '../../../core/protocol/errors/errors.ts';
import { FEATURE_LEVEL } from '../../../core/protocol/feature-levels.ts';
import { isQueue } from '../../metadata/queue-topics.ts';
import {
  areSameLimits,
  NO_LIMITS,
  NO_TURNS,
  type OwnerLimits,
  type QueueLimiterImage,
  SLOT_POLL_MS,
  shareOf,
} from '../../metadata/sections/queue-limiters.ts';
import { slotsOf } from '../../metadata/sections/share-state.ts';
import { configuredShareOf, withOwnerLimits } from '../../metadata/share-config.ts';
import { type OwnerStateWrite, Permits } from '../../metadata/share-grants.ts';
import type { Claimed, JobRateLimit } from '../../protocol/job-calls.ts';
import { statusTopicOf } from '../../protocol/job-tracking.ts';
import type { CallBatch } from '../../protocol/messages/job-calls.ts';
import type { OwnerWrite } from '../../protocol/messages/write-share-state.ts';
import type { JobHost } from '../host.ts';
import type { ClaimStore, OtherJobs } from './claim-store.ts';
import { INT32_MAX, ownerLimitsOf, ownThrottledMs, SHARED_MS_MAX, THROTTLED } from './limits.ts';
import { firstDueAt } from './waiting.ts';

/** A request waits this long for the coordinator. Its claims then get no job, but its other calls run. */
const WAIT_MS_MAX = 1_000;
const RETRY_MS = 100;
/** A worker's `limiter` applies for this long after its last claim. A throttled worker claims every 30 s. */
const WORKER_RATE_MS = 60_000;
const LIMIT_CALLS: ReadonlySet<string> = new Set(['configure', 'throttle', 'obliterate']);

type Host = Pick<JobHost, 'image' | 'clock' | 'timers' | 'stateWriter' | 'confirmImage'>;

/** A request that waits for the next write, and the number of its claims that need a slot and a permit. */
interface Demand {
  readonly slots: number;
  readonly permits: number;
  /** The number of jobs that the request may make ready. */
  readonly added: number;
  resolve(): void;
}

export class SharedLimits implements OtherJobs {
  workerRate: JobRateLimit | undefined;
  readonly #host: Host;
  readonly #store: ClaimStore;
  readonly #queue: string;
  readonly #leaderEpoch: number;
  readonly #deadlines: Deadlines;
  readonly #demands = new Set<Demand>();
  #limits: OwnerLimits = NO_LIMITS;
  #throttledUntilMs: number;
  /** True if the last two may differ from the store. */
  #isStale = true;
  #workerRateUntilMs = 0;
  /** What the coordinator has stored. It is undefined while that is uncertain. */
  #confirmed: Pick<QueueLimiterImage, 'limits' | 'throttledUntilMs' | 'slots'> | undefined;
  /** True if the coordinator grants share partitions nothing until this owner has reported its jobs. */
  #isAlone: boolean;
  #slots = 0;
  /** The slots of the last grant that no job has used yet. */
  #freshSlots = 0;
  #permits: { readonly rate: ShareGroupConfig['rateLimit']; readonly held: Permits } | undefined;
  #askedAtMs = Number.NEGATIVE_INFINITY;
  #sequence = 0;
  #writtenIndex = 0;
  #isClosed = false;

  constructor(host: Host, store: ClaimStore, leaderEpoch: number, deadlines: Deadlines) {
    this.#host = host;
    this.#store = store;
    this.#queue = store.rules.queue;
    this.#leaderEpoch = leaderEpoch;
    this.#deadlines = deadlines;
    const { limits = NO_LIMITS, isAlone = false, throttledUntilMs = 0 } = this.#stored ?? {};
    this.#isAlone = isAlone;
    this.#throttledUntilMs = throttledUntilMs;
    if (limits.isWorkerRate)
      this.noteWorkerRate({ jobs: limits.rateJobs, intervalMs: limits.rateIntervalMs });
  }

  get running(): number {
    return this.#isShared ? slotsOf(this.#host.image(), this.#queue) : 0;
  }

  get mayGetSlot(): boolean {
    if (!this.#isShared || this.#config.concurrencyLimit === 0 || this.#spareSlots > 0) return true;
    if (this.#host.image().index < this.#writtenIndex) return false;
    const turns = this.#stored?.slotTurns ?? NO_TURNS;
    // A claim that gets no slot still secures the next turn.
    const mustAsk = turns.owner === 0 || this.#nowMs >= this.#askedAtMs + SLOT_POLL_MS;
    return mustAsk || shareOf(turns, 'owner', this.#freeSlots) > 0;
  }

  /** Of several limiters, the lowest rate applies. */
  noteWorkerRate(rate: JobRateLimit): void {
    if (!this.#isSupported) return;
    const known = this.workerRate;
    const excess = known ? rate.jobs * known.intervalMs - known.jobs * rate.intervalMs : -1;
    if (excess > 0) return;
    this.#workerRateUntilMs = this.#nowMs + WORKER_RATE_MS;
    if (excess === 0) return;
    this.workerRate = rate;
    this.#isStale = true;
  }

  throttledMs(jobs: number): number {
    const { rateLimit } = this.#config;
    const interval = rateLimit && this.#isShared && this.#host.image().shareRateIntervals.get(this.#queue);
    if (!interval || interval.granted === 0) return 0;
    if (jobs > 0 && interval.granted - this.#heldPermits.available(this.#nowMs) < jobs) return 0;
    const elapsedMs = Math.max(0, this.#store.rules.nowMs() - interval.startedMs);
    return Math.max(0, rateLimit.intervalMs - elapsedMs);
  }

  take(needsPermit: boolean): Claimed | undefined {
    if (!this.#isShared) return undefined;
    const { concurrencyLimit, rateLimit } = this.#config;
    const permits = needsPermit && rateLimit ? this.#heldPermits : undefined;
    if (permits?.available(this.#nowMs) === 0) {
      const throttledMs = Math.ceil(permits.exhaustedUntilMs - this.#nowMs);
      return throttledMs > 0 ? { throttledMs } : {};
    }
    if (concurrencyLimit > 0 && this.#spareSlots <= 0) {
      // No slot is requested without a permit, so the worker would otherwise ask again at once.
      const held = rateLimit && !this.#limits.isWorkerRate ? this.#heldPermits : undefined;
      const throttledMs =
        held?.available(this.#nowMs) === 0 ? Math.ceil(held.exhaustedUntilMs - this.#nowMs) : 0;
      return throttledMs > 0 ? { throttledMs } : {};
    }
    permits?.use(1);
    this.#freshSlots = Math.max(0, this.#freshSlots - 1);
    return undefined;
  }

  /** Returns a promise if the claims of a request must first ask for slots or permits. */
  before(batches: readonly CallBatch[]): Promise<void> | undefined {
    const store = this.#store;
    if (
      !this.#isShared ||
      this.#config.isPaused ||
      this.#limits.concurrency === 0 ||
      ownThrottledMs(store) > 0
    )
      return undefined;
    const calls = batches.flatMap((batch) => batch.calls);
    const claims = calls.filter(({ name }) => name === 'claim').length;
    // The claim at the end of an attempt can have that attempt's slot. Quotes inside a JSON string are escaped.
    const nexts = calls.filter(
      ({ name, args }) => (name === 'finish' || name === 'release') && args.includes('"next":'),
    ).length;
    if (claims + nexts === 0) return undefined;
    const dueAt = firstDueAt(store) ?? Number.POSITIVE_INFINITY;
    const mayGrow = calls.some(({ name, nowMs }) => name === 'add' || dueAt <= nowMs);
    const jobs = mayGrow ? calls.length : store.lists.waiting.size;
    const added = mayGrow ? jobs : 0;
    const demand = { slots: Math.min(jobs, claims), permits: Math.min(jobs, claims + nexts), added };
    const { slotsWanted, permitsWanted } = this.#wanted([demand]);
    return permitsWanted > 0 || slotsWanted > Math.max(0, this.#spareSlots) ? this.#write(demand) : undefined;
  }

  /** Returns a promise if a request has changed a limit, which should apply to every job once the caller continues. */
  after(batches: readonly CallBatch[]): Promise<void> | undefined {
    this.#isStale ||= batches.some(({ calls }) => calls.some(({ name }) => LIMIT_CALLS.has(name)));
    const hasThrottled =
      this.#isStale && batches.some(({ calls }) => calls.some(({ name }) => name === 'throttle'));
    if (!this.#readLimits(hasThrottled) || !this.#isSupported) return undefined;
    // The write is retried until it succeeds, so the caller need not learn of a failure.
    const applied = this.#write({ slots: 0, permits: 0, added: 0 }).then(() =>
      this.#host.confirmImage().catch(() => {}),
    );
    return atMost(this.#host.timers, WAIT_MS_MAX, applied);
  }

  /** Call it after any change of the jobs or the metadata, and with each tick. */
  update(): void {
    if (this.workerRate && this.#nowMs >= this.#workerRateUntilMs) {
      this.workerRate = undefined;
      this.#isStale = true;
    }
    this.#readLimits(false);
    const { counters, rules } = this.#store;
    const leftMs = this.throttledMs(0);
    // If the owner's interval ended after the coordinator's, it would reject the first jobs of the next one.
    if (leftMs > 0 && counters.starts < THROTTLED)
      counters.throttledUntilMs = Math.min(counters.throttledUntilMs, rules.nowMs() + leftMs);
    if (this.#needsWrite) this.#host.stateWriter.enqueueOwner(this);
  }

  /** Returns the unused slots, and asks for what the waiting requests need. */
  prepareWrite(): OwnerStateWrite | undefined {
    if (this.#isClosed || (this.#demands.size === 0 && !this.#needsWrite)) return undefined;
    const demands = [...this.#demands];
    const request = this.#request(demands);
    const [permits, sentMs] = [this.#heldPermits, this.#nowMs];
    this.#sequence = request.sequence;
    this.#confirmed = undefined;
    this.#isAlone &&= request.isAlone;
    this.#slots = request.slotsUsed;
    this.#freshSlots = 0;
    permits.requested = request.permitsWanted;
    const onResponse: OwnerStateWrite['onResponse'] = (result, index) => {
      if (this.#isClosed) return;
      const writeAgain = () => this.#host.stateWriter.enqueueOwner(this);
      if (result.errorCode !== ERROR_CODE.NONE) return void this.#deadlines.set(RETRY_MS, writeAgain);
      this.#writtenIndex = index;
      this.#isAlone = result.isAlone;
      this.#slots += result.slotsGranted;
      this.#freshSlots = result.slotsGranted;
      this.#confirmed = { ...request, slots: this.#slots };
      if (request.slotsWanted > 0) this.#askedAtMs = sentMs;
      if (request.permitsWanted > 0) permits.grant(result.permits, sentMs, this.#nowMs);
      for (const demand of demands) demand.resolve();
      // The requests run before the next write is prepared, which returns the slots that they have left.
      writeAgain();
    };
    return { request, onResponse };
  }

  close(): void {
    this.#isClosed = true;
    for (const demand of this.#demands) demand.resolve();
  }

  #request(demands: readonly Demand[]): OwnerWrite {
    const { rules, counters } = this.#store;
    return {
      groupId: this.#queue,
      topicId: rules.topicId,
      leaderEpoch: this.#leaderEpoch,
      sequence: Math.max(this.#sequence, this.#stored?.sequence ?? 0) + 1,
      limits: this.#limits,
      throttledUntilMs: this.#throttledUntilMs,
      isAlone: !this.#hasPartitions,
      slotsUsed: this.#usedSlots,
      ...this.#wanted(demands),
      interval: {
        granted: counters.starts < INT32_MAX ? Math.ceil(counters.starts) : 0,
        remainingMs: Math.min(INT32_MAX, Math.ceil(ownThrottledMs(this.#store, 0))),
      },
    };
  }

  #wanted(demands: readonly Omit<Demand, 'resolve'>[]): Pick<OwnerWrite, 'slotsWanted' | 'permitsWanted'> {
    const { concurrencyLimit, rateLimit } = this.#config;
    const sum = (field: 'slots' | 'permits' | 'added') =>
      demands.reduce((count, demand) => count + demand[field], 0);
    const held = this.#heldPermits.available(this.#nowMs);
    const isExhausted = this.#nowMs < this.#heldPermits.exhaustedUntilMs;
    const room = Math.max(0, concurrencyLimit - this.#store.lists.running.size);
    // A worker without a limiter of its own needs no permit.
    const startsMax = isExhausted && !this.#limits.isWorkerRate ? held : room;
    // Several requests can claim the same job, and an unused permit is never returned to the share partitions.
    const starts = Math.min(sum('permits'), this.#store.lists.waiting.size + sum('added'));
    return {
      slotsWanted: Math.min(sum('slots'), room, startsMax),
      permitsWanted: rateLimit && !isExhausted ? Math.max(0, starts - held) : 0,
    };
  }

  #write(counts: Omit<Demand, 'resolve'>): Promise<void> {
    return new Promise((done) => {
      const resolve = () => {
        if (this.#demands.delete(demand)) this.#deadlines.cancel(deadline);
        done();
      };
      const demand = { ...counts, resolve };
      const deadline = this.#deadlines.set(WAIT_MS_MAX, resolve);
      this.#demands.add(demand);
      this.#host.stateWriter.enqueueOwner(this);
    });
  }

  /** Returns true if a limit has changed. */
  #readLimits(hasThrottled: boolean): boolean {
    if (!this.#isStale) return false;
    this.#isStale = false;
    const { counters, rules } = this.#store;
    const limits = ownerLimitsOf(this.#store, this.workerRate);
    const before = this.#throttledUntilMs;
    if (counters.starts >= THROTTLED)
      this.#throttledUntilMs = Math.min(SHARED_MS_MAX, Math.max(0, Math.ceil(counters.throttledUntilMs)));
    // A throttle that was removed gets a new time long ago, so that no node waits for its clock.
    else if (hasThrottled || before > rules.nowMs()) this.#throttledUntilMs = Math.min(0, before) - 1;
    if (this.#throttledUntilMs !== before) this.#permits = undefined;
    if (areSameLimits(limits, this.#limits)) return this.#throttledUntilMs !== before;
    this.#limits = limits;
    return true;
  }

  get #needsWrite(): boolean {
    const confirmed = this.#confirmed;
    if (confirmed)
      return (
        confirmed.limits !== this.#limits ||
        confirmed.throttledUntilMs !== this.#throttledUntilMs ||
        confirmed.slots !== this.#usedSlots ||
        (this.#isAlone && this.#hasPartitions)
      );
    if (this.#sequence > 0 || this.#stored?.topicId === this.#store.rules.topicId) return true;
    const hasNews = this.#limits !== NO_LIMITS || this.#throttledUntilMs !== 0 || this.#usedSlots > 0;
    return hasNews && this.#isSupported;
  }

  /** A slot whose job has ended serves another one, unless a share partition waits or the limit was lowered. */
  get #spareSlots(): number {
    const reusable = this.#stored?.slotTurns.partitions ? 0 : this.#freeSlots;
    return Math.min(this.#slots - this.#store.lists.running.size, Math.max(this.#freshSlots, reusable));
  }

  get #freeSlots(): number {
    return this.#config.concurrencyLimit - this.running - this.#store.lists.running.size;
  }

  get #usedSlots(): number {
    return this.#isShared && this.#config.concurrencyLimit > 0 ? this.#store.lists.running.size : 0;
  }

  get #heldPermits(): Permits {
    const { rateLimit: rate } = this.#config;
    const known = this.#permits;
    if (known && known.rate?.records === rate?.records && known.rate?.intervalMs === rate?.intervalMs)
      return known.held;
    this.#permits = { rate, held: new Permits(this.#queue, () => {}) };
    return this.#permits.held;
  }

  /** True if starts require grants. */
  get #isShared(): boolean {
    const { concurrencyLimit, rateLimit } = this.#config;
    return (
      (concurrencyLimit > 0 || rateLimit !== undefined) &&
      (!this.#isAlone || this.#hasPartitions) &&
      this.#isSupported
    );
  }

  /** A status topic limits only its own queue, and no unrelated share group that has this name. */
  get #isSupported(): boolean {
    const image = this.#host.image();
    if (image.topicIds.get(statusTopicOf(this.#queue)) !== this.#store.rules.topicId) return false;
    return image.featureLevel >= FEATURE_LEVEL.queueLimiters && isQueue(image, this.#queue);
  }

  get #hasPartitions(): boolean {
    return this.#host.image().shareStates.has(this.#queue);
  }

  get #config(): ShareGroupConfig {
    return withOwnerLimits(configuredShareOf(this.#host.image(), this.#queue), this.#limits);
  }

  get #stored(): QueueLimiterImage | undefined {
    return this.#host.image().queueLimiters.get(this.#queue);
  }

  get #nowMs(): number {
    return this.#host.clock.monotonicMs();
  }
}
