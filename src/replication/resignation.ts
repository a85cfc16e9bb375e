/**
 * Asks the controller to relieve this broker of a partition that it cannot serve, so that another in-sync
 * replica takes the writes. When there is no other, it keeps the partition, since the records can still be read.
 */

import type { PartitionHost } from './host.ts';
import type { PartitionAssignment, PartitionId, PartitionState, ReplicaLog } from './types.ts';

/** A live view of the replica. */
interface ServingReplica extends PartitionId {
  readonly assignment: PartitionAssignment;
  readonly state: PartitionState;
  readonly log: ReplicaLog | undefined;
  readonly isRetrying: boolean;
}

/**
 * 20 s at the default tick interval, far longer than a slow disk takes. Ticks are counted instead of time
 * because a paused process learns nothing about its disk.
 */
const STUCK_TICKS = 200;

export class Resignation {
  readonly #host: PartitionHost;
  readonly #replica: ServingReplica;
  /** The leader epoch that this broker asked to be relieved of. */
  #askedEpoch = -1;
  /** The number of ticks in a row in which nothing was synced although records were waiting for it. */
  #stuckTicks = 0;
  #lastSyncedOffset = -1;

  constructor(host: PartitionHost, replica: ServingReplica) {
    this.#host = host;
    this.#replica = replica;
  }

  /** Called when this many ticks of the broker have passed. */
  tick(ticks: number): void {
    this.#watchDisk(ticks);
    const { nodeId, logger } = this.#host;
    const { assignment, state, log, topicId, partition } = this.#replica;
    const { leader, leaderEpoch, isr } = assignment;
    const isFirst = leaderEpoch !== this.#askedEpoch;
    const isCorrupt = state === 'corrupt';
    // During an upgrade, the controller may not understand that a single replica is damaged. It can still fence
    // the whole broker, and then elects another leader.
    const isDue = isCorrupt
      ? isFirst && leader === nodeId && !this.#host.canReportCorruption()
      : isr.includes(nodeId) && !this.#canWrite;
    if (!isDue || isr.length < 2) return;
    // A full disk concerns all partitions, and has a line of its own.
    if (isFirst && !isCorrupt)
      logger[log?.hasRoom ? 'warn' : 'debug'](
        { topicId, partition, leaderEpoch, isr },
        'The disk takes no writes, others should',
      );
    this.#askedEpoch = leaderEpoch;
    this.#host.cannotLead(this.#replica, leaderEpoch);
  }

  #watchDisk(ticks: number): void {
    const { state, log } = this.#replica;
    const { syncedOffset = -1, logEndOffset = -1 } = log ?? {};
    const isWaiting =
      state === 'leader' && syncedOffset < logEndOffset && syncedOffset === this.#lastSyncedOffset;
    this.#stuckTicks = isWaiting ? this.#stuckTicks + ticks : 0;
    this.#lastSyncedOffset = syncedOffset;
  }

  /** False while the disk is full, was full when the log was to be created, or does not respond. */
  get #canWrite(): boolean {
    const { log, isRetrying } = this.#replica;
    return log ? log.hasRoom && this.#stuckTicks < STUCK_TICKS : !isRetrying;
  }
}
