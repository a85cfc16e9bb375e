/** Keeps an owner's store current: it reads the log's tail, and runs the commands of committed transactions. */

import { sleep } from '../../core/platform/time/retry.ts';
import { ERROR_CODE, KafkaError } from '../../core/protocol/errors/errors.ts';
import { receiptRecord } from '../protocol/job-receipts.ts';
import {
  JOB_COMMAND,
  JOB_VERDICT,
  type JobCommand,
  type JobResult,
} from '../protocol/messages/update-jobs.ts';
import { nextTurn } from '../scheduler/log-follower.ts';
import { SCHEDULER_METRICS } from '../scheduler/metrics.ts';
import type { RecordContent } from '../scheduler/routing.ts';
import { checkCommand } from './command-checks.ts';
import type { JobHost } from './host.ts';
import type { Inbox } from './inbox.ts';
import { parseOptions } from './job-format.ts';
import { JOB_METRICS } from './metrics.ts';
import type { StatusWriter } from './status-writer.ts';
import type { StatusReplica } from './store/status-replica.ts';

/** The longest time for which a request waits for the commands of committed transactions, and its poll interval. */
const COMMIT_WAIT_MS = { max: 2_000, poll: 2 };
const UNWRITTEN_STEPS_MAX = 500;
const LOGGED_IDS_MAX = 10;

export class CatchUp {
  readonly #host: JobHost;
  readonly #replica: StatusReplica;
  readonly #writer: StatusWriter;
  readonly #inbox: Inbox;
  readonly #beforeCommands: () => void;
  #stepping: Promise<void> | undefined;
  /** Slices of cascades alternate with committed commands, so that neither starves the other. */
  #isSliceDue = false;

  /** `beforeCommands` is called whenever the log is read to its end, and again after the commands. Its first call must take the jobs over. */
  constructor(host: JobHost, replica: StatusReplica, writer: StatusWriter, beforeCommands: () => void) {
    this.#host = host;
    this.#replica = replica;
    this.#writer = writer;
    this.#inbox = replica.jobs.inbox;
    this.#beforeCommands = beforeCommands;
  }

  /** True if the store reflects the whole log, with its committed commands and its cascades. */
  get isCurrent(): boolean {
    return this.isCaughtUp && !this.#replica.jobs.hasCascade;
  }

  /** Like `isCurrent`, but a cascade may be incomplete. */
  get isCaughtUp(): boolean {
    const { jobs, isAtEnd } = this.#replica;
    return jobs.isOwned && isAtEnd && !this.#inbox.hasCommitted;
  }

  /** Catches up in the background. */
  start(): void {
    if (this.#stepping || this.isCurrent || !this.#writer.isLeading) return;
    this.untilCurrent().catch((error: unknown) => {
      // The next tick continues a cascade that could not be appended.
      const { jobs, isAtEnd } = this.#replica;
      if (!(error instanceof KafkaError && isAtEnd && jobs.hasCascade)) this.#replica.onFailure(error);
    });
  }

  /** @throws KafkaError if this node no longer leads */
  async untilCurrent(): Promise<void> {
    while (!this.isCurrent) await this.#step();
    this.#writer.checkLeading();
  }

  /** @throws KafkaError if this node no longer leads */
  async untilCaughtUp(): Promise<void> {
    while (!this.isCaughtUp) await this.#step();
    this.#writer.checkLeading();
  }

  /**
   * Resolves once the log shows the effect of every transaction that was committed before the call.
   * @throws KafkaError if that takes too long
   */
  async settle(): Promise<void> {
    const deadlineMs = this.#host.clock.monotonicMs() + COMMIT_WAIT_MS.max;
    await this.untilCommitted();
    let offset = this.#writer.committedOffset;
    await this.#until(deadlineMs, () => {
      offset = Math.min(offset, this.#writer.committedOffset);
      return offset <= this.#replica.log.highWatermark;
    });
  }

