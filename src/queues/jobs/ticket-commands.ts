/**
 * The commands about a ticket: those of the worker that has it, and the notices of whatever moves it. Each is checked
 * against the job's turn and position, and an outcome also against its lease.
 */

import { backoffMs } from '../../core/platform/time/retry.ts';
import { parseTracking } from '../protocol/job-tracking.ts';
import { POSTPONE_MS_MAX } from '../protocol/messages/share-acknowledge.ts';
import { JOB_COMMAND, type JobCommand, type JobResult } from '../protocol/messages/update-jobs.ts';
import { ERROR_CHARS_MAX, type JobMachine, type JobRules } from './job-machine.ts';
import { hasTicket, isVacated, ticketStateOf } from './ticket-state.ts';
import { copyOf, type JobState, type TicketPlace, TrackedJob } from './tracked-job.ts';
import { APPLIED, BUSY, CANCELLED, IGNORED, LOST, SPENT, UNTRACKED, verdict } from './verdicts.ts';

/** The defaults of a job's own backoff, which are those of a queue. */
const BACKOFF = { delayMsMax: 3_600_000, jitter: 0.2 };
/** Postpones a record, which frees its worker. A share partition moves no delay of this length to the delay topic. */
const UNTIL_PLACED: JobResult = { ...verdict('early'), number: 1_000 };

export class TicketCommands {
  readonly #machine: JobMachine;
  readonly #rules: JobRules;

  constructor(machine: JobMachine, rules: JobRules) {
    this.#machine = machine;
    this.#rules = rules;
  }

