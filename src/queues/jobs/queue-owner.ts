/**
 * The leader of a status topic, which runs the commands and the periodic work of its jobs. An instance lasts for one
 * leader epoch, or until its store is closed.
 */

import type { TopicImage } from '../../core/cluster/metadata/image.ts';
import { isolate } from '../../core/platform/isolation.ts';
import { isTimeAgreed, isTimeGuessed, TIME_NOT_AGREED } from '../../core/platform/time/agreed-time.ts';
import { Deadlines } from '../../core/platform/time/deadlines.ts';
import { mayStartDelay } from '../../core/platform/time/job-time.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';
import type { Partition } from '../../core/storage/replication/partition.ts';
import type { PartitionEnd } from '../protocol/messages/list-jobs.ts';
import {
  JOB_COMMAND,
  JOB_VERDICT,
  type JobCommand,
  type JobResult,
} from '../protocol/messages/update-jobs.ts';
import { nextTurn } from '../scheduler/log-follower.ts';
import { CatchUp } from './catch-up.ts';
import { ClaimService } from './claims/claim-service.ts';
import { measureOutcomes } from './claims/statistics.ts';
import { checkCommand, checkTargets, isAdding } from './command-checks.ts';
import type { JobHost } from './host.ts';
import { LetterWriter } from './letter-writer.ts';
import { Placements } from './placements.ts';
import { QueueWatch } from './queue-watch.ts';
import { RELAY_WAIT_MS, Relay } from './relay.ts';
import { renewStaleTickets } from './stale-tickets.ts';
import { StatusWriter } from './status-writer.ts';
import type { JobStore } from './store/job-store.ts';
import type { StatusReplica } from './store/status-replica.ts';
import { StrayTickets } from './stray-tickets.ts';
import { TurnGate } from './turn-gate.ts';
import { BUSY } from './verdicts.ts';

/** Returns the denial of a command that depends on the stored jobs. It runs just before the command. */
export type AuthorizeCommand = (command: JobCommand, jobs: JobStore) => KafkaError | undefined;

/** The number of finished jobs that one slice of the periodic work deletes. */
const EXPIRED_MAX = 1_000;
/** The pause between two such slices while work is left. */
const SLICE_PAUSE_MS = 20;
/** A request continues in a later turn after this long. Until V8 has optimized the code, 1,000 adds cost over 200 ms. */
const TURN_MS = 50;
/** The time for which a count waits for the writes in flight. A client gives up on the count after 2 s. */
const COUNT_WAIT_MS = 500;

export interface UpdatedJobs {
  readonly results: JobResult[];
  readonly offset: number;
  readonly hasPlaced: boolean;
}

export class QueueOwner {
  readonly replica: StatusReplica;
  readonly writer: StatusWriter;
  readonly catchUp: CatchUp;
  readonly gate: TurnGate;
  /** The service may be used once `catchUp` has been current. */
  readonly claims: ClaimService;
  readonly #host: JobHost;
  readonly #jobs: JobStore;
  readonly #placements: Placements;
  readonly #relay: Relay;
  readonly #deadlines: Deadlines;
  /** Set once the jobs are taken over. */
  #watch: QueueWatch | undefined;
  /** The log end offset at the last tick. */
  #tickOffset = 0;
  #hasNextSlice = false;
  #staleTickets: Iterator<undefined> | undefined;
  readonly #strayTickets: StrayTickets;

