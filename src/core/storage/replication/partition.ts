/**
 * One replica on this broker. It opens its log and assumes the role that the metadata assigns
 * (`partition-leader.ts` or `partition-follower.ts`).
 *
 * A role change ends the old role immediately. The new role starts once any running log operation (opening or
 * truncating) has finished, based on the newest assignment at that time.
 */

import { asError } from '../../platform/as-error.ts';
import { type ErrorName, KafkaError } from '../../protocol/errors/errors.ts';
import type { LogEnd } from '../../protocol/messages/broker-heartbeat.ts';
import { dueRewind } from './divergence.ts';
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
import type { PartitionAssignment, PartitionState, ReplicaLog, Rewind } from './types.ts';
import { PartitionWaiters } from './waiters.ts';

/** The delay before a log is opened or truncated again after a failure, such as a full disk. */
const OPEN_RETRY_MS = 1_000;

export class Partition implements PartitionOwner {
  readonly topicId: string;
  readonly partition: number;
  readonly waiters: PartitionWaiters;
  /** A follower pauses while this returns true, so that state which is derived from the log can catch up. */
  mustPauseFetching: (() => boolean) | undefined;
  readonly #host: PartitionHost;
  readonly #resignation: Resignation;
  #assignment: PartitionAssignment;
  #state: PartitionState = 'opening';
  #log: ReplicaLog | undefined;
  #led: PartitionLeader | undefined;
  #followed: PartitionFollower | undefined;
  /** Serves consumer fetches while this replica is a follower. */
  #followerReader: FollowerReader | undefined;
  /**
   * The running operation that opens, truncates or rebuilds the log, if any. The replica does not become
   * leader or follower until that operation finishes.
   */
  #busy: Promise<void> | undefined;
  #retryAtMs = 0;
  /** True if a tick has found this leader without followers, so that later ones need to look only for corruption. */
  #isAlone = false;

