/**
 * The state machine of tracked jobs: every change of a job's state is one of these methods. Pure: the records are
 * left in the store, and the tickets to write and to remove in `takeEffects`.
 *
 * ```
 * admit -> waiting-children -> waiting or delayed -> running -> completed, failed or cancelled -> reopen
 *                  ^                   ^                |
 *                  +----- suspend -----+-- requeue -----+
 * ```
 *
 * `ticket-state.ts` lists the states of the job's ticket.
 */

import type { ShareGroupConfig } from '../../core/cluster/metadata/group-config.ts';
import { assert } from '../../core/platform/assert.ts';
import { withMargin } from '../../core/platform/time/job-time.ts';
import type { RecordContent } from '../scheduler/routing.ts';
import type { Trees } from '../trees/tree-store.ts';
import { PriorityLine } from './priority-line.ts';
import { assertTicket, hasTicket, ticketStateOf } from './ticket-state.ts';
import { type FinalState, isFinal, type TicketPlace, type TrackedJob, WITH_FLOW } from './tracked-job.ts';
import { type Cascade, TrackedStore } from './tracked-store.ts';

export const ERROR_CHARS_MAX = 4_000;

/** Something unusual that happens to a job. */
export type JobEvent = 'lease_lost' | 'outcome_rejected' | 'unreported' | 'removed';

/** A *cascade* is a change that spreads through a flow. What exceeds one slice is stored, and continues in later turns. */
export interface CascadeRules {
  /** The number of jobs that cascades may change between two appends. */
  readonly sliceJobs: number;
  /** True once the cluster has the feature level of stored cascades. Until then, a slice has no limit. */
  hasCascades(): boolean;
}

/** What the state machine needs to know of the world. */
export interface JobRules extends CascadeRules {
  /** The start of the status topic's id. */
  readonly incarnation: string;
  /** True once the cluster has the feature level of job records. */
  hasRecords(): boolean;
  /** The job time. */
  nowMs(): number;
  /** What a delay that starts now must add, because the job time may be behind. */
  delayMarginMs(): number;
  monotonicMs(): number;
  /** Returns a number in [0, 1) for the jitter of a backoff. */
  random(): number;
  configOf(queue: string): Pick<ShareGroupConfig, 'backoff' | 'orderBy'>;
  onEvent(event: JobEvent, job: TrackedJob): void;
}

/** What transitions have left to do. */
export interface Effects {
  /** The records to append. Each group must stay in one batch. */
  readonly groups: RecordContent[][];
  /** Once the records are durable, the unsent tickets up to this order may be written. It is 0 without new ones. */
  readonly issuedOrder: number;
  /** The tickets to remove from their queue or delay topic, once the records are durable. */
  readonly withdrawn: TicketPlace[];
}

export class JobMachine {
  readonly store: TrackedStore;
  readonly line: PriorityLine;
  /** The job time of the current step. */
  nowMs = 0;
  readonly #rules: JobRules;
  #hasIssued = false;
  /** The jobs that cascades have changed in the current slice. */
  #cascaded = 0;
  #withdrawn: TicketPlace[] = [];

  constructor(trees: Trees, rules: JobRules) {
    this.#rules = rules;
    this.store = new TrackedStore(trees, rules.hasRecords);
    this.line = new PriorityLine(this.store);
  }

  /** Runs transitions whose records go into one batch, so that a failover keeps all of them or none. */
  step<T>(run: () => T): T {
    this.nowMs = this.#rules.nowMs();
    this.store.beginGroup();
    const result = run();
    if (this.line.size === 0) return result;
    const nowMs = this.#rules.monotonicMs();
    for (let job = this.line.next(nowMs); job; job = this.line.next(nowMs)) this.#issue(job);
    return result;
  }