  constructor(host: JobHost, partition: Partition, replica: StatusReplica) {
    this.replica = replica;
    this.gate = new TurnGate(host.timers);
    this.#host = host;
    this.#jobs = replica.jobs;
    this.#deadlines = new Deadlines(host.clock, host.timers);
    this.#placements = new Placements(host, replica, {
      flush: () => this.writer.flush(),
      onImage: () => this.onImage(),
      later: (delayMs, run) => this.#later(delayMs, run),
      onDoubt: (...where) => this.#strayTickets.onDoubt(...where),
    });
    const letters = new LetterWriter(
      host,
      () => host.writer(`letters.${replica.log.topicId}`),
      this,
      this.#placements,
    );
    this.#relay = new Relay(host, this.#placements, {
      write: (...args) => isolate(host.isolationOf(replica.log.topicId), () => letters.write(...args)),
    });
    this.writer = new StatusWriter(host, partition, replica, this.#relay);
    this.claims = new ClaimService(
      replica.jobs.claimable,
      this.writer,
      host,
      partition.assignment.leaderEpoch,
      this.#deadlines,
      () => this.#untilCascaded(),
    );
    this.catchUp = new CatchUp(host, replica, this.writer, () => {
      if (!this.#watch) this.#takeOver();
      this.onImage();
    });
    this.#strayTickets = new StrayTickets(host, this, this.#relay);
    // The owner waits like a consumer's fetch, to notice the commands and markers of transactions.
    const watcher = { wake: () => this.catchUp.start() };
    partition.waiters.consumerFetches.add(watcher);
    replica.onClose = () => {
      partition.waiters.consumerFetches.delete(watcher);
      this.claims.close();
      this.#deadlines.clear();
      this.#relay.close();
      letters.close();
    };
    this.catchUp.start();
  }

  /**
   * Runs commands in order, and resolves once their outcome is durable.
   * @throws KafkaError if the outcome is unknown
   */
  async update(commands: readonly JobCommand[], authorize?: AuthorizeCommand): Promise<UpdatedJobs> {
    let updated = await this.#updateSome(commands, authorize);
    while (updated.results.length < commands.length) {
      await nextTurn(this.#host.timers);
      const { results, hasPlaced } = await this.#updateSome(
        commands.slice(updated.results.length),
        authorize,
      );
      updated = {
        offset: updated.offset,
        results: [...updated.results, ...results],
        hasPlaced: updated.hasPlaced || hasPlaced,
      };
    }
    return updated;
  }

  /** Runs as many of the commands as one turn allows. */
  async #updateSome(
    commands: readonly JobCommand[],
    authorize: AuthorizeCommand | undefined,
  ): Promise<UpdatedJobs> {
    const { writer, catchUp } = this;
    const placements = this.#placements;
    const { inbox, tracked } = this.#jobs;
    if (inbox.hasOpen || !catchUp.isCurrent)
      await catchUp.untilCommitted(commands.filter(isFromClient), commands[0]);
    writer.checkWritable();
    this.onImage();
    const { clock } = this.#host;
    // Every command dates a job, and its status expires from that date.
    if (isTimeGuessed(clock) || (!mayStartDelay(clock) && commands.some(hasDelay)))
      throw new KafkaError('NOT_ENOUGH_REPLICAS', TIME_NOT_AGREED);
    const offset = this.replica.log.logEndOffset;
    const starting = commands.flatMap(
      ({ type, token }) => (type === JOB_COMMAND.start && tracked.store.byToken(token)) || [],
    );
    const unplaced = placements.unstored(starting);
    const { cascadeSaves } = this.#jobs;
    const results = this.#run(commands, authorize);
    const updated = { results, offset, hasPlaced: unplaced.length > 0 };
    if (results.length === 0 && commands.length > 0) {
      this.replica.maintain();
      return updated;
    }
    // A job may start before that is durable, because the worker repeats the command while the job runs.
    // The worker of an updated job looks up its content first, and a lookup returns only what is durable.
    const mayRun = (at: number) =>
      commands[at]?.type === JOB_COMMAND.start &&
      results[at]?.verdict === JOB_VERDICT.applied &&
      (commands[at].isRenewal || !results[at].grant?.isUpdated);
    if (commands.every((_, at) => mayRun(at)) && this.#host.hasLease()) {
      placements.flush(unplaced);
      // Its position must be durable, or the next leader would write the job again and let that copy run too.
      if (!placements.areDurable(starting)) await placements.storing;
      if (this.replica.closing) throw new KafkaError('NOT_LEADER_OR_FOLLOWER');
      if (placements.areDurable(starting) && writer.isLeading) return updated;
    }
    this.claims.wake();
    const hasCascade = this.#jobs.cascadeSaves > cascadeSaves;
    await writer.append(true);
    if (hasCascade) await this.#untilCascaded();
    await this.#untilRelayed(commands.slice(0, results.length));
    return updated;
  }

  /** Waits briefly until the offsets of the tickets in flight are known. */
  untilWritesSettled(): Promise<void> {
    return this.#relay.writes.untilSettled(COUNT_WAIT_MS);
  }

  /** Returns the field `missed` of `DescribeJobs`. */
  countMissed(counted: readonly PartitionEnd[]) {
    const { queue } = this.#jobs;
    const { writes } = this.#relay;
    const image = this.#host.image();
    const topicsOf = (...suffixes: string[]) =>
      suffixes.flatMap((each) => image.topicByName(queue + each) ?? []);
    const countIn = (topics: readonly TopicImage[]) =>
      topics.reduce((sum, topic) => sum + writes.countMissed(topic, counted), 0);
    const [queues, delays] = [topicsOf('.high', '', '.low'), topicsOf('.delayed')];
    return {
      waiting: countIn(queues),
      delayed: countIn(delays),
      written: [...queues, ...delays].flatMap((topic) => writes.endsOf(topic)),
    };
  }

  /** Call it after each change of the metadata. */
  onImage(): void {
    if (!this.#watch || this.replica.closing) return;
    this.#watch.onImage(this.#host.image(), this.#targets);
    this.claims.wake();
  }

  /** Runs the periodic checks. */
  tick(): void {
    const { log } = this.replica;
    this.catchUp.start();
    if (!this.writer.isWritable || log.highWatermark < this.#tickOffset) this.#jobs.claimable.onOutage();
    this.#tickOffset = log.logEndOffset;
    this.#relay.writes.expire();
    this.#runSlice();
  }

  get #targets(): readonly string[] {
    return this.#jobs.topic.config.jobs?.targets ?? [];
  }

  #takeOver(): void {
    const jobs = this.#jobs;
    jobs.trim(0, 0, true);
    jobs.isOwned = true;
    this.#watch = new QueueWatch(jobs.tracked, jobs.rules);
    jobs.claimable.takeOver();
    jobs.claimable.store.outcomes = measureOutcomes(jobs.claimable.store, this.#host.meter);
    jobs.tracked.takeOver();
  }

  #run(commands: readonly JobCommand[], authorize: AuthorizeCommand | undefined): JobResult[] {
    const jobs = this.#jobs;
    const { topic } = jobs;
    const image = this.#host.image();
    const moving = jobs.inbox.movingTokens();
    const full = commands.some(isAdding) ? this.#host.shortageOf(topic.id)?.error : undefined;
    const results: JobResult[] = [];
    const endMs = this.#host.clock.monotonicMs() + TURN_MS;
    const { cascadeSaves } = jobs;
    for (const command of commands) {
      // The later commands of a caller must see the whole effect of its cancellation.
      if (jobs.cascadeSaves > cascadeSaves || !jobs.mayOvertake(command)) break;
      if (results.length > 0 && this.#host.clock.monotonicMs() >= endMs) break;
      const { type, token } = command;
      const problem =
        checkCommand(command, jobs.queue, jobs.rules.hasRecords()) ??
        authorize?.(command, jobs) ??
        (isAdding(command) ? full : undefined) ??
        (isAdding(command) || type === JOB_COMMAND.update ? checkTargets(command, topic, image) : undefined);
      if (!problem && !jobs.tracked.prepare(command)) break;
      const isMoving =
        moving && (type === JOB_COMMAND.flush || (type === JOB_COMMAND.start && moving.has(token)));
      if (problem) results.push(jobs.reject(problem));
      else results.push(isMoving ? BUSY : jobs.execute(command, false));
    }
    return results;
  }

  #runSlice(): void {
    const { writer } = this;
    const { tracked, claimable, inbox, rules, topic } = this.#jobs;
    const { erasure, clock } = this.#host;
    if (!writer.isWritable || this.#jobs.hasCascade || isTimeGuessed(clock)) return;
    // Nothing is older than the time 0.
    const expiryMs = isTimeAgreed(clock) ? rules.nowMs() : 0;
    const erasedBeforeMs = erasure && expiryMs - erasure.holdMs;
    const hasSweepsLeft = claimable.sweep(erasedBeforeMs, expiryMs);
    writer.add(claimable.store.takeRecords());
    const expired = tracked.expire(
      expiryMs - (topic.config.jobs?.retentionMs ?? 0),
      EXPIRED_MAX,
      erasedBeforeMs,
    );
    this.onImage();
    // A move writes its command before it finishes the ticket, so that command must have been read.
    const hasChangesLeft =
      this.catchUp.isCurrent && this.#watch?.tick(this.#host.image(), this.#targets, inbox.movingTokens());
    if (this.catchUp.isCurrent && !hasChangesLeft && !this.#jobs.hasCascade) {
      if (erasure) this.#staleTickets ??= renewStaleTickets(tracked, rules.nowMs, erasure);
      this.#staleTickets?.next();
      this.#strayTickets.tick();
      tracked.hasOverdueStrays = this.#strayTickets.isOverdue;
    }
    void writer.flush(writer.hasUnconfirmed);
    this.replica.maintain();
    const hasMore = hasSweepsLeft || hasChangesLeft || expired > EXPIRED_MAX / 10;
    if (!hasMore || this.#hasNextSlice || this.replica.isBusy) return;
    this.#hasNextSlice = true;
    this.#later(SLICE_PAUSE_MS, () => {
      this.#hasNextSlice = false;
      this.#runSlice();
    });
  }

  async #untilCascaded(): Promise<void> {
    await this.catchUp.untilCurrent();
    await this.writer.untilDurable();
  }

  #later(delayMs: number, run: () => void): void {
    if (!this.replica.closing) this.#deadlines.set(delayMs, () => this.replica.quietly(run));
  }

  /** A job with a key must be in its queue first, or the caller's next job for that key could overtake it. */
  async #untilRelayed(commands: readonly JobCommand[]): Promise<void> {
    const isFlush = commands.some(({ type }) => type === JOB_COMMAND.flush);
    const keyed = commands
      .filter(({ type, jobs }) => type === JOB_COMMAND.add && jobs[0]?.key)
      .map(({ token }) => token);
    if (!isFlush && keyed.length === 0) {
      if (this.#relay.isBehind && commands.some(isAdding)) await this.#relay.flush(undefined, RELAY_WAIT_MS);
      return;
    }
    if (!(await this.#relay.flush(isFlush ? undefined : keyed, RELAY_WAIT_MS)))
      throw new KafkaError('REQUEST_TIMED_OUT', 'the jobs are stored, but have not reached their queue yet');
  }
}

const hasDelay = ({ type, delayMs, jobs }: JobCommand): boolean =>
  (type === JOB_COMMAND.reschedule && delayMs > 0) || jobs.some((job) => job.delayMs > 0);

/** The commands of workers and of moves are ordered by their lease and position, not by time. */
const isFromClient = ({ type, attempt }: JobCommand): boolean => attempt === 0 && type !== JOB_COMMAND.placed;
