/**
 * The pure core of job tracking. It turns commands, and what the shell observes, into steps of the state machine.
 *
 * A step changes the jobs at once, and leaves its records in `takeEffects`. The shell must append them in order, and
 * must discard the table if that fails.
 */

import type { Tracking } from '../protocol/job-tracking.ts';
import {
  JOB_COMMAND,
  JOB_VERDICT,
  type JobCommand,
  type JobResult,
} from '../protocol/messages/update-jobs.ts';
import { END } from '../trees/keys.ts';
import { Scan } from '../trees/scan.ts';
import type { Trees } from '../trees/tree-store.ts';
import { ClientCommands } from './client-commands.ts';
import { isAdding } from './command-checks.ts';
import { type Effects, JobMachine, type JobRules } from './job-machine.ts';
import { RecentMap } from './store/recent-map.ts';
import { TicketCommands } from './ticket-commands.ts';
import { hasTicket, ticketStateOf } from './ticket-state.ts';
import type { Ticket, TicketPlace, TrackedJob } from './tracked-job.ts';
import type { TrackedStore } from './tracked-store.ts';
import { APPLIED } from './verdicts.ts';

const WORKER_COMMANDS: ReadonlySet<number> = new Set([
  JOB_COMMAND.start,
  JOB_COMMAND.progress,
  JOB_COMMAND.update,
  JOB_COMMAND.complete,
  JOB_COMMAND.completeWithoutResult,
  JOB_COMMAND.retry,
  JOB_COMMAND.fail,
  JOB_COMMAND.postpone,
  JOB_COMMAND.release,
  JOB_COMMAND.suspend,
]);

export class JobTable {
  readonly store: TrackedStore;
  readonly #machine: JobMachine;
  readonly #rules: JobRules;
  readonly #clients: ClientCommands;
  /** True if the last search of `renewStaleTickets` found an old ticket that must stay. */
  hasOverdueTickets = false;
  /** True if `StrayTickets` has long failed to clear a partition. */
  hasOverdueStrays = false;
  readonly #tickets: TicketCommands;
  /** The responses to recent requests that the store does not recognize, for their retries and late copies. */
  readonly #responses: RecentMap<JobResult>;
  readonly #expiries: readonly { readonly scan: Scan; readonly isRemoved: boolean }[];

