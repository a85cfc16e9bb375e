import type { ClusterNode } from '../cluster/sim-cluster.ts';
import { trustsPageCache } from '../invariants/recovery-points.ts';
import type { FaultContext, TakeBack } from './fault.ts';

/** The time allowed for a node to start and read the corrupt data. */
export const MEET_MS = 1000;
/** The time for a powered-off node to be fenced and removed from every ISR. */
const FENCED_MS = 2500;

export type Restart = 'none' | 'process' | 'power';

function filesOf({ machine }: ClusterNode, within: string): string[] {
  return [...machine.disk.files()].flatMap(([path, size]) =>
    size > 0 && path.includes(within) ? [path] : [],
  );
}

/** Returns files that the node will read again: the Raft log at startup, or partition logs on fetches. */
export function readableFiles(
  member: ClusterNode,
  log: string,
  { image, workloads }: FaultContext,
): string[] {
  if (log === 'raft') return filesOf(member, '/raft/').filter((path) => !path.endsWith('.tmp'));
  // Use only the main topic, whose records are on at least two disks.
  const topic = image().topicByName(workloads.topic.name);
  return topic ? filesOf(member, `/log/${topic.id}-`) : [];
}

/** Extra downtime that lets the node leave the ISR, so that `mendWhatIsTrusted` keeps the corruption. */
export const untilFencedMs = (log: string): number => (log === 'log' ? FENCED_MS : 0);

/**
 * Reverts partition log corruption if the restarting node is still in an ISR or ELR.
 *
 * After a power loss or disk failure, recovery treats a corrupt tail as a torn write and truncates it
 * silently. If the replica were still eligible and the others lost power too, it would become leader without
 * those records.
 */
export function mendWhatIsTrusted({ id, machine }: ClusterNode, on: FaultContext): void {
  if ((machine.powered && trustsPageCache(machine)) || !machine.disk.isRotten) return;
  const partitions = on
    .image()
    .sortedTopics()
    .flatMap((topic) => topic.partitions);
  if (partitions.some(({ isr, elr }) => isr.includes(id) || elr.includes(id))) machine.disk.mend('/log/');
}

/** Restarts the node if needed so that it reads the corrupt data, and reverts the corruption afterwards. */
export function meet(
  member: ClusterNode,
  { log, restart }: { readonly log: string; readonly restart: Restart },
  on: FaultContext,
  takeBack: TakeBack,
): TakeBack {
  const start =
    log === 'raft' || restart !== 'none'
      ? on.kill(member, restart === 'power' ? 'power' : 'process')
      : () => {};
  const offMs = restart === 'power' ? untilFencedMs(log) : 0;
  return () => {
    on.world.schedule(offMs, 'restart from the damage', start);
    on.world.schedule(offMs + MEET_MS, 'end of the damage', takeBack);
  };
}
