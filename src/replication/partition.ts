/**
 * One replica on this broker. It opens its log and takes the role that the metadata assigns; the roles
 * themselves are in `partition-leader.ts` and `partition-follower.ts`.
 *
 * A role change ends the old role at once. The new role begins after the operation under way on the log
 * (opening, truncating) has ended, and follows the newest assignment of that moment.
 */

import { asError } from '../platform/as-error.ts';
import { type ErrorName, KafkaError } from '../protocol/errors.ts';
import { FollowerReader } from './follower-reader.ts';
import type { PartitionHost } from './host.ts';
import { PartitionFollower } from './partition-follower.ts';
import {
  type CurrentLeader,
  type Fetcher,
  PartitionLeader,
  type PartitionOwner,
} from './partition-leader.ts';
import { Resignation } from './resignation.ts';
import type { PartitionAssignment, PartitionState, ReplicaLog } from './types.ts';
import { PartitionWaiters } from './waiters.ts';

/** The delay before a log is opened or truncated again after a failure, such as a full disk. */
const OPEN_RETRY_MS = 1_000;

export class Partition implements PartitionOwner {
  readonly topicId: string;
  readonly partition: number;
  readonly waiters: PartitionWaiters;
  readonly #host: PartitionHost;
  readonly #relief: Resignation;
  #assignment: PartitionAssignment;
  #state: PartitionState = 'opening';
  #log: ReplicaLog | undefined;
  #led: PartitionLeader | undefined;
  #followed: PartitionFollower | undefined;
  /** Serves consumers while this broker follows. */
  #followerReader: FollowerReader | undefined;
  /** Set while the log is being opened, truncated or rebuilt. No new role begins before it settles. */
  #busy: Promise<void> | undefined;
  #retryAtMs = 0;

  constructor(host: PartitionHost, assignment: PartitionAssignment) {
    this.topicId = assignment.topicId;
    this.partition = assignment.partition;
    this.#host = host;
    this.#assignment = assignment;
    this.waiters = new PartitionWaiters(host.clock, host.timers);
    this.#relief = new Resignation(host, this);
  }

  get state(): PartitionState {
    return this.#state;
  }

  get assignment(): PartitionAssignment {
    return this.#assignment;
  }

  get log(): ReplicaLog | undefined {
    return this.#log;
  }

  /** True after its log could not be opened or cut, until that is tried again. */
  get isRetrying(): boolean {
    return this.#retryAtMs > 0;
  }

  /** Set while this broker leads the partition and can serve it. */
  get led(): PartitionLeader | undefined {
    return this.#led;
  }