  /**
   * Reads the log, and waits for the markers of the transactions that are committed and concern the same jobs as the
   * commands. A producer learns of its commit before those are written, and its next call must not overtake them.
   * @param first need not wait for a cascade if it may overtake that
   */
  async untilCommitted(commands?: readonly JobCommand[], first?: JobCommand): Promise<void> {
    const { clock, confirmImage, image } = this.#host;
    while (!this.#isReadyFor(first)) await this.#step();
    const isAboutAll = !commands || commands.some(({ id }) => id === '');
    const producers = this.#inbox.producers(isAboutAll ? undefined : commands.map(({ id }) => id));
    if (producers.length === 0) return;
    const open = new Map(producers.map((id) => [id, this.#inbox.transactionOf(id)]));
    await confirmImage();
    const committing = [...image().openTransactions.values()].flatMap(({ state, marker }) =>
      state === 'PrepareCommit' && marker && open.has(marker.producerId) ? marker.producerId : [],
    );
    const haveMarkers = () => committing.every((id) => this.#inbox.transactionOf(id) !== open.get(id));
    await this.#until(clock.monotonicMs() + COMMIT_WAIT_MS.max, haveMarkers, first);
  }

  #isReadyFor(command: JobCommand | undefined): boolean {
    return command ? this.isCaughtUp && this.#replica.jobs.mayOvertake(command) : this.isCurrent;
  }

  /** Follows the log until the store is ready and the condition holds. */
  async #until(deadlineMs: number, isDone: () => boolean, first?: JobCommand): Promise<void> {
    const { clock, timers } = this.#host;
    for (;;) {
      while (!this.#isReadyFor(first)) await this.#step();
      this.#writer.checkLeading();
      if (isDone()) return;
      if (clock.monotonicMs() >= deadlineMs)
        throw new KafkaError(
          'OFFSET_NOT_AVAILABLE',
          `a committed transaction has not reached ${this.#replica.jobs.topic.name} yet`,
        );
      await sleep(timers, COMMIT_WAIT_MS.poll);
    }
  }

  #step(): Promise<void> {
    this.#stepping ??= this.#readNext().finally(() => {
      this.#stepping = undefined;
    });
    return this.#stepping;
  }

  async #readNext(): Promise<void> {
    const replica = this.#replica;
    this.#writer.checkLeading();
    if (!replica.isAtEnd || replica.isBusy) await replica.advance(replica.log.logEndOffset);
    if (replica.closing) this.#writer.checkLeading();
    if (!replica.isAtEnd) return;
    this.#beforeCommands();
    this.#isSliceDue = replica.jobs.hasCascade && !this.#isSliceDue;
    if (this.#isSliceDue) return await this.#continueCascade();
    // The records of a large transaction must not pile up in memory while they cannot be appended.
    if (this.#inbox.hasCommitted && replica.jobs.tracked.store.unwrittenSteps > UNWRITTEN_STEPS_MAX)
      this.#writer.checkWritable();
    const hasCommands = this.#inbox.hasCommitted;
    this.#runCommitted();
    // Workers may be waiting for the claimable jobs that the commands have added.
    if (hasCommands) this.#beforeCommands();
    if (this.#inbox.hasCommitted) await nextTurn(this.#host.timers);
  }

  /** Each slice waits until the previous one is replicated, so that their records do not pile up in memory. */
  async #continueCascade(): Promise<void> {
    const startMs = this.#host.clock.monotonicMs();
    await nextTurn(this.#host.timers);
    this.#writer.checkWritable();
    this.#replica.jobs.continueCascade();
    this.#writer.committedOffset = Number.POSITIVE_INFINITY;
    // This also wakes the calls that wait for the slice's events.
    this.#beforeCommands();
    const { jobs } = this.#replica;
    const flushed = this.#writer.flush(true);
    // Withdrawing tickets is optional, and can take a second for each slice while their topic is offline.
    await (jobs.hasCascade ? this.#writer.untilDurable().catch(() => {}) : flushed);
    jobs.claimable.store.postponeLocks(startMs);
  }

  /**
   * Runs the next committed commands. Their transaction cannot fail any more, so a lack of room stops only the ticks
   * of schedules, which nothing else would stop.
   */
  #runCommitted(): void {
    const { jobs, log } = this.#replica;
    const full = this.#host.shortageOf(log.topicId)?.error;
    const { store } = jobs.tracked;
    const steps = store.takeGroups();
    const duplicates: string[] = [];
    for (const [key, command] of this.#inbox.take((each) => jobs.mayOvertake(each))) {
      const receipts: RecordContent[] = [];
      if (command) {
        const problem =
          checkCommand(command, jobs.queue, jobs.rules.hasRecords()) ??
          (full && isTick(command) ? full : undefined);
        const result = problem ? jobs.reject(problem) : jobs.execute(command, true);
        const isIgnored = result.errorCode === ERROR_CODE.NONE && result.verdict === JOB_VERDICT.ignored;
        if (isIgnored && isTick(command)) this.#host.meter.counter(SCHEDULER_METRICS.skippedTicks).add();
        else if (isIgnored && needsFreeId(command)) duplicates.push(command.id);
        if (command.type === JOB_COMMAND.add && command.request !== '')
          receipts.push(receiptOf(command, result));
      } else jobs.reject(new KafkaError('INVALID_RECORD', `${key} is not a command`));
      store.deleteKey(key);
      // One batch holds the effects and the deletion, or the next owner could run the command again.
      steps.push([...store.takeGroups().flat(), ...receipts]);
      this.#writer.committedOffset = Number.POSITIVE_INFINITY;
    }
    for (const step of steps) store.writeGroup(step);
    if (duplicates.length > 0) this.#reportDuplicates(duplicates);
    // Otherwise the records stay in the store until a tick or a command can append them.
    if (this.#writer.isWritable) void this.#writer.flush();
  }

  /** The writer of a transaction gets no result, so nothing else shows that its jobs were not added. */
  #reportDuplicates(ids: readonly string[]): void {
    this.#host.meter.counter(JOB_METRICS.events, 'duplicate').add(ids.length);
    this.#host.logger.info(
      { queue: this.#replica.jobs.queue, count: ids.length, ids: ids.slice(0, LOGGED_IDS_MAX) },
      'Ignored jobs from an outbox or a transaction, because their jobId is in use',
    );
  }
}

const isTick = (command: JobCommand | undefined): boolean =>
  command?.type === JOB_COMMAND.add && parseOptions(command.jobs[0]?.options ?? null)?.schedule !== undefined;

const needsFreeId = ({ type, rerun }: JobCommand): boolean =>
  type === JOB_COMMAND.addClaimable || (type === JOB_COMMAND.add && !rerun);

const receiptOf = ({ id, token, request }: JobCommand, { errorCode, text }: JobResult): RecordContent =>
  receiptRecord(
    request,
    errorCode === ERROR_CODE.NONE ? { id, token: text ?? token } : { error: text ?? '' },
  );
