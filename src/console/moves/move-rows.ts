import type { BrokerLogs } from '../../client/admin/health/partition-health.ts';
import type { OngoingReassignment } from '../../client/index.ts';

export interface MoveRow extends OngoingReassignment {
  /** The fraction of the data that has been copied to the new replicas, from 0 to 1. */
  readonly share: number;
}

/** Estimates progress by comparing the size of the new replicas with the largest replica. */
export function moveRows(ongoing: readonly OngoingReassignment[], logs: BrokerLogs | undefined): MoveRow[] {
  return ongoing.map((move) => {
    const sizeOn = (broker: number) =>
      logs
        ?.get(broker)
        ?.flatMap(({ replicas }) => replicas)
        .find(({ topic, partition }) => topic === move.topic && partition === move.partition)?.sizeBytes ?? 0;
    const whole = Math.max(...move.replicas.map(sizeOn)) * move.addingReplicas.length;
    const copied = move.addingReplicas.reduce((sum, id) => sum + sizeOn(id), 0);
    return { ...move, share: whole === 0 ? 1 : Math.min(1, copied / whole) };
  });
}
