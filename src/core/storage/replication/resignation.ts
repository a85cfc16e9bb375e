/**
 * Reports to the controller that this broker cannot write to a partition, so that another in-sync replica
 * takes over. The last in-sync replica does not resign, because it can still serve reads.
 */

import type { PartitionHost } from './host.ts';
import type { PartitionAssignment, PartitionId, PartitionState, ReplicaLog } from './types.ts';

/**
 * The current state of the local replica, which `Resignation` reads to decide whether this broker must hand
 * the partition over.
 */
interface ServingReplica extends PartitionId {
  readonly assignment: PartitionAssignment;
  readonly state: PartitionState;
  readonly log: ReplicaLog | undefined;
  readonly isRetrying: boolean;
}

/**
 * The number of timer ticks without a completed flush after which the disk is considered hung (20 s by
 * default). Ticks are counted instead of elapsed time because they stop while the process is paused, so a
 * pause is not mistaken for a hung disk.
 */
const STUCK_TICKS = 200;

export class Resignation {
  readonly #host: PartitionHost;
  readonly #replica: ServingReplica;
  /** The leader epoch in which this broker last requested to resign. */
  #resignedEpoch = -1;
  /** The number of ticks in a row in which nothing was synced although records were waiting for it. */
  #stuckTicks = 0;
  #lastSyncedOffset = -1;

  constructor(host: PartitionHost, replica: ServingReplica) {
    this.#host = host;
    this.#replica = replica;
  }

  /**
   * Checks the disk and resigns if necessary. `ticks` is the number of replica manager ticks since the last
   * call.
   */
  tick(ticks: number): void {
    this.#watchDisk(ticks);
    const { nodeId, logger } = this.#host;
    const { assignment, state, log, topicId, partition } = this.#replica;
    const { leader, leaderEpoch, isr } = assignment;
    const isFirst = leaderEpoch !== this.#resignedEpoch;
    const isCorrupt = state === 'corrupt';
    // An in-sync replica resigns if it cannot write. A corrupt leader resigns only if the controller does not
    // support corruption reports yet, as in a rolling upgrade. That controller then fences the whole broker
    // and elects another leader.
    const isDue = isCorrupt
      ? isFirst && leader === nodeId && !this.#host.canReportCorruption()
      : isr.includes(nodeId) && !this.#canWrite;
    if (!isDue || isr.length < 2) return;
    // A full disk affects all partitions and is logged once elsewhere, so use debug level for it.
    if (isFirst && !isCorrupt)
      logger[log?.hasRoom ? 'warn' : 'debug'](
        { topicId, partition, leaderEpoch, isr },
        'The disk is not accepting writes; handing the partition over to other replicas',
      );
    this.#resignedEpoch = leaderEpoch;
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