  /**
   * Returns the led partition, or the error that says why this broker cannot serve the request. `leaderEpoch`
   * is the epoch that the sender expects (-1: any); `replicaId` is the follower that asks (-1: a client). An
   * epoch that this broker does not know yet and one that is over have different errors (KIP-320).
   */
  ledFor(leaderEpoch: number, replicaId: number): PartitionLeader | ErrorName {
    const known = this.#assignment.leaderEpoch;
    if (leaderEpoch > known) return 'UNKNOWN_LEADER_EPOCH';
    if (leaderEpoch >= 0 && leaderEpoch < known) return 'FENCED_LEADER_EPOCH';
    if (!this.#led) return this.#state === 'corrupt' ? 'KAFKA_STORAGE_ERROR' : 'NOT_LEADER_OR_FOLLOWER';
    if (replicaId < 0 && this.#host.isFenced()) return 'NOT_LEADER_OR_FOLLOWER';
    return this.#led;
  }

  /**
   * Returns the role that serves a fetch, or an error as `ledFor` does. A consumer that names its rack may read from a
   * follower, too (KIP-392).
   */
  servedTo(
    leaderEpoch: number,
    { replicaId, rackId }: Fetcher,
  ): PartitionLeader | FollowerReader | ErrorName {
    const led = this.ledFor(leaderEpoch, replicaId);
    const mayFollow = replicaId < 0 && rackId !== '' && !this.#host.isFenced();
    return led === 'NOT_LEADER_OR_FOLLOWER' && mayFollow ? (this.#followerReader ?? led) : led;
  }

  /**
   * Set while this broker creates the log of a new partition that it is to lead; settles when that is done.
   * Clients send requests as soon as they know of a new topic, which is before its log is on disk. It is not
   * set while a log is truncated, since that may never end on a full disk.
   */
  get opening(): Promise<void> | undefined {
    const isNew = this.#state === 'opening' && !this.#log;
    const isToLead = isNew && this.#assignment.leader === this.#host.nodeId;
    return isToLead && this.#host.isRegistered() && !this.#host.isFenced() ? this.#busy : undefined;
  }

  currentLeader(): CurrentLeader {
    const { leader, leaderEpoch } = this.#assignment;
    const isUnsure = leader === this.#host.nodeId && (this.#host.isFenced() || !this.#led);
    return { leaderId: isUnsure ? -1 : leader, leaderEpoch };
  }

  /** Set while this broker follows another one. */
  get followed(): PartitionFollower | undefined {
    return this.#followed;
  }

  /** Takes over committed metadata. An assignment older than the known one is ignored. */
  assign(assignment: PartitionAssignment): void {
    const before = this.#assignment;
    if (this.#state === 'closed' || isOlder(assignment, before)) return;
    this.#assignment = assignment;
    if (assignment.logConfig !== before.logConfig) this.#log?.setConfig(assignment.logConfig);
    if (this.#log) this.#tellCopies(this.#log);
    const keepsRole =
      assignment.leaderEpoch === before.leaderEpoch &&
      assignment.leader === before.leader &&
      this.#isReplica(assignment) === this.#isReplica(before);
    if (!keepsRole) this.#endRole();
    this.#led?.update(assignment);
    this.#followed?.update(assignment);
    this.converge();
  }

  /** Takes the role of the newest assignment, as far as that is possible now. */
  converge(): void {
    if (this.#busy || this.#state === 'closed' || this.#led || this.#followed) return;
    if (this.isRetrying && this.#host.clock.monotonicMs() < this.#retryAtMs) return;
    if (!this.#host.isRegistered() || !this.#isReplica(this.#assignment)) return;
    // A log that exists is taken over at once: the heartbeat that gets this broker unfenced must report
    // whether the log is damaged.
    this.#log ??= this.#takeOver(this.#host.logs.get(this.topicId, this.partition));
    if (!this.#log) {
      void this.#exclusively(() => this.#createLog());
      return;
    }
    const { leader } = this.#assignment;
    if (this.#log.failed) this.#goOffline();
    else if (leader === this.#host.nodeId) this.#becomeLeader(this.#log);
    else if (leader >= 0) this.#becomeFollower(this.#log);
    else if (this.#state !== 'idle') this.#becomeIdle();
  }

  /** Called at each `interval`th tick of the broker. */
  tick(nowMs: number, interval: number): void {
    if (this.#log?.failed && !this.#busy) this.#goOffline();
    this.#led?.tick(nowMs);
    this.#followed?.tick();
    this.#relief.tick(interval);
    if (this.isRetrying && nowMs >= this.#retryAtMs) {
      this.#retryAtMs = 0;
      this.converge();
    }
  }

  onFenced(): void {
    // Requests that wait for the high watermark (`acks=all`) are safe by construction. Those that wait for
    // this disk alone (`acks=1`) are abandoned, because their records may be lost.
    this.waiters.writes.abandon();
    this.waiters.wakeConsumers();
  }

  /** Ends the role for good. The log stays on disk. */
  close(): void {
    this.#endRole();
    this.waiters.abandonChanges();
    this.#state = 'closed';
    this.#host.damageChanged(this, false);
  }

  /**
   * Ends the role and deletes the log, after the removal of the topic was committed. This does not wait for
   * an operation under way on the log: on a full disk, a truncation may itself wait for the space that the
   * deletion frees.
   */
  async remove(): Promise<void> {
    this.close();
    await this.#host.logs.remove(this.topicId, this.partition);
    this.#log = undefined;
  }

  #ids(): { topicId: string; partition: number } {
    return { topicId: this.topicId, partition: this.partition };
  }

  #isReplica(assignment: PartitionAssignment): boolean {
    return assignment.replicas.includes(this.#host.nodeId);
  }

  #becomeLeader(log: ReplicaLog): void {
    this.#led = new PartitionLeader(this.#host, this, log);
    const { topicId, partition } = this;
    const { leaderEpoch, isr, partitionEpoch } = this.#assignment;
    const { logEndOffset, highWatermark } = log;
    this.#state = 'leader';
    // The controller logs its elections. Thousands of partitions may take their roles at once.
    this.#host.logger.debug(
      { topicId, partition, leaderEpoch, isr, partitionEpoch, logEndOffset, highWatermark },
      'Became leader',
    );
    this.#led.onSynced();
    this.#led.afterStep();
  }

  #becomeFollower(log: ReplicaLog): void {
    const { leader, leaderEpoch } = this.#assignment;
    const reader = new FollowerReader(this.#host, this, log);
    const followed = new PartitionFollower(this.#host, this.#assignment, log, reader, (operation) =>
      this.#exclusively(operation),
    );
    this.#followed = followed;
    this.#followerReader = reader;
    this.#state = 'follower';
    const { topicId, partition } = this;
    const { logEndOffset, highWatermark, latestEpoch } = log;
    this.#host.logger.debug(
      { topicId, partition, leader, leaderEpoch, logEndOffset, highWatermark, latestEpoch },
      'Became follower',
    );
    // Records that this broker appended as a leader may not be on disk yet, and its first fetch would claim
    // that they are. So it syncs them first.
    const synced = followed.synced();
    if (!synced) this.#host.startFollowing(followed);
    else
      void synced.then(() => {
        if (this.#followed === followed) this.#host.startFollowing(followed);
      });
  }

  #becomeIdle(): void {
    this.#state = 'idle';
    const { leaderEpoch } = this.#assignment;
    this.#host.logger.debug({ ...this.#ids(), leaderEpoch }, 'Nobody leads the partition');
  }

  /** Ends the current role and wakes or answers the requests that wait on it. */
  #endRole(): void {
    if (this.#followed) this.#host.stopFollowing(this.#followed);
    this.#followed?.end();
    this.#followed = undefined;
    this.#followerReader = undefined;
    const wasLeader = this.#led !== undefined;
    this.#led?.end();
    this.#led = undefined;
    if (this.#state !== 'corrupt') this.#state = 'opening';
    this.waiters.wakeConsumers();
    if (!wasLeader) return;
    // A leader that leads the next epoch as well never truncates in between, so produce requests can go on
    // waiting for their offsets.
    const { leader } = this.#assignment;
    if (leader !== this.#host.nodeId) this.waiters.abandonChanges();
    this.waiters.wakeFollowers();
  }

  async #createLog(): Promise<void> {
    const { topicId, partition, logConfig } = this.#assignment;
    this.#log = this.#takeOver(await this.#host.logs.create(topicId, partition, logConfig));
  }

  #takeOver(log: ReplicaLog | undefined): ReplicaLog | undefined {
    if (!log) return undefined;
    log.setConfig(this.#assignment.logConfig);
    this.#tellCopies(log);
    log.onSynced = () => this.#onSynced();
    const { logStartOffset, logEndOffset, highWatermark, failed } = log;
    const offsets = { logStartOffset, logEndOffset, highWatermark, failed };
    this.#host.logger.debug({ ...this.#ids(), ...offsets }, 'Opened the log');
    return log;
  }

  #tellCopies(log: ReplicaLog): void {
    const { isr, replicas } = this.#assignment;
    const isOnAnother = isr.some((id) => id !== this.#host.nodeId);
    log.setOnAllReplicas(isr.length === replicas.length, isOnAnother);
  }

  #onSynced(): void {
    this.#led?.onSynced();
    this.#followed?.onSynced();
  }

  /** Runs an operation on the log that no new role may overlap, then takes the newest assigned role. */
  async #exclusively(operation: () => Promise<void>): Promise<void> {
    while (this.#busy) await this.#busy;
    const run = operation()
      .catch((error: unknown) => this.#onFailure(error))
      .finally(() => {
        this.#busy = undefined;
        this.converge();
      });
    this.#busy = run;
    await run;
  }

  /**
   * Tries again after a `KafkaError`: a full disk may get room, and a log that is being closed needs nothing
   * more. Any other error is unexpected and crashes the process.
   */
  #onFailure(error: unknown): void {
    if (!(error instanceof KafkaError)) {
      this.#host.crash(asError(error));
    }
    const delayMs = OPEN_RETRY_MS;
    this.#retryAtMs = this.#host.clock.monotonicMs() + delayMs;
    this.#host.logger.warn(
      { ...this.#ids(), reason: asError(error).message, delayMs },
      'Could not open or cut the log, will try again',
    );
  }

  /**
   * Handles a damaged log: the replica neither leads nor follows, and the controller is told, so that it
   * elects another leader.
   *
   * The damaged log goes to the trash, and an empty one is filled from the leader, only once committed
   * metadata says three things: the replica is damaged, it is in neither the ISR nor the ELR, and another
   * replica leads. It can then neither be elected for records that it lost nor join the ISR for what it
   * fetched before. From there on it is like any new replica and enters the ISR by catching up.
   *
   * When there is no other copy, the partition has no leader until somebody repairs this one or elects a
   * lagging replica (unclean).
   */
  #goOffline(): void {
    if (this.#state !== 'corrupt') {
      this.#endRole();
      this.waiters.abandonChanges();
      const { leader, leaderEpoch, isr, elr } = this.#assignment;
      this.#state = 'corrupt';
      this.#host.logger.warn(
        { ...this.#ids(), leader, leaderEpoch, isr, elr },
        'The replica stands down until it is rebuilt',
      );
      this.#host.damageChanged(this, true);
    }
    const { leader, isr, elr } = this.#assignment;
    const { nodeId } = this.#host;
    const isTrusted = isr.includes(nodeId) || elr.includes(nodeId);
    const isKnown = this.#host.isCorruptionKnown(this) || !this.#host.canReportCorruption();
    if (isr.includes(leader) && !isTrusted && isKnown) void this.#exclusively(() => this.#discardLog());
  }

  async #discardLog(): Promise<void> {
    this.#host.logger.warn({ ...this.#ids(), leader: this.#assignment.leader }, 'Rebuilding the replica');
    this.#host.events.rebuilds.add();
    await this.#host.logs.remove(this.topicId, this.partition);
    this.#log = undefined;
    // The topic may have been removed meanwhile.
    if (this.#state === 'closed') return;
    this.#state = 'opening';
    this.#host.damageChanged(this, false);
  }
}

function isOlder(assignment: PartitionAssignment, than: PartitionAssignment): boolean {
  return (
    assignment.leaderEpoch < than.leaderEpoch ||
    (assignment.leaderEpoch === than.leaderEpoch && assignment.partitionEpoch < than.partitionEpoch)
  );
}
