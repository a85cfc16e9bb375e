import type { PartitionLeader } from '../../src/core/storage/replication/partition-leader.ts';
import { InvariantViolation } from './violation.ts';

interface Log {
  readonly name: string;
  readonly logEndOffset: number;
  readonly highWatermark: number;
}

/**
 * Checks that a deposed leader acknowledges no record that it appended after its successor's first commit
 * (KAFKA-14296). Earlier records may still be acknowledged, because delayed follower fetches can arrive.
 */
export class DeposedLeaders {
  /** The newest epoch of each partition in which something was committed. */
  readonly #committedIn = new Map<string, number>();
  /** The end of each leader's log after the last event on its node, until it was deposed. */
  readonly #ends = new WeakMap<PartitionLeader, number>();

  /** Called after each event on the leader's node. */
  check(nodeId: number, led: PartitionLeader, log: Log): void {
    const { leaderEpoch, epochStartOffset } = led.core;
    const newest = this.#committedIn.get(log.name) ?? -1;
    if (leaderEpoch >= newest) {
      this.#ends.set(led, log.logEndOffset);
      if (log.highWatermark > epochStartOffset) this.#committedIn.set(log.name, leaderEpoch);
      return;
    }
    const end = this.#ends.get(led) ?? epochStartOffset;
    if (log.highWatermark <= end) return;
    const what = `epoch ${leaderEpoch} committed up to ${log.highWatermark}, its log ended at ${end} when ${newest} began`;
    throw new InvariantViolation('deposed leader acknowledges', `${log.name}, node ${nodeId}: ${what}`);
  }
}