  start(command: JobCommand): JobResult {
    const machine = this.#machine;
    const { lease, isRenewal } = command;
    const known = this.#jobOf(command);
    if (known && this.#isDoomed(known)) return CANCELLED;
    const job = known && !known.isFinished ? known : this.#reopen(command);
    if (!(job instanceof TrackedJob)) return job === IGNORED && isRenewal ? LOST : job;
    if (!this.#isCurrent(job, command)) return isRenewal ? LOST : IGNORED;
    // Only the notice `placed` shows whether this is the returned ticket, because the scheduler has its own clock.
    if (hasMoved(job, command)) return isRenewal || command.delayMs === 0 ? LOST : UNTIL_PLACED;
    // If the last worker lost its lock after its report, the share partition has counted that attempt too.
    if (isPostponed(job) && lease !== '' && lease !== job.lease && !isRenewal)
      job.earlierAttempts = Math.max(0, Math.min(job.earlierAttempts, job.attempts + 1 - command.attempt));
    const attempt = job.earlierAttempts + command.attempt;
    const isRunning = job.state === 'running';
    if (isRunning && job.lease === lease && job.attempts === attempt && job.offset >= 0) {
      job.renewedAtMs = this.#rules.monotonicMs();
      return grant(job);
    }
    const isRepeated = isRenewal || (lease !== '' && job.lease === lease);
    // A worker of an earlier release cannot be told to stop. Its outcome is rejected later.
    if (isRepeated ? !holds(job, command) : isRunning && attempt < job.attempts)
      return lease ? LOST : APPLIED;
    const early = isRepeated ? undefined : this.#postponeAgain(job, command);
    if (early) return early;
    machine.place(job, command);
    const hasNoneLeft = job.attempts >= (job.options.attempts ?? Number.POSITIVE_INFINITY);
    if (!isRepeated && hasNoneLeft && attempt > job.attempts) return this.#giveUp(job);
    const isOvertaken = job.priority >= 0 && job.lease === undefined && !machine.line.mayStart(job);
    // Such a worker does not read newer content either.
    if (!isRepeated && job.hasContent && (isOvertaken || (job.isUpdated && !lease && !isRunning))) {
      machine.revoke(job, true);
      job.dueAt = undefined;
      machine.enqueue(job);
      return IGNORED;
    }
    machine.run(job, lease, attempt);
    machine.save(job);
    return grant(job);
  }

  /** Applies what a worker reports about its attempt. */
  report(command: JobCommand): JobResult {
    const machine = this.#machine;
    const { type, lease, text } = command;
    const job = this.#jobOf(command) ?? machine.store.removed(command.token);
    if (!job) return IGNORED;
    if (job.state === 'cancelled' || this.#isDoomed(job)) return CANCELLED;
    if (lease !== '' && job.lease === lease && !job.isLeaseOpen) return this.#repeated(job, command);
    if (job.lease === undefined && showsOutcome(job, command)) return APPLIED;
    if (hasMoved(job, command)) return LOST;
    if (!this.#isCurrent(job, command) || !holds(job, command)) {
      if (type !== JOB_COMMAND.progress && type !== JOB_COMMAND.release && (lease || !job.isFinished))
        this.#rules.onEvent('outcome_rejected', job);
      return lease ? LOST : IGNORED;
    }
    machine.place(job, command);
    machine.run(job, lease, job.earlierAttempts + command.attempt);
    switch (type) {
      case JOB_COMMAND.complete:
      case JOB_COMMAND.completeWithoutResult:
        job.error = type === JOB_COMMAND.complete ? undefined : text?.slice(0, ERROR_CHARS_MAX);
        if (type === JOB_COMMAND.complete && text !== null)
          job.result = `"${command.isSerialized ? 'serializedResult' : 'result'}":${text}`;
        machine.complete(job);
        return APPLIED;
      case JOB_COMMAND.retry:
        // A worker of an earlier release knows only the queue's limit.
        if (job.attempts < (job.options.attempts ?? Number.POSITIVE_INFINITY))
          return this.#retry(job, command);
        if (lease) return this.#fail(job, command);
        // It releases its ticket, which may then wait in the delay topic instead of becoming the dead letter.
        machine.bury(job, text ?? '');
        return APPLIED;
      case JOB_COMMAND.fail:
        return this.#fail(job, command);
      case JOB_COMMAND.postpone:
        job.attempts--;
        machine.requeue(job, 'delayed', machine.dueAfter(command.delayMs));
        return APPLIED;
      case JOB_COMMAND.release:
        machine.requeue(job, 'waiting');
        return APPLIED;
      case JOB_COMMAND.suspend:
        if (machine.pendingOf(job) === 0 && !job.isOpen) break;
        supplyContent(job, command);
        machine.suspend(job);
        return SPENT;
      case JOB_COMMAND.update:
        replaceContent(machine, job, command);
        break;
      default:
        job.progress = text ?? undefined;
    }
    machine.save(job);
    return APPLIED;
  }

  /** Applies what has happened to a ticket or dead letter outside of an attempt. It needs no lease. */
  notice(command: JobCommand): JobResult {
    const machine = this.#machine;
    const { type, text, attempt } = command;
    if (type === JOB_COMMAND.redriven) return this.#redriven(command);
    const job = this.#jobOf(command);
    if (type === JOB_COMMAND.purged) {
      if (!job?.isDead || job.turn !== turnOf(command)) return IGNORED;
      job.isDead = false;
      machine.save(job);
      return APPLIED;
    }
    if (type === JOB_COMMAND.placed && command.topic === `dlq.${command.queue}`) {
      if (job?.unsent?.destination !== command.topic || job.turn !== turnOf(command)) return IGNORED;
      machine.place(job, { partition: -1, offset: -1 });
      machine.save(job);
      return APPLIED;
    }
    // A job that was replaced while its ticket was moved has no record any more.
    if (type === JOB_COMMAND.placed && !job)
      return this.#outdated(machine.store.removed(command.token), command);
    if (type === JOB_COMMAND.placed && job && this.#isCurrent(job, command) && job.dueAt !== command.dueAt)
      return IGNORED;
    if (!job || !this.#isCurrent(job, command)) return this.#outdated(job, command);
    const attempts = job.earlierAttempts + attempt;
    if (type === JOB_COMMAND.drain && job.state === 'running' && job.attempts > attempts) return BUSY;
    machine.place(job, type === JOB_COMMAND.moved ? { partition: -1, offset: -1 } : command);
    if (type === JOB_COMMAND.drain) machine.cancel(job, text ?? undefined);
    else if (type === JOB_COMMAND.fail) {
      job.attempts = attempts;
      machine.fail(job, text ?? '');
    } else if (type === JOB_COMMAND.moved) {
      if (this.#rules.hasRecords()) job.movedFrom = { partition: command.partition, offset: command.offset };
      machine.requeue(job, job.state === 'delayed' ? 'delayed' : 'retrying', command.dueAt);
    } else {
      if (job.state === 'delayed') job.state = 'waiting';
      // The delay topic has released the ticket, whatever this node's clock says.
      else if ((job.dueAt ?? 0) > machine.nowMs) job.dueAt = undefined;
      machine.save(job);
    }
    return APPLIED;
  }

  #jobOf({ id, token }: JobCommand): TrackedJob | undefined {
    const job = this.#machine.store.byToken(token);
    return job?.id === id ? job : undefined;
  }

  /** True if a stored cascade has yet to cancel the job. */
  #isDoomed(job: TrackedJob): boolean {
    return !job.isFinished && this.#machine.store.isBeingCancelled(job);
  }

  /** A failover can write a ticket twice. Only the copy at the job's position counts. */
  #isCurrent(job: TrackedJob, command: JobCommand): boolean {
    const { topic, partition, offset, tracking } = command;
    return (
      hasTicket(job) &&
      job.topic === topic &&
      (job.offset < 0 || (job.offset === offset && job.partition === partition)) &&
      // A report of an earlier release has no turn, but its start has made the position of its ticket durable.
      (tracking === '' ? !job.unsent : job.turn === turnOf(command))
    );
  }

  /** Removes a ticket that was moved while its job was cancelled or got another one. */
  #outdated(job: TrackedJob | undefined, command: JobCommand): JobResult {
    const { type, tracking } = command;
    const isInvalid = job && tracking !== '' && (job.state === 'cancelled' || job.turn !== turnOf(command));
    const place = job && { ...placeOf(command), queue: job.queue };
    if (place && isInvalid && type === JOB_COMMAND.placed) this.#machine.withdraw(place);
    if (place && isInvalid && type === JOB_COMMAND.moved)
      this.#machine.withdraw({ ...place, partition: -1, offset: -1 });
    return job?.state === 'cancelled' ? CANCELLED : IGNORED;
  }

  /** A ticket arrives early if its worker has reported a backoff or delay, but lost its lock before postponing it. */
  #postponeAgain(job: TrackedJob, { delayMs }: JobCommand): JobResult | undefined {
    const number = Math.min(delayMs, (job.dueAt ?? 0) - this.#machine.nowMs);
    if (ticketStateOf(job) !== 'postponed' || number <= 0) return undefined;
    this.#machine.save(job);
    return { ...verdict('early'), number };
  }

  /** Responds to the retry of an outcome as to its first try. */
  #repeated(job: TrackedJob, { type, offset }: JobCommand): JobResult {
    if (type === JOB_COMMAND.progress || type === JOB_COMMAND.update) return LOST;
    if (type === JOB_COMMAND.suspend || (job.state === 'failed' && job.offset !== offset)) return SPENT;
    const hasOwnBackoff = type === JOB_COMMAND.retry && job.earlierAttempts > 0;
    return hasOwnBackoff
      ? { ...APPLIED, number: Math.min(POSTPONE_MS_MAX, Math.max(0, (job.dueAt ?? 0) - this.#machine.nowMs)) }
      : APPLIED;
  }

  /**
   * The share partition applies the queue's limit and backoff to the ticket's delivery count. If those are not the
   * job's, the worker postpones the ticket instead, which the partition does not count.
   */
  #retry(job: TrackedJob, { lease, text }: JobCommand): JobResult {
    const { attempts, backoff } = job.options;
    job.error = text?.slice(0, ERROR_CHARS_MAX);
    if (!lease || (attempts === undefined && backoff === undefined && job.earlierAttempts === 0)) {
      this.#machine.requeue(job, 'retrying');
      return APPLIED;
    }
    const { type, delayMs, maxDelayMs, jitter } = backoff
      ? {
          ...backoff,
          maxDelayMs: Math.max(backoff.delayMs, backoff.delayMsMax ?? BACKOFF.delayMsMax),
          jitter: backoff.jitter ?? BACKOFF.jitter,
        }
      : this.#rules.configOf(job.queue).backoff;
    const baseMs = type === 'fixed' || delayMs === 0 ? delayMs : backoffMs(job.attempts, delayMs, maxDelayMs);
    const number = Math.min(POSTPONE_MS_MAX, Math.ceil(baseMs * (1 + jitter * this.#rules.random())));
    job.earlierAttempts++;
    this.#machine.requeue(job, 'retrying', this.#machine.dueAfter(number));
    return { ...APPLIED, number };
  }

  #fail(job: TrackedJob, { lease, text, detail }: JobCommand): JobResult {
    if (lease && this.#isOutgrown(job)) {
      this.#machine.bury(job, text ?? '', detail ?? undefined);
      return SPENT;
    }
    this.#machine.fail(job, text ?? '');
    return APPLIED;
  }

  /** The share partition counts the attempts of lost workers only against the queue's limit. */
  #giveUp(job: TrackedJob): JobResult {
    const text = 'the worker of its last attempt was lost, or did not report in time';
    if (this.#isOutgrown(job)) {
      this.#machine.bury(job, text);
      return IGNORED;
    }
    this.#machine.fail(job, text);
    return verdict('failed', text);
  }

  /** A copy of the ticket would show the wrong content or number of attempts, if the job has outgrown it. */
  #isOutgrown(job: TrackedJob): boolean {
    return job.hasContent && (job.isUpdated || job.earlierAttempts > 0);
  }

  #redriven(command: JobCommand): JobResult {
    if (this.#jobOf(command)?.isFinished === false) return IGNORED;
    return this.#reopen(command) instanceof TrackedJob ? APPLIED : IGNORED;
  }

  /** Decides on a ticket whose job is not unfinished. Only a redriven dead letter becomes a job again. */
  #reopen(command: JobCommand): TrackedJob | JobResult {
    const machine = this.#machine;
    const { store } = machine;
    const { id, token, queue, topic, partition, offset } = command;
    const tracking = parseTracking(command.tracking);
    const stored = store.byToken(token);
    const known = stored ?? store.removed(token);
    if (known && known.id !== id) return UNTRACKED;
    if (known?.state === 'cancelled') return CANCELLED;
    if (known?.state === 'failed' && known.partition === partition && known.offset === offset)
      return verdict('failed', known.error ?? '');
    const isRedriven = tracking?.wasDead === true && !command.isRenewal;
    if (known && !(isRedriven && known.state === 'failed' && known.turn === tracking.turn)) return IGNORED;
    // If the status topic was deleted, dropping the ticket would lose the job.
    if (!isRedriven) return tracking?.incarnation === this.#rules.incarnation ? CANCELLED : UNTRACKED;
    const job = stored ?? new TrackedJob(id, token, queue, topic, machine.nowMs);
    if (!stored) {
      job.turn = tracking.turn;
      job.children = tracking.children;
      job.parent = store.parentOf(job)?.id;
    }
    // A job that has to wait gives up its ticket, so its content must be stored.
    const canWait = job.hasContent || command.jobs.length > 0;
    if (store.holderOf(id) && !(canWait && this.#rules.hasRecords())) return UNTRACKED;
    if (!canWait && machine.pendingOf(job) > 0) return verdict('failed', 'its children have not completed');
    supplyContent(job, command);
    machine.reopen(job, placeOf(command));
    return job;
  }
}

/** Gives a job that an earlier release has queued the content that the client has read from its ticket. */
export function supplyContent(job: TrackedJob, { jobs: [content] }: JobCommand): void {
  if (content && !job.hasContent) job.content = copyOf(content);
}

/** Replaces a job's content. The caller must save the job. */
export function replaceContent(machine: JobMachine, job: TrackedJob, { jobs: [content] }: JobCommand): void {
  job.content = content && copyOf(content);
  job.isUpdated = true;
  machine.store.saveContent(job);
}

/**
 * True if the sender may speak for the job's current attempt. A start is confirmed before it is durable, so a new
 * leader may not know the lease. Its attempt is then later than any that the leader knows. It does not count if the
 * content has changed, because it may have begun before that.
 */
function holds(job: TrackedJob, { lease, attempt: deliveryCount }: JobCommand): boolean {
  const attempt = job.earlierAttempts + deliveryCount;
  if (lease !== '' && job.lease === lease) return job.isLeaseOpen;
  if (lease !== '' && job.isUpdated && job.state !== 'running') return false;
  if (attempt !== job.attempts) return attempt > job.attempts;
  // A lease has no name if a worker or a leader of an earlier release took part in it.
  if (job.state === 'running') return job.lease === undefined || job.lease === lease;
  return job.state === 'waiting' && !job.isLeaseOpen;
}

/**
 * Placing the job at a vacated position, which is finished, would make it seem acknowledged. A worker of an earlier
 * release is exempt, because it cannot be told to return a ticket.
 */
const hasMoved = (job: TrackedJob, command: JobCommand): boolean =>
  command.lease !== '' && isVacated(job, command);

const isPostponed = ({ state }: TrackedJob): boolean => state === 'retrying' || state === 'delayed';

const STATE_AFTER: Readonly<Record<number, JobState>> = {
  [JOB_COMMAND.complete]: 'completed',
  [JOB_COMMAND.completeWithoutResult]: 'completed',
  [JOB_COMMAND.retry]: 'retrying',
  [JOB_COMMAND.fail]: 'failed',
};

/** Recognizes an outcome that the previous leader has applied. Leases are stored only from the level of job records. */
const showsOutcome = (job: TrackedJob, { type, topic, partition, offset, attempt }: JobCommand): boolean =>
  job.state === STATE_AFTER[type] &&
  job.attempts === job.earlierAttempts + attempt &&
  job.topic === topic &&
  job.partition === partition &&
  job.offset === offset;

const grant = ({ attempts, options, children, isUpdated }: TrackedJob): JobResult => ({
  errorCode: APPLIED.errorCode,
  verdict: APPLIED.verdict,
  text: null,
  grant: {
    attempt: attempts,
    attemptsMax: options.attempts ?? 0,
    children,
    toleratesFailures: options.onChildFailure === 'ignore',
    isUpdated,
  },
});

const turnOf = ({ tracking }: JobCommand): number => parseTracking(tracking)?.turn ?? -1;

function placeOf(command: JobCommand): TicketPlace {
  const { queue, topic, token, partition, offset } = command;
  return { queue, topic, token, turn: turnOf(command), partition, offset };
}