  constructor(trees: Trees, rules: JobRules) {
    this.#rules = rules;
    this.#machine = new JobMachine(trees, rules);
    this.#clients = new ClientCommands(this.#machine);
    this.#tickets = new TicketCommands(this.#machine, rules);
    this.store = this.#machine.store;
    this.#responses = new RecentMap(trees, 'responses');
    const { discarded, cancelled, completed } = this.store.indexes;
    this.#expiries = [discarded, cancelled, completed].map((list) => ({
      scan: new Scan(list),
      isRemoved: list !== completed,
    }));
  }

  /** The number of waiting jobs that have no ticket. */
  get heldCount(): number {
    return this.#machine.line.size + this.store.indexes.behind.size;
  }

  /** What recognizes retries. It has the ids and errors of removed jobs. */
  get recentMaps(): RecentMap<unknown>[] {
    return [this.#responses, ...this.store.recentMaps];
  }

  takeOver(): void {
    this.#machine.takeOver();
  }

  takeEffects(): Effects {
    return this.#machine.takeEffects();
  }

  /**
   * True if a command may run although a cascade is stored. One that touches no job of that flow has the same effect
   * before and after it. The workers of cancelled jobs get their response at once, because they also run other jobs.
   */
  mayOvertake({ type, id, token, lease, jobs }: JobCommand): boolean {
    const { store } = this;
    if (!store.hasCascade || type === JOB_COMMAND.moved || type === JOB_COMMAND.placed) return true;
    if (type === JOB_COMMAND.clean || type === JOB_COMMAND.flush) return false;
    const job = store.byToken(token);
    const isOver = job && (job.isFinished ? job.state !== 'failed' : store.isBeingCancelled(job));
    if (isOver && job.id === id && lease !== '' && WORKER_COMMANDS.has(type)) return true;
    const touched = [
      job,
      store.byId(id),
      ...store.behind(id),
      ...jobs.map((each) => store.byId(each.id ?? id)),
    ];
    return !touched.some((each) => each && store.hasCascadeInFlow(each));
  }

  /** Runs the next slice of the stored cascades. Until they end, a command requires `mayOvertake`. */
  continueCascade(): void {
    this.#machine.step(() => this.#machine.continueCascade());
  }

  /** Does a slice of the reading that a command requires. Returns false if the shell should repeat that in a later turn. */
  prepare(command: JobCommand): boolean {
    return (
      command.type !== JOB_COMMAND.clean || this.#clients.search(command, this.#rules.nowMs()) !== undefined
    );
  }

  /** Runs a command that `checkCommand` has accepted. `isCommitted` means that a transaction has written it. */
  execute(command: JobCommand, isCommitted: boolean): JobResult {
    const { type, token } = command;
    const isNamedByToken = isAdding(command) || type === JOB_COMMAND.cancel;
    const request = isNamedByToken ? token : command.request;
    const earlier = request === '' ? undefined : this.#responses.get(request);
    if (earlier) return earlier;
    const result = this.#machine.step(() => this.#dispatch(command, isCommitted));
    if (request !== '' && !(isNamedByToken && result.verdict === JOB_VERDICT.applied))
      this.#responses.set(request, result);
    return result;
  }

  /**
   * Records that a ticket or dead letter was written. The position is -1 unless it went to its queue. In that case the
   * job is not written yet, because a worker is likely to start it in a moment, so the shell must call `rewrite`.
   */
  onWritten(ticket: Ticket, partition: number, offset: number): void {
    const machine = this.#machine;
    const { job, turn, topic, destination } = ticket;
    const { queue, token } = job;
    machine.step(() => {
      // Otherwise a worker has started the job before the write was acknowledged, or the job has changed.
      if (job.unsent === ticket) {
        machine.place(job, { partition, offset });
        if (offset < 0) machine.save(job);
      } else if (destination !== `dlq.${queue}` && (job.turn !== turn || job.state === 'cancelled'))
        machine.withdraw({ queue, topic, token, turn, partition, offset });
    });
  }

  /** Turns a job whose ticket cannot be written into a dead letter. Without that, it is only failed. */
  onRejected({ job }: Ticket, reason: string): void {
    const machine = this.#machine;
    machine.step(() => {
      if (!job.isFinished) return machine.bury(job, `the queue rejected the job: ${reason}`);
      job.unsent = undefined;
      job.isDead = false;
      machine.save(job);
    });
  }

  /** Lets a running job wait again. Its worker keeps the job if it renews the lease before another one starts. */
  onLeaseLost(job: TrackedJob): void {
    this.#rules.onEvent('lease_lost', job);
    this.#machine.step(() => {
      job.state = 'waiting';
      this.#machine.save(job);
    });
  }

  /** Completes a job whose ticket a consumer has acknowledged without a report. */
  onAcknowledged(job: TrackedJob): void {
    this.#rules.onEvent('unreported', job);
    this.#machine.step(() => {
      job.error = undefined;
      this.#machine.complete(job);
    });
  }

  /** Cancels a job whose ticket is gone. Its position may already name another record. */
  onRemoved(job: TrackedJob, reason: string): void {
    this.#rules.onEvent('removed', job);
    this.#machine.step(() => {
      this.#machine.place(job, { partition: -1, offset: -1 });
      this.#machine.cancel(job, reason);
    });
  }

  /** Marks a delayed job as waiting. Its delay topic or share partition makes it available. */
  onDue(job: TrackedJob): void {
    this.#machine.step(() => {
      job.state = 'waiting';
      this.#machine.save(job);
    });
  }

  /** Rejects the ticket of a failed job, because its worker has not. */
  onTicketAbandoned(job: TrackedJob): void {
    this.#machine.step(() => this.#machine.rejectTicket(job));
  }

  /** Lets the record of a failed job expire, because its dead letter is gone. */
  onLetterGone(job: TrackedJob): void {
    this.#machine.step(() => {
      job.isDead = false;
      this.#machine.save(job);
    });
  }

  /** Writes a job again: with its new position, or in the current format. */
  rewrite(job: TrackedJob): void {
    this.#machine.step(() => this.#machine.save(job));
  }

  /** Replaces a ticket that has content from before an update, unless a worker may have it, or later jobs of its key would overtake the new one. Only then does it return false. */
  renewTicket(job: TrackedJob): boolean {
    const machine = this.#machine;
    const ticket = ticketStateOf(job);
    if (!job.isUpdated || ticket === 'none' || ticket === 'unsent') return true;
    if (ticket === 'leased') return false;
    const isAside = job.offset < 0 && (job.dueAt ?? 0) > this.#rules.nowMs();
    const isQueued = job.offset >= 0 && this.#rules.configOf(job.queue).orderBy !== 'key';
    if (isAside || isQueued) machine.step(() => machine.reissue(job));
    return isQueued || job.offset < 0;
  }

  /**
   * True if a worker would skip a ticket, now and at any later time. That excludes a second copy of the current ticket,
   * which can take its place while the job has no position, and a redriven dead letter, which reopens its job.
   */
  isStray(id: string, { token, turn, incarnation, wasDead }: Tracking, place: TicketPlace): boolean {
    const job = this.store.byToken(token) ?? this.store.removed(token);
    if (!job) return !wasDead && incarnation === this.#rules.incarnation;
    if (job.id !== id || job.queue !== place.queue) return false;
    if (turn !== job.turn) return turn < job.turn;
    if (job.state !== 'failed') return job.isFinished;
    return !wasDead && !job.isDead && (job.partition !== place.partition || job.offset !== place.offset);
  }

  /** Like `isStray`, for a ticket of this status topic that is known only by its place. */
  isStrayAt(place: TicketPlace): boolean {
    const { token, turn } = place;
    const job = this.store.byToken(token) ?? this.store.removed(token);
    return !job || turn < job.turn || (turn === job.turn && job.isFinished && job.state !== 'failed');
  }

  /**
   * Returns the unfinished job for which a queue's record may be a second copy of the current ticket. The job has
   * another position, or has none yet because its ticket is unsent.
   */
  jobOfCopy(id: string, { token, turn, topic, partition, offset }: TicketPlace): TrackedJob | undefined {
    const job = this.store.byToken(token);
    if (job?.id !== id || job.turn !== turn || job.topic !== topic || !hasTicket(job)) return undefined;
    const isElsewhere = job.offset >= 0 && (job.partition !== partition || job.offset !== offset);
    return isElsewhere || job.unsent ? job : undefined;
  }

  /**
   * Deletes up to `countMax` of the jobs that finished before `beforeMs`, and returns their number.
   * @param erasedBeforeMs also deletes the cancelled and purged jobs that finished before this time
   */
  expire(beforeMs: number, countMax: number, erasedBeforeMs?: number): number {
    const { store } = this;
    let count = 0;
    for (const { scan, isRemoved } of this.#expiries)
      scan.run(countMax - count, (entry) => {
        const finishedMs = entry.key[0] as number;
        const erases = isRemoved && erasedBeforeMs !== undefined;
        if (finishedMs >= beforeMs && !(erases && finishedMs < erasedBeforeMs)) return [END];
        if (store.isNeeded({ token: entry.value })) return undefined;
        store.beginGroup();
        store.remove(store.jobOf(entry));
        count++;
        return undefined;
      });
    store.removeUnowned(countMax);
    return count;
  }

  #dispatch(command: JobCommand, isCommitted: boolean): JobResult {
    switch (command.type) {
      case JOB_COMMAND.flush:
        return APPLIED;
      case JOB_COMMAND.add:
        return this.#clients.add(command);
      case JOB_COMMAND.addChildren:
        return this.#clients.addChildren(command);
      case JOB_COMMAND.cancel:
        return this.#clients.cancel(command);
      case JOB_COMMAND.clean:
        return this.#clients.clean(command);
      case JOB_COMMAND.update:
        return command.lease ? this.#tickets.report(command) : this.#clients.change(command);
      case JOB_COMMAND.reschedule:
      case JOB_COMMAND.promote:
      case JOB_COMMAND.rerun:
        return this.#clients.change(command);
      case JOB_COMMAND.start:
        return this.#tickets.start(command);
      case JOB_COMMAND.fail:
        return isCommitted ? this.#tickets.notice(command) : this.#tickets.report(command);
      case JOB_COMMAND.drain:
      case JOB_COMMAND.moved:
      case JOB_COMMAND.placed:
      case JOB_COMMAND.redriven:
      case JOB_COMMAND.purged:
        return this.#tickets.notice(command);
      default:
        return this.#tickets.report(command);
    }
  }
}