  /** Returns the end of a delay that starts in the current step. */
  dueAfter(delayMs: number): number {
    return this.nowMs + withMargin(delayMs, this.#rules.delayMarginMs());
  }

  /** Returns and clears the effects of the steps so far. */
  takeEffects(): Effects {
    const issuedOrder = this.#hasIssued ? this.store.lastOrder : 0;
    const effects = { groups: this.store.takeGroups(), issuedOrder, withdrawn: this.#withdrawn };
    this.#hasIssued = false;
    this.#withdrawn = [];
    // A new cascade must not overtake a stored one.
    this.#cascaded = this.store.hasCascade ? this.#rules.sliceJobs : 0;
    return effects;
  }

  /** Continues the work of the previous leader, which may not have written the unsent tickets. */
  takeOver(): void {
    this.#hasIssued = this.store.indexes.unsent.size > 0;
    this.line.restore();
    this.step(() => {});
  }

  save(job: TrackedJob): void {
    assertTicket(job);
    this.store.save(job, this.nowMs);
  }

  /** Counts the children that a parent must wait for. A failed one can be redriven. */
  pendingOf(parent: TrackedJob): number {
    const { store } = this;
    const failed = parent.options.onChildFailure === 'ignore' ? 0 : store.countChildren(parent, 'failed');
    return failed + store.countChildren(parent, 'unfinished') + store.countChildren(parent, 'restartable');
  }

  /** Takes a job without a ticket as far as it can go. It waits for its id, then for its children, then in its queue. */
  admit(job: TrackedJob, pendingChildren = this.pendingOf(job)): void {
    const hasId = this.store.claimId(job);
    if (hasId && pendingChildren === 0 && !job.isOpen) {
      this.enqueue(job);
      return;
    }
    job.state = hasId ? 'waiting-children' : job.dueAt === undefined ? 'waiting' : 'delayed';
    this.save(job);
    // Its status counts the jobs that wait for its id.
    if (!hasId) this.save(this.store.holderOf(job.id) as TrackedJob);
  }

  /** Lets a job without a ticket enter its queue, or wait for its due time. */
  enqueue(job: TrackedJob): void {
    if ((job.dueAt ?? 0) <= this.nowMs) job.dueAt = undefined;
    job.state = job.dueAt === undefined ? 'waiting' : 'delayed';
    if (job.priority < 0 || job.dueAt !== undefined) {
      this.#issue(job);
      return;
    }
    this.line.hold(job);
    this.save(job);
  }

  /** Invalidates the job's ticket and lease. With `isSpent`, a worker has the ticket and acknowledges it. */
  revoke(job: TrackedJob, isSpent = false): void {
    if (this.#canWithdraw(job) && !isSpent) this.withdraw(job);
    if (this.#rules.hasRecords()) job.turn++;
    job.unsent = undefined;
    job.partition = -1;
    job.offset = -1;
    job.movedFrom = undefined;
    job.isLeaseOpen = false;
    job.earlierAttempts = job.attempts;
  }

  /** Takes back the ticket of a job that is not running, changes the job, and admits it again. */
  reissue(job: TrackedJob, change?: () => void): void {
    this.revoke(job);
    this.#leaveLine(job, false);
    change?.();
    this.admit(job);
  }

  /** Has a ticket removed from its topic. A consumer that takes it first is told to skip it. */
  withdraw({ queue, topic, token, turn, partition, offset }: TicketPlace): void {
    this.#withdrawn.push({ queue, topic, token, turn, partition, offset });
  }

  /** Has the share partition turn the ticket of a failed job into the dead letter, as its worker should have. */
  rejectTicket(job: TrackedJob): void {
    const { queue, topic, token, turn, partition, offset, attempts, error = '' } = job;
    this.#withdrawn.push({ queue, topic, token, turn, partition, offset, failure: { error, attempts } });
  }

  /** Ends a job's delay or backoff. In a queue that is ordered by key, a new ticket would let later jobs overtake it. */
  promote(job: TrackedJob): void {
    const { queue, topic, token, turn, partition, offset } = job;
    if (offset >= 0 && this.#rules.configOf(queue).orderBy === 'key') {
      this.#withdrawn.push({ queue, topic, token, turn, partition, offset, onlyBackoff: true });
      job.dueAt = undefined;
      this.save(job);
    } else
      this.reissue(job, () => {
        job.dueAt = undefined;
      });
  }

  /** Records the position of the job's ticket. */
  place(job: TrackedJob, { partition, offset }: Pick<TicketPlace, 'partition' | 'offset'>): void {
    job.unsent = undefined;
    job.partition = partition;
    job.offset = offset;
    job.movedFrom = undefined;
  }

  /** Starts an attempt, or continues one whose lease had seemed lost. */
  run(job: TrackedJob, lease: string, attempt: number): void {
    const ticket = ticketStateOf(job);
    assert(ticket !== 'none' && ticket !== 'unsent' && ticket !== 'moved', 'only a placed ticket is leased');
    if (job.lease !== lease || !job.isLeaseOpen || job.attempts !== attempt) job.startedAt = this.nowMs;
    this.#leaveLine(job, true);
    job.state = 'running';
    job.attempts = attempt;
    job.dueAt = undefined;
    job.lease = lease;
    job.isLeaseOpen = true;
    job.renewedAtMs = this.#rules.monotonicMs();
  }

  /** Ends an attempt after which the same ticket is delivered again. */
  requeue(job: TrackedJob, state: 'waiting' | 'delayed' | 'retrying', dueAt?: number): void {
    assert(hasTicket(job) && !job.unsent, 'only a written ticket is delivered again');
    this.#leaveLine(job, true);
    job.state = state;
    job.dueAt = dueAt;
    job.isLeaseOpen = false;
    this.save(job);
  }

  /** Ends an attempt without counting it, and lets the job wait for its children. Fails if one of them has. */
  suspend(job: TrackedJob): void {
    job.attempts--;
    this.revoke(job, true);
    this.admit(job);
    if (job.state !== 'waiting-children' || job.options.onChildFailure === 'ignore') return;
    const failed = this.store.firstChild(job.token, 'failed');
    if (failed) this.#failWith(job, failed);
  }

  /** Lets a waiting parent go on, unless it still has to wait. */
  resume(parent: TrackedJob): void {
    if (parent.isOpen || this.pendingOf(parent) > 0) return;
    const { delayAfterChildrenMs } = parent.options;
    if (delayAfterChildrenMs) parent.dueAt = Math.max(parent.dueAt ?? 0, this.dueAfter(delayAfterChildrenMs));
    this.enqueue(parent);
  }

  complete(job: TrackedJob): void {
    this.#finish(job, 'completed');
  }

  /** Fails a job whose ticket the share partition turns into the dead letter. */
  fail(job: TrackedJob, error: string): void {
    job.error = error.slice(0, ERROR_CHARS_MAX);
    job.isDead = this.#rules.hasRecords();
    this.#finish(job, 'failed');
  }

  /** Fails a job that has no valid ticket, and writes its dead letter. `detail` is the error with its stack. */
  bury(job: TrackedJob, error: string, detail?: string): void {
    this.revoke(job, true);
    job.state = 'failed';
    job.unsent = job.ticket(detail);
    this.#hasIssued = true;
    this.fail(job, error);
  }

  /** Cancels an unfinished job and its unfinished descendants. */
  cancel(job: TrackedJob, reason: string | undefined): void {
    this.#cancelOne(job, this.store.isBeingCancelled(job) ? this.#reasonInFlow(job) : reason);
    this.cancelDescendants(job);
  }

  /** Returns true if there were unfinished descendants. Those below a failed child may be running too. */
  cancelDescendants({ token, children }: TrackedJob): boolean {
    if (children === 0 || !this.store.firstUnfinishedBelow(token)) return false;
    this.#cascade(token, 'cancel');
    return true;
  }

  /** Starts a finished job over, with the children that were cancelled along with it. `ticket` is its redriven dead letter. */
  reopen(job: TrackedJob, ticket?: TicketPlace): void {
    this.#reopenOne(job, ticket);
    if (job.children > 0) this.#cascade(job.token, 'reopen');
  }

  /** Runs the next slice of the stored cascades. */
  continueCascade(): void {
    const { store } = this;
    this.#cascaded = 0;
    for (let next = store.nextCascade(); next && this.#cascade(...next); next = store.nextCascade())
      store.deleteCascade(next[0]);
  }

  /** Returns false if it has stored the rest. It needs no cursor, because each change takes a job out of the index. */
  #cascade(token: string, cascade: Cascade): boolean {
    const { store } = this;
    for (;;) {
      const job =
        cascade === 'cancel' ? store.firstUnfinishedBelow(token) : store.firstChild(token, 'restartable');
      if (!job) return true;
      if (this.#cascaded++ >= this.#rules.sliceJobs && this.#rules.hasCascades()) break;
      if (cascade === 'cancel') this.#cancelOne(job, this.#reasonInFlow(job));
      else this.reopen(job);
    }
    store.saveCascade(token, cascade);
    return false;
  }

  #reasonInFlow(job: TrackedJob): string {
    return this.store.parentOf(job)?.state === 'failed' ? WITH_FLOW.failed : WITH_FLOW.cancelled;
  }

  #cancelOne(job: TrackedJob, reason: string | undefined): void {
    if (this.#canWithdraw(job)) this.withdraw(job);
    job.unsent = undefined;
    job.error = reason?.slice(0, ERROR_CHARS_MAX);
    this.#finish(job, 'cancelled');
  }

  #reopenOne(job: TrackedJob, ticket: TicketPlace | undefined): void {
    const holder = this.store.holderOf(job.id);
    const mayRun = ticket && (!holder || holder === job) && this.pendingOf(job) === 0 && !job.isOpen;
    job.attempts = 0;
    if (!mayRun) this.revoke(job, true);
    job.state = 'waiting';
    job.addedAt = this.nowMs;
    job.startedAt = job.finishedAt = job.error = job.progress = job.lease = undefined;
    job.earlierAttempts = 0;
    job.isDead = false;
    if (!mayRun) {
      if (ticket) this.withdraw(ticket);
      // Taking the id can remove a cancelled child that has it, so `admit` must count after that.
      this.store.claimId(job);
      this.admit(job);
      return;
    }
    this.store.claimId(job);
    job.topic = ticket.topic;
    this.place(job, ticket);
    this.save(job);
  }

  /** The former owner may have written a ticket that seems unsent. In the delay topic, its key suffices to remove it. */
  #canWithdraw(job: TrackedJob): boolean {
    return hasTicket(job) && job.unsent?.destination !== job.topic;
  }

  #issue(job: TrackedJob): void {
    assert(job.offset < 0 && !job.isLeaseOpen, 'a ticket is revoked before the next one is issued');
    if (this.#rules.hasRecords()) job.turn++;
    job.isHeld = false;
    job.isUpdated = false;
    job.lease = undefined;
    job.unsent = job.ticket();
    this.#hasIssued = true;
    this.save(job);
  }

  #leaveLine(job: TrackedJob, isTaken: boolean): void {
    job.isHeld = false;
    if (job.priority >= 0) this.line.remove(job, isTaken, this.#rules.monotonicMs());
  }

  #finish(job: TrackedJob, state: FinalState): void {
    assert(job.listedAs && !isFinal(job.listedAs), 'a job finishes once');
    this.#leaveLine(job, state !== 'cancelled');
    job.state = state;
    job.finishedAt = this.nowMs;
    job.dueAt = undefined;
    job.isLeaseOpen = false;
    this.save(job);
    const next = job.hasId && this.store.successorOf(job);
    if (next) this.admit(next);
    const parent = this.store.parentOf(job);
    if (parent?.state !== 'waiting-children' || this.store.isBeingCancelled(parent)) return;
    if (state !== 'completed' && parent.options.onChildFailure !== 'ignore') this.#failWith(parent, job);
    else this.resume(parent);
  }

  #failWith(parent: TrackedJob, { id, name, state, error }: TrackedJob): void {
    const child = name === undefined ? id : `${name} (${id})`;
    this.bury(parent, `the child ${child} ${state === 'failed' ? `failed: ${error}` : 'was cancelled'}`);
    if (parent.options.onChildFailure === 'cancel') this.cancelDescendants(parent);
  }
}