  constructor(host: PartitionHost, assignment: PartitionAssignment) {
    this.topicId = assignment.topicId;
    this.partition = assignment.partition;
    this.#host = host;
    this.#assignment = assignment;
    this.waiters = new PartitionWaiters(host.clock, host.timers);
    this.#resignation = new Resignation(host, this);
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

  /** True from a failure to open or truncate the log until the next attempt. */
  get isRetrying(): boolean {
    return this.#retryAtMs > 0;
  }

  /** The partition's leader role, or `undefined` unless this broker leads the partition and can serve it. */
  get led(): PartitionLeader | undefined {
    return this.#led;
  }

  /**
   * Returns the leader role, or the error code if this broker cannot serve the request. `leaderEpoch` is the
   * epoch that the sender expects (-1 for any), and `replicaId` is the follower's id (-1 for a client). Newer
   * and older epochs get different errors (KIP-320).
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
   * Resolves when the log has been created, if this broker is about to lead a new partition. Requests wait
   * for it instead of failing, because clients can learn of a topic before its logs exist. It is undefined
   * during other log operations, since a truncation may never finish on a full disk.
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

  /** The partition's follower role, or `undefined` if this replica is not a follower. */
  get followed(): PartitionFollower | undefined {
    return this.#followed;
  }

  /**
   * Returns where the log ends, if the controller needs that to choose a leader: the partition has none, or its
   * leader or this replica lacks committed records.
   */
  logEnd(): LogEnd | undefined {
    const { leader, leaderEpoch, replicas } = this.#assignment;
    const conflict = this.#followed?.conflict;
    const isOutdated = conflict === 'outdatedReplica';
    const isNeeded = leader < 0 ? this.#state === 'idle' : isOutdated || conflict === 'outdatedLeader';
    if (!isNeeded || !this.#log || replicas.length === 1) return undefined;
    const { logEndOffset: endOffset, highWatermark } = this.#log;
    const lastEpoch = this.#log.epochAt(endOffset - 1);
    return { ...this.#ids(), leaderEpoch, lastEpoch, endOffset, highWatermark, isOutdated };
  }

  /** Applies committed metadata. An assignment older than the current one is ignored. */
  assign(assignment: PartitionAssignment): void {
    const before = this.#assignment;
    if (this.#state === 'closed' || isOlder(assignment, before)) return;
    this.#assignment = assignment;
    this.#isAlone = false;
    if (assignment.logConfig !== before.logConfig) this.#log?.setConfig(assignment.logConfig);
    if (this.#log) this.#reportIsrToLog(this.#log);
    const keepsRole =
      assignment.leaderEpoch === before.leaderEpoch &&
      assignment.leader === before.leader &&
      this.#isReplica(assignment) === this.#isReplica(before);
    if (!keepsRole) this.#endRole();
    this.#led?.update(assignment);
    this.#followed?.update(assignment);
    this.converge();
  }

  /** Makes this replica a leader or follower according to the newest assignment, if that is possible now. */
  converge(): void {
    if (this.#busy || this.#state === 'closed' || this.#led || this.#followed) return;
    if (this.isRetrying && this.#host.clock.monotonicMs() < this.#retryAtMs) return;
    if (!this.#host.isRegistered() || !this.#isReplica(this.#assignment)) return;
    // Look up an existing log without awaiting, so that corruption found at startup is reported in the
    // heartbeat that unfences this broker. Otherwise the controller could elect a corrupt replica.
    this.#log ??= this.#attach(this.#host.logs.get(this.topicId, this.partition));
    if (!this.#log) {
      void this.#exclusively(() => this.#createLog());
      return;
    }
    const { leader } = this.#assignment;
    const rewind = dueRewind(this.#log, this.#assignment.rewinds);
    if (this.#log.failed) this.#goOffline();
    else if (this.#lacksFirstOffset) void this.#exclusively(() => this.#startLog());
    else if (rewind) this.#rewind(this.#log, rewind);
    else if (leader === this.#host.nodeId && this.#log.tiers.lacksRemoteEnd)
      this.#resumeAtRemoteEnd(this.#log);
    else if (leader === this.#host.nodeId) this.#becomeLeader(this.#log);
    else if (leader >= 0) this.#becomeFollower(this.#log);
    else if (this.#state !== 'idle') this.#becomeIdle();
  }

  /**
   * Runs the replica's periodic checks, such as for corruption and lagging followers. The replica manager
   * calls it once every `interval` ticks of its timer.
   */
  tick(nowMs: number, interval: number): void {
    if (this.#log?.failed && !this.#busy) this.#goOffline();
    if (this.#isAlone && this.#led) return;
    this.#isAlone = this.#led !== undefined && this.#assignment.replicas.length === 1 && !this.isRetrying;
    this.#led?.tick(nowMs);
    this.#followed?.tick();
    this.#resignation.tick(interval);
    if (this.isRetrying && nowMs >= this.#retryAtMs) {
      this.#retryAtMs = 0;
      this.converge();
    }
  }

  onFenced(): void {
    // A fenced broker may already have been replaced as leader. Fail the waiting `acks=1` requests, because
    // the new leader may lack their records. Requests with `acks=all` can keep waiting, because they succeed
    // only when all in-sync replicas have the records.
    this.waiters.writes.abandon();
    this.waiters.wakeConsumers();
  }

  /** Closes the replica permanently. Its log stays on disk. */
  close(): void {
    this.#endRole();
    this.waiters.abandonChanges();
    this.#state = 'closed';
    this.#host.corruptionChanged(this, false);
  }

  /**
   * Closes the replica and deletes its log. It does not wait for a running log operation, because on a full
   * disk a truncation may itself be waiting for the space that this deletion frees.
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

  /**
   * Restarts the local log where the remote tier ends, after an unclean election of a replica that lacks
   * uploaded records. Those records are committed, so they are kept and their offsets are never reused. The
   * remote end cannot move meanwhile, because the controller rejects the uploads of earlier leaders.
   */
  #resumeAtRemoteEnd(log: ReplicaLog): void {
    const { remote } = log.tiers;
    if (!remote) throw new Error('the log has no remote tier');
    const { endOffset, lastEpoch } = remote;
    this.#host.logger.warn(
      { ...this.#ids(), logEndOffset: log.logEndOffset, remoteEndOffset: endOffset },
      'The new leader lacks uploaded records; continuing the log from the end of tiered storage',
    );
    void this.#exclusively(async () => log.resetTo(endOffset, lastEpoch));
  }

  #rewind(log: ReplicaLog, { offset, leaderEpoch, isCopied }: Rewind): void {
    const { logEndOffset, highWatermark } = log;
    this.#host.logger.info(
      { ...this.#ids(), offset, leaderEpoch, logEndOffset, highWatermark },
      'Rewinding the log',
    );
    this.#host.events.rewinds.add();
    // Later records would reach the offsets for which these requests wait, and so acknowledge void ones.
    this.waiters.abandonChanges();
    void this.#exclusively(async () => log.rewindTo(offset, isCopied));
  }

  #becomeLeader(log: ReplicaLog): void {
    this.#led = new PartitionLeader(this.#host, this, log);
    this.#host.onMatched(log);
    const { topicId, partition } = this;
    const { leaderEpoch, isr, partitionEpoch } = this.#assignment;
    const { logEndOffset, highWatermark } = log;
    this.#state = 'leader';
    // Use debug level: the controller logs elections, and thousands of partitions may change roles at once.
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
    followed.mustWait = () => this.mustPauseFetching?.() === true;
    this.#followed = followed;
    this.#followerReader = reader;
    this.#state = 'follower';
    const { topicId, partition } = this;
    const { logEndOffset, highWatermark, latestEpoch } = log;
    this.#host.logger.debug(
      { topicId, partition, leader, leaderEpoch, logEndOffset, highWatermark, latestEpoch },
      'Became follower',
    );
    // Wait for the log to be synced before the first fetch. The leader treats everything below a follower's
    // fetch offset as durable, but records that this broker appended as leader may not be on disk yet.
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
    this.#host.logger.debug({ ...this.#ids(), leaderEpoch }, 'The partition has no leader');
  }

  /** Ends the current role, and wakes or fails the requests that are waiting on it. */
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
    // Fail the waiting Produce and DeleteRecords requests only if this broker loses leadership. If it also
    // leads the next epoch, its log is not truncated, so they can still complete.
    const { leader } = this.#assignment;
    if (leader !== this.#host.nodeId) this.waiters.abandonChanges();
    this.waiters.wakeFollowers();
  }

  async #createLog(): Promise<void> {
    const { topicId, partition, logConfig } = this.#assignment;
    this.#log = this.#attach(await this.#host.logs.create(topicId, partition, logConfig));
    if (this.#lacksFirstOffset) await this.#startLog();
  }

  /** True for a new log, also after a crash, if its topic does not start at offset 0. */
  get #lacksFirstOffset(): boolean {
    return this.#log?.logEndOffset === 0 && (this.#assignment.firstOffset ?? 0) > 0;
  }

  async #startLog(): Promise<void> {
    await this.#log?.resetTo(this.#assignment.firstOffset ?? 0, -1);
  }

  #attach(log: ReplicaLog | undefined): ReplicaLog | undefined {
    if (!log) return undefined;
    // A fenced leader may have missed a change that lengthened the retention.
    log.decidesRetention = () => this.#led !== undefined && !this.#host.isFenced();
    log.isDispensable = () => this.#isDispensable;
    log.setConfig(this.#assignment.logConfig);
    this.#reportIsrToLog(log);
    log.onSynced = () => this.#onSynced();
    const { logStartOffset, logEndOffset, highWatermark, failed } = log;
    const offsets = { logStartOffset, logEndOffset, highWatermark, failed };
    this.#host.logger.debug({ ...this.#ids(), ...offsets }, 'Opened the log');
    return log;
  }

  #reportIsrToLog(log: ReplicaLog): void {
    const { isr, replicas } = this.#assignment;
    const isOnAnother = isr.some((id) => id !== this.#host.nodeId);
    log.setOnAllReplicas(isr.length === replicas.length, isOnAnother, this.#isOnlyCopy);
  }

  get #isDispensable(): boolean {
    const { nodeId, degradationOf } = this.#host;
    const { isr, minInSyncReplicas } = this.#assignment;
    return (
      isr.filter((id) => id !== nodeId && degradationOf(id)?.cause !== 'full-disk').length >=
      minInSyncReplicas
    );
  }

  /** True if no other replica is known to have all acknowledged records, so that a corrupt log is salvaged. */
  get #isOnlyCopy(): boolean {
    const { isr, elr } = this.#assignment;
    const isOwn = (id: number) => id === this.#host.nodeId;
    return isr.every(isOwn) && elr.every(isOwn) && this.#host.logs.maySalvage;
  }

  #onSynced(): void {
    this.#led?.onSynced();
    this.#followed?.onSynced();
  }

  /** Runs a log operation while blocking role changes, then starts the newest assigned role. */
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
   * Schedules a retry after a `KafkaError`, such as a full disk or a closing log. Any other error crashes the
   * process.
   */
  #onFailure(error: unknown): void {
    if (!(error instanceof KafkaError)) {
      this.#host.crash(asError(error));
    }
    const delayMs = OPEN_RETRY_MS;
    this.#retryAtMs = this.#host.clock.monotonicMs() + delayMs;
    this.#host.logger.warn(
      { ...this.#ids(), reason: asError(error).message, delayMs },
      'Could not open or truncate the log; retrying',
    );
  }

  /**
   * Takes a corrupt replica offline and reports it to the controller, which elects another leader.
   *
   * The log is discarded and fetched again only when committed metadata shows that the replica is corrupt,
   * that it is in neither the ISR nor the ELR, and that another replica is leader. By then it cannot be
   * elected or join the ISR on the basis of records that it has lost. It rejoins the ISR by catching up, like
   * a new replica.
   *
   * If no other replica is eligible, the log is salvaged: it returns with gaps in place of its corrupt batches.
   * That also waits for the metadata, so that the replica leads again in a new epoch.
   */
  #goOffline(): void {
    if (this.#state !== 'corrupt') {
      this.#endRole();
      this.waiters.abandonChanges();
      const { leader, leaderEpoch, isr, elr } = this.#assignment;
      this.#state = 'corrupt';
      this.#host.logger.warn(
        { ...this.#ids(), leader, leaderEpoch, isr, elr },
        'The replica is offline until it is rebuilt',
      );
      this.#host.corruptionChanged(this, true);
    }
    const { leader, isr, elr } = this.#assignment;
    const { nodeId } = this.#host;
    const isTrusted = isr.includes(nodeId) || elr.includes(nodeId);
    const isKnown = this.#host.isCorruptionKnown(this) || !this.#host.canReportCorruption();
    if (isr.includes(leader) && !isTrusted && isKnown) void this.#exclusively(() => this.#discardLog());
    else if (isKnown && leader < 0 && this.#isOnlyCopy && !this.isRetrying && this.#isWritten)
      void this.#exclusively(() => this.#salvageLog());
  }

  get #isWritten(): boolean {
    return this.#log !== undefined && this.#log.syncedOffset >= this.#log.logEndOffset;
  }

  async #salvageLog(): Promise<void> {
    await this.#host.logs.salvage(this.topicId, this.partition, this.#assignment.leaderEpoch);
    if (this.#state === 'closed') return;
    this.#log = this.#attach(this.#host.logs.get(this.topicId, this.partition));
    if (this.#log?.failed) {
      // Recovery found further corruption. The delay keeps a log that cannot be salvaged from spinning.
      this.#retryAtMs = this.#host.clock.monotonicMs() + OPEN_RETRY_MS;
      return;
    }
    this.#state = 'opening';
    this.#host.corruptionChanged(this, false);
  }

  async #discardLog(): Promise<void> {
    this.#host.logger.warn({ ...this.#ids(), leader: this.#assignment.leader }, 'Rebuilding the replica');
    this.#host.events.rebuilds.add();
    await this.#host.logs.remove(this.topicId, this.partition);
    this.#log = undefined;
    // The replica may have been closed while its log was being removed, for example because the topic was
    // deleted. It must not be reopened then.
    if (this.#state === 'closed') return;
    this.#state = 'opening';
    this.#host.corruptionChanged(this, false);
  }
}

function isOlder(assignment: PartitionAssignment, than: PartitionAssignment): boolean {
  return (
    assignment.leaderEpoch < than.leaderEpoch ||
    (assignment.leaderEpoch === than.leaderEpoch && assignment.partitionEpoch < than.partitionEpoch)
  );
}
