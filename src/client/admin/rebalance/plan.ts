/**
 * Pure functions that plan partition reassignments. They preserve the replication factor unless it is being
 * changed, spread replicas over racks and machines, and copy as little data as possible.
 */

import { KafkaError } from '../../../protocol/errors.ts';
import { compare, type Host, Layout, type PlacedPartition, type Planned } from './layout.ts';

/** A partition and its target replicas. */
export interface Move {
  readonly from: PlacedPartition;
  readonly replicas: readonly number[];
}

/** Spreads replicas and preferred leaders evenly over all nodes that accept replicas. */
export function rebalance(partitions: readonly PlacedPartition[], hosts: readonly Host[]): Move[] {
  const layout = new Layout(partitions, hosts);
  for (const planned of layout.planned) spreadOut(layout, planned);
  while (evenOut(layout)) {}
  evenLeaders(layout.planned, hosts);
  return movesOf(layout);
}

/** Moves all replicas off a node. @throws KafkaError if too few nodes remain for a partition */
export function drain(
  partitions: readonly PlacedPartition[],
  hosts: readonly Host[],
  leaving: number,
): Move[] {
  const layout = new Layout(
    partitions,
    hosts.map((host) => (host.id === leaving ? { ...host, acceptsReplicas: false } : host)),
  );
  // Place the largest partitions first, so that the smaller ones can even out the result.
  const held = [...layout.heldBy(leaving).values()].flatMap((ofTopic) => [...ofTopic]);
  held.sort((a, b) => b.from.sizeBytes - a.from.sizeBytes);
  for (const planned of held) {
    const host = layout.bestHost(planned, leaving);
    if (host === undefined) throw tooFew(planned, planned.replicas.length);
    layout.replace(planned, leaving, host);
  }
  evenLeaders(held, hosts);
  return movesOf(layout);
}

/** Changes the replication factor of the selected partitions. @throws KafkaError if there are too few nodes */
export function changeFactor(
  partitions: readonly PlacedPartition[],
  hosts: readonly Host[],
  isChosen: (partition: PlacedPartition) => boolean,
  factor: number,
): Move[] {
  const layout = new Layout(partitions, hosts);
  const isDown = (id: number) => !hosts.some((host) => host.id === id && host.acceptsReplicas);
  for (const planned of layout.planned) {
    if (!isChosen(planned.from)) continue;
    while (planned.replicas.length < factor) {
      const host = layout.bestHost(planned);
      if (host === undefined) throw tooFew(planned, factor);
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
  return movesOf(layout);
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

/** Moves replicas that share a rack or machine to a rack or machine that the partition does not use yet. */
function spreadOut(layout: Layout, planned: Planned): void {
  for (const id of [...planned.replicas].reverse()) {
    if (layout.colocationPenalty(planned, id) === 0) continue;
    const host = layout.bestHost(planned, id);
    if (host === undefined) return;
    const replicas = planned.replicas.map((each) => (each === id ? host : each));
    if (layout.spread(replicas) > layout.spread(planned.replicas)) layout.replace(planned, id, host);
  }
}

/** Moves replicas from the most loaded nodes to the least loaded. Returns false if nothing moved. */
function evenOut(layout: Layout): boolean {
  // Node pairs between which no replica can move, usually because of rack constraints. Other moves rarely
  // change that, so these pairs are skipped until the next pass.
  const stuck = new Set<string>();
  let hasMoved = false;
  while (moveOne(layout, stuck)) hasMoved = true;
  return hasMoved;
}

function moveOne(layout: Layout, stuck: Set<string>): boolean {
  const eligibleHosts = layout.eligibleHosts();
  for (const { id: to } of eligibleHosts) {
    for (const { id: from } of eligibleHosts.toReversed()) {
      if (layout.load(from) - layout.load(to) < 2) break;
      const pair = `${from} ${to}`;
      if (stuck.has(pair)) continue;
      const planned = bestToMove(layout, from, to);
      if (!planned) {
        stuck.add(pair);
        continue;
      }
      layout.replace(planned, from, to);
      return true;
    }
  }
  return false;
}

/** Chooses the smallest movable partition of the topic that is most unbalanced between the two nodes. */
function bestToMove(layout: Layout, from: number, to: number): Planned | undefined {
  let best: Planned | undefined;
  let bestUnevenness = Number.NEGATIVE_INFINITY;
  for (const [topic, held] of layout.heldBy(from)) {
    const unevenness = held.size - layout.topicLoad(topic, to);
    if (held.size === 0 || unevenness <= bestUnevenness) continue;
    const smallest = smallestToMove(layout, held, from, to);
    if (smallest) [best, bestUnevenness] = [smallest, unevenness];
  }
  return best;
}

/** Returns the smallest partition that is not yet on `to` and can move there without losing fault isolation. */
function smallestToMove(
  layout: Layout,
  held: ReadonlySet<Planned>,
  from: number,
  to: number,
): Planned | undefined {
  let smallest: Planned | undefined;
  for (const planned of held) {
    if (smallest && planned.from.sizeBytes >= smallest.from.sizeBytes) continue;
    if (planned.replicas.includes(to)) continue;
    if (layout.colocationPenalty(planned, to, from) <= layout.colocationPenalty(planned, from))
      smallest = planned;
  }
  return smallest;
}

/** Balances preferred leadership by reordering replicas, which copies no data. */
function evenLeaders(planned: readonly Planned[], hosts: readonly Host[]): void {
  const leads = new Map(hosts.filter(({ acceptsReplicas }) => acceptsReplicas).map(({ id }) => [id, 0]));
  const count = (id: number | undefined) => (id === undefined ? 0 : (leads.get(id) ?? 0));
  const add = (id: number, change: number) => {
    if (leads.has(id)) leads.set(id, count(id) + change);
  };
  for (const { replicas } of planned) add(replicas[0] ?? -1, 1);
  for (let isEven = false; !isEven; ) {
    isEven = true;
    for (const { replicas } of planned) {
      const [first = -1, ...others] = replicas;
      const next = others.filter((id) => leads.has(id)).sort((a, b) => count(a) - count(b))[0];
      if (next === undefined || count(first) - count(next) < 2) continue;
      replicas[replicas.indexOf(next)] = first;
      replicas[0] = next;
      add(first, -1);
      add(next, 1);
      isEven = false;
    }
  }
}

function movesOf({ planned }: Layout): Move[] {
  return planned.filter(isChange).map(({ from, replicas }) => ({ from, replicas }));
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
