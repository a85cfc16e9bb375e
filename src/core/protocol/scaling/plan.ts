/**
 * Pure functions that plan partition reassignments. They preserve the replication factor unless it is being
 * changed, spread replicas over racks and machines, and copy as little data as possible. A replica for which no node
 * has room is left as it is.
 */

import { KafkaError } from '../errors/errors.ts';
import { balance, evenLeaders, spreadOut } from './balance.ts';
import {
  compare,
  type Host,
  holds,
  Layout,
  type PlacedPartition,
  type Planned,
  SAME_MACHINE,
} from './layout.ts';

/** A partition and its target replicas. */
export interface Move {
  readonly from: PlacedPartition;
  readonly replicas: readonly number[];
}

/** Spreads queue owners, bytes, replicas and preferred leaders evenly over all nodes that accept replicas. */
export function rebalance(
  partitions: readonly PlacedPartition[],
  hosts: readonly Host[],
  movesMax?: number,
): Move[] {
  return plan(partitions, hosts, balance, { movesMax });
}

/** Moves all replicas off some nodes. @throws KafkaError if too few nodes remain for a partition */
export function drain(
  partitions: readonly PlacedPartition[],
  hosts: readonly Host[],
  ...leaving: readonly number[]
): Move[] {
  const isLeaving = (id: number): boolean => leaving.includes(id);
  const remaining = hosts.map((host) => (isLeaving(host.id) ? { ...host, acceptsReplicas: false } : host));
  return plan(partitions, remaining, (layout) => {
    const isAffected = ({ from }: Planned): boolean => from.replicas.some(isLeaving);
    const isMoved = (each: Planned): boolean => isAffected(each) && isChange(each);
    // Place the largest partitions first, so that the smaller ones can even out the result.
    for (const planned of layout.planned
      .filter(isAffected)
      .sort((a, b) => b.from.sizeBytes - a.from.sizeBytes))
      for (const id of planned.replicas.filter(isLeaving)) {
        const ideal = layout.bestHost(planned, id, { ignoresRoom: true });
        if (ideal === undefined) throw tooFew(planned, planned.replicas.length);
        const host = layout.bestHost(planned, id);
        // A lack of room is no reason to give up a rack or machine.
        const penaltyOf = (other: number) => layout.colocationPenalty(planned, other, id);
        if (host !== undefined && penaltyOf(host) <= Math.max(penaltyOf(ideal), penaltyOf(id)))
          layout.replace(planned, id, host);
      }
    evenLeaders(
      layout,
      layout.planned.filter(({ from }) => from.ownsQueue),
      isMoved,
    );
    evenLeaders(layout, layout.planned, (each) => isMoved(each) && !each.from.ownsQueue);
  });
}

/** Changes the replication factor of the selected partitions. @throws KafkaError if there are too few nodes */
export function changeFactor(
  partitions: readonly PlacedPartition[],
  hosts: readonly Host[],
  isChosen: (partition: PlacedPartition) => boolean,
  factor: number,
): Move[] {
  const isDown = (id: number) => !hosts.some((host) => host.id === id && host.acceptsReplicas);
  if (!partitions.some((each) => isChosen(each) && each.replicas.length !== factor)) return [];
  // A priority may not follow its main topic unless both are chosen.
  const chosen = new Set(partitions.filter(isChosen).map(({ topic, partition }) => `${topic} ${partition}`));
  const follows = (each: PlacedPartition): boolean =>
    isChosen(each) && chosen.has(`${each.priorityOf} ${each.partition}`);
  const change = (layout: Layout): void => {
    for (const planned of layout.planned) {
      if (!isChosen(planned.from)) continue;
      while (planned.replicas.length < factor) {
        const ideal = layout.bestHost(planned, undefined, { ignoresRoom: true });
        if (ideal === undefined) throw tooFew(planned, factor);
        const host = layout.bestHost(planned);
        if (
          host === undefined ||
          layout.colocationPenalty(planned, host) > layout.colocationPenalty(planned, ideal)
        )
          break;
        layout.add(planned, host);
      }
      while (planned.replicas.length > factor) {
        const worth = (id: number) => [
          isDown(id) ? 0 : 1,
          -layout.colocationPenalty(planned, id),
          -layout.load(id),
        ];
        const [least] = [...planned.replicas].reverse().sort((a, b) => compare(worth(a), worth(b)));
        layout.remove(planned, least ?? -1);
      }
    }
  };
  return plan(partitions, hosts, change, { follows });
}

/**
 * Replaces the replicas of dead nodes. A second copy in a rack is better than none, but one on the same machine would
 * only hide the risk. A partition without a leader has no source for a copy, and must wait for its replicas.
 */
