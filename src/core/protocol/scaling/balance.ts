/**
 * Evens out a layout by queue owners, bytes, replica counts and leaders. No measure is improved at the cost of an
 * earlier one, so the search ends, and a second search finds nothing to move.
 */

import { holds, type Layout, type Planned, weightOf } from './layout.ts';

/** A difference of this share of the mean size is not worth a copy. */
const BYTES_TOLERANCE = 0.1;
/** A move must narrow the difference between two nodes, and not just reverse it. */
const GAP_PER_MOVED_BYTE = 1.25;
/** Comparing all topics for every move would take minutes with tens of thousands, during which the controller stalls. */
const TOPICS_COMPARED_MAX = 64;

export function balance(layout: Layout): void {
  const { planned } = layout;
  const large = planned.filter((each) => weightOf(each) > 0).sort((a, b) => weightOf(b) - weightOf(a));
  const owners = planned.filter(({ from }) => from.ownsQueue).sort((a, b) => weightOf(a) - weightOf(b));
  relieve(layout);
  for (const each of planned) spreadOut(layout, each);
  evenOwners(layout, owners);
  // Moves that also spread a topic go first, so that a busy topic does not end up on the new nodes alone.
  const improves = () =>
    [2, 1, undefined].some((topicGap) => evenBytes(layout, large, topicGap)) || evenCounts(layout);
  while (!layout.isFull && improves()) {}
  if (layout.isFull) return;
  evenLeaders(layout, large, ({ from }) => !from.ownsQueue);
  evenLeaders(layout, planned, (each) => !each.from.ownsQueue && weightOf(each) === 0);
}

/** Moves the largest replicas off the volumes that are above the ceiling, until those will be below it. */
function relieve(layout: Layout): void {
  const freed = new Map<string, number>();
  for (const { id, disk } of layout.eligibleHosts()) {
    if (!disk?.excessBytes) continue;
    const held = layout.planned.filter(({ from, replicas }) => from.sizeBytes > 0 && replicas.includes(id));
    // Partitions that have not moved yet go first, so that each keeps most of its replicas.
    const moved = ({ from, replicas }: Planned) => replicas.filter((each) => !holds(from, each)).length;
    for (const planned of held.sort((a, b) => moved(a) - moved(b) || b.from.sizeBytes - a.from.sizeBytes)) {
      const freedBytes = freed.get(disk.volume) ?? 0;
      if (freedBytes >= disk.excessBytes) break;
      const to = layout.bestHost(planned, id);
      if (to === undefined || !mayReplace(layout, planned, id, to)) continue;
      layout.replace(planned, id, to);
      freed.set(disk.volume, freedBytes + planned.from.sizeBytes);
    }
  }
}

/** True if a replica can move without a loss of fault isolation, and without changing the owner of a queue. */
function canMove(layout: Layout, planned: Planned, from: number, to: number): boolean {
  const isOwner = planned.from.ownsQueue && planned.replicas[0] === from;
  return !isOwner && !planned.replicas.includes(to) && mayReplace(layout, planned, from, to);
}

/** True if the target has room, and is no closer to the other replicas. */
const mayReplace = (layout: Layout, planned: Planned, from: number, to: number): boolean =>
  layout.fits(planned, to) &&
  layout.colocationPenalty(planned, to, from) <= layout.colocationPenalty(planned, from);

/** An owner does all the work of its queue, so unlike other leaders it is worth a copy. */
function evenOwners(layout: Layout, owners: readonly Planned[]): void {
  evenLeaders(layout, owners);
  const eligible = new Set(layout.eligibleHosts().map(({ id }) => id));
  evenLeaders(layout, owners, undefined, (planned, to) => {
    const from = planned.replicas.find((id) => eligible.has(id) && mayReplace(layout, planned, id, to));
    if (from !== undefined) layout.replace(planned, from, to);
    return from !== undefined;
  });
}

/**
 * Moves at most one replica of each large partition to an emptier node. Returns false if nothing moved.
 * @param topicGap allows only moves across the mean size, to a node with this many fewer replicas of the topic
 */
function evenBytes(layout: Layout, large: readonly Planned[], topicGap: number | undefined): boolean {
  const ids = layout.eligibleHosts().map(({ id }) => id);
  const mean = ids.reduce((sum, id) => sum + layout.bytes(id), 0) / ids.length;
  const helps = (planned: Planned, from: number, to: number): boolean => {
    const [more, less] = [layout.bytes(from), layout.bytes(to)];
    if (more - less < Math.max(mean * BYTES_TOLERANCE, weightOf(planned) * GAP_PER_MOVED_BYTE)) return false;
    if (topicGap === undefined) return true;
    const { topic } = planned.from;
    return (
      more > mean && less < mean && layout.topicLoad(topic, from) - layout.topicLoad(topic, to) >= topicGap
    );
  };
  let hasMoved = false;
  for (const planned of large) {
    if (layout.isFull) break;
    ids.sort((a, b) => layout.bytes(a) - layout.bytes(b) || a - b);
    for (const from of ids.filter((id) => planned.replicas.includes(id)).reverse()) {
      const to = ids.find((id) => helps(planned, from, id) && canMove(layout, planned, from, id));
      if (to === undefined) continue;
      layout.replace(planned, from, to);
      hasMoved = true;
      break;
    }
  }
  return hasMoved;
}