export function replaceDead(
  partitions: readonly PlacedPartition[],
  hosts: readonly Host[],
  dead: readonly number[],
): Move[] {
  const isDead = (id: number): boolean => dead.includes(id);
  return plan(partitions, hosts, (layout) => {
    for (const planned of layout.planned.filter(({ from }) => !from.isOffline))
      for (const id of planned.replicas.filter(isDead)) {
        const kept = { from: planned.from, replicas: planned.replicas.filter((other) => !isDead(other)) };
        const host = layout.bestHost(kept);
        if (host !== undefined && layout.colocationPenalty(kept, host) < SAME_MACHINE)
          layout.replace(planned, id, host);
      }
  });
}

/** Moves replicas that share a rack or machine to some nodes that have returned. Nothing else moves. */
export function spreadTo(
  partitions: readonly PlacedPartition[],
  hosts: readonly Host[],
  returned: readonly number[],
): Move[] {
  const targets = hosts.map((host) =>
    returned.includes(host.id) ? host : { ...host, acceptsReplicas: false },
  );
  return plan(partitions, targets, (layout) => {
    for (const planned of layout.planned) spreadOut(layout, planned);
  });
}

/** Returns the hosts with the room that is left once the moves have started. */
export function afterCopies(hosts: readonly Host[], moves: readonly Move[]): Host[] {
  const volumes = new Map(hosts.map(({ id, disk }) => [id, disk?.volume]));
  const incoming = new Map<string | undefined, number>();
  for (const { from, replicas } of moves)
    for (const volume of replicas.filter((id) => !holds(from, id)).map((id) => volumes.get(id)))
      incoming.set(volume, (incoming.get(volume) ?? 0) + from.sizeBytes);
  return hosts.map(({ disk, ...host }) => ({
    ...host,
    disk: disk && { ...disk, roomBytes: disk.roomBytes - (incoming.get(disk.volume) ?? 0) },
  }));
}

/** Assigns partitions to the given nodes, rotating the preferred leader from one partition to the next. */
export function assign(partitions: readonly PlacedPartition[], replicas: readonly number[]): Move[] {
  return partitions
    .map((from, i) => {
      const first = i % replicas.length;
      return { from, replicas: [...replicas.slice(first), ...replicas.slice(0, first)] };
    })
    .filter(isChange);
}

/** Returns the partitions as they are after the moves. */
export function afterMoves(
  partitions: readonly PlacedPartition[],
  moves: readonly Move[],
): PlacedPartition[] {
  const targets = new Map(moves.map(({ from, replicas }) => [from, replicas]));
  return partitions.map((each) => {
    const replicas = targets.get(each);
    return replicas ? { ...each, replicas } : each;
  });
}

/** Returns the moves between two placements that list the same partitions in the same order. */
export function movesBetween(before: readonly PlacedPartition[], after: readonly PlacedPartition[]): Move[] {
  return before.map((from, i) => ({ from, replicas: (after[i] ?? from).replicas })).filter(isChange);
}

interface PlanOptions {
  readonly follows?: (priority: PlacedPartition) => boolean;
  readonly movesMax?: number | undefined;
}

/**
 * Runs a planner, for which the priorities of a queue are one partition if they are on the same nodes. The controller
 * would undo their separation if the queue has limits per key.
 */
function plan(
  partitions: readonly PlacedPartition[],
  hosts: readonly Host[],
  change: (layout: Layout) => void,
  { follows = () => true, movesMax }: PlanOptions = {},
): Move[] {
  const queues = new Set(partitions.map(({ priorityOf }) => priorityOf));
  const keyOf = (each: PlacedPartition): unknown =>
    each.priorityOf || queues.has(each.topic)
      ? `${each.priorityOf && follows(each) ? each.priorityOf : each.topic} ${each.partition} ${each.replicas.toSorted()}`
      : each;
  const keys = partitions.map(keyOf);
  const units = new Map<unknown, PlacedPartition>();
  partitions.forEach((each, at) => {
    const other = units.get(keys[at]);
    const sizeBytes = each.sizeBytes + (other?.sizeBytes ?? 0);
    units.set(keys[at], other ? { ...(each.priorityOf ? other : each), sizeBytes } : each);
  });
  const layout = new Layout([...units.values()], hosts, movesMax);
  change(layout);
  const planned = new Map(Array.from(units.keys(), (key, at) => [key, layout.planned[at]]));
  return partitions.flatMap((from, at) => {
    const unit = planned.get(keys[at]);
    const move = unit && isChange(unit) ? { from, replicas: unit.replicas } : undefined;
    return move && isChange(move) ? move : [];
  });
}

function isChange({ from, replicas }: Move): boolean {
  return replicas.length !== from.replicas.length || replicas.some((id, i) => id !== from.replicas[i]);
}

function tooFew({ from: { topic, partition } }: Planned, factor: number): Error {
  return new KafkaError(
    'INVALID_REPLICATION_FACTOR',
    `too few nodes are up for ${factor} replicas of ${topic}-${partition}: start more, or lower its replication factor`,
  );
}