/** Moves replicas that share a rack or machine to a rack or machine that the partition does not use yet. */
export function spreadOut(layout: Layout, planned: Planned): void {
  for (const id of [...planned.replicas].reverse()) {
    if (layout.colocationPenalty(planned, id) === 0) continue;
    const host = layout.bestHost(planned, id);
    if (host === undefined) return;
    const replicas = planned.replicas.map((each) => (each === id ? host : each));
    if (layout.spread(replicas) > layout.spread(planned.replicas)) layout.replace(planned, id, host);
  }
}

/** Moves replicas from the most loaded nodes to the least loaded. Returns false if nothing moved. */
function evenCounts(layout: Layout): boolean {
  // Node pairs between which no replica can move, usually because of rack constraints. Other moves rarely
  // change that, so these pairs are skipped until the next pass.
  const stuck = new Set<string>();
  const cursors: Cursors = new Map();
  let hasMoved = false;
  while (!layout.isFull && moveOne(layout, stuck, cursors)) hasMoved = true;
  return hasMoved;
}

/** Where the search among the topics of a node continues, by node id. */
type Cursors = Map<number, Iterator<[string, ReadonlySet<Planned>]>>;

function moveOne(layout: Layout, stuck: Set<string>, cursors: Cursors): boolean {
  const eligibleHosts = layout.eligibleHosts();
  for (const { id: to } of eligibleHosts) {
    for (const { id: from } of eligibleHosts.toReversed()) {
      if (layout.load(from) - layout.load(to) < 2) break;
      const pair = `${from} ${to}`;
      if (stuck.has(pair)) continue;
      const planned = bestToMove(layout, from, to, cursors);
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
function bestToMove(layout: Layout, from: number, to: number, cursors: Cursors): Planned | undefined {
  const topics = layout.heldBy(from);
  let cursor = (topics.size > TOPICS_COMPARED_MAX && cursors.get(from)) || topics.entries();
  let best: Planned | undefined;
  let bestUnevenness = Number.NEGATIVE_INFINITY;
  for (let seen = 0; seen < topics.size && !(best && seen >= TOPICS_COMPARED_MAX); seen++) {
    let next = cursor.next();
    if (next.done) {
      cursor = topics.entries();
      next = cursor.next();
    }
    const [topic, held] = next.value as [string, ReadonlySet<Planned>];
    const unevenness = held.size - layout.topicLoad(topic, to);
    if (held.size === 0 || unevenness <= bestUnevenness) continue;
    const smallest = smallestToMove(layout, held, from, to);
    if (smallest) [best, bestUnevenness] = [smallest, unevenness];
  }
  cursors.set(from, cursor);
  return best;
}

/** Returns the smallest partition that can move to `to` without widening the difference in bytes. */
function smallestToMove(
  layout: Layout,
  held: ReadonlySet<Planned>,
  from: number,
  to: number,
): Planned | undefined {
  let smallest: Planned | undefined;
  for (const planned of held) {
    if (smallest && planned.from.sizeBytes >= smallest.from.sizeBytes) continue;
    const keepsBytesEven = weightOf(planned) <= Math.max(0, layout.bytes(from) - layout.bytes(to));
    if (keepsBytesEven && canMove(layout, planned, from, to)) smallest = planned;
    if (smallest?.from.sizeBytes === 0) break;
  }
  return smallest;
}

/**
 * Balances the preferred leaders of some partitions by reordering their replicas, which copies no data.
 * @param copyTo gives a node a replica so that it can lead, or returns false
 */
export function evenLeaders(
  layout: Layout,
  counted: readonly Planned[],
  mayChange: (planned: Planned) => boolean = () => true,
  copyTo: (planned: Planned, id: number) => boolean = () => false,
): void {
  const leads = new Map(layout.eligibleHosts().map(({ id }) => [id, 0]));
  const ids = [...leads.keys()];
  const count = (id: number): number => leads.get(id) ?? 0;
  const add = (id: number, change: number): void => {
    if (leads.has(id)) leads.set(id, count(id) + change);
  };
  for (const { replicas } of counted) add(replicas[0] ?? -1, 1);
  for (let isEven = false; !isEven;) {
    isEven = true;
    for (const planned of counted.filter(mayChange)) {
      const { replicas } = planned;
      const [first = -1] = replicas;
      const next = ids
        .filter((id) => count(first) - count(id) >= 2)
        .sort((a, b) => count(a) - count(b))
        .find((id) => replicas.includes(id) || copyTo(planned, id));
      if (next === undefined) continue;
      replicas[replicas.indexOf(next)] = replicas[0] ?? next;
      replicas[0] = next;
      add(first, -1);
      add(next, 1);
      isEven = false;
    }
  }
}
