/** Chooses the next step for a cluster that would not tolerate a failure. Each command that it names works in that state. */

import { type Impacts, machineOf, type NodeState, type Redundancy } from './failure-impact.ts';

/** Three voters, and three replicas of which two must be in sync, tolerate a failure only in this many places. */
const PLACES_MIN = 3;
const SCALE = 'run "odradek cluster scale"';

const nodesText = (ids: readonly number[]): string => `node${ids.length > 1 ? 's' : ''} ${ids.join(', ')}`;
const idsOf = (nodes: readonly NodeState[]): number[] => nodes.map(({ id }) => id);
const machineCount = (nodes: readonly NodeState[]): number => new Set(nodes.map(machineOf)).size;
const rackCount = (nodes: readonly NodeState[]): number => new Set(nodes.map(({ rack }) => rack)).size;
const usableOf = ({ nodes }: Redundancy): NodeState[] => nodes.filter((each) => each.isUp && !each.isDrained);
const partitionsOf = ({ topics }: Redundancy) => topics.flatMap(({ partitions }) => partitions);

/** Returns what is wrong apart from the impacts, and the next step. It is empty only if the cluster tolerates a failure. */
export function failureAdvice(state: Redundancy, { impacts, domainImpacts }: Impacts): string[] {
  const offline = partitionsOf(state).filter(({ isOffline }) => isOffline).length;
  const advice = offline > 0 ? [`Partitions that are already offline: ${offline}.`] : [];
  const full = idsOf(state.nodes.filter(({ isDiskFull }) => isDiskFull));
  const stopped = partitionsOf(state).filter(
    ({ replicas, isr, minIsr, isOffline }) =>
      !isOffline &&
      replicas.some((id) => full.includes(id)) &&
      isr.filter((id) => !full.includes(id)).length < minIsr,
  ).length;
  if (stopped > 0) advice.push(`Partitions that already reject writes because of full disks: ${stopped}.`);
  if (impacts.length === 0 && domainImpacts.length === 0) return advice;
  const isAboutRacks = impacts.length === 0 && domainImpacts.every(({ domain }) => domain === 'rack');
  const failure = impacts.length > 0 ? 'a failure' : `the failure of a ${isAboutRacks ? 'rack' : 'machine'}`;
  const remedy =
    forDownNodes(state) ??
    forFaultyNodes(state) ??
    forMissingMachines(state) ??
    (isAboutRacks ? forMissingRacks(state) : undefined) ??
    forStrictTopics(state, (isAboutRacks ? rackCount : machineCount)(usableOf(state))) ??
    forUnfinishedCopies(state) ??
    SCALE;
  return [...advice, `To tolerate ${failure}, ${remedy}.`];
}

/** `cluster scale` rejects a cluster with a node that is down, and `cluster remove` needs a source and room for each replica. */
function forDownNodes(state: Redundancy): string | undefined {
  // A degraded node can be fenced while it runs, but a full disk fences none.
  const down = idsOf(
    state.nodes.filter(({ isUp, isDegraded, isDiskFull }) => !isUp && (!isDegraded || isDiskFull)),
  );
  if (down.length === 0) return undefined;
  const held = partitionsOf(state).filter(({ replicas }) => replicas.some((id) => down.includes(id)));
  const start = `start ${nodesText(down)}`;
  if (held.some(({ isOffline }) => isOffline)) return `${start}, without which partitions stay offline`;
  const usable = usableOf(state);
  const factor = partitionsOf(state).reduce((max, { replicas }) => Math.max(max, replicas.length), 0);
  const missing = Math.max(factor - usable.length, PLACES_MIN - machineCount(usable));
  const remove = `run "odradek cluster remove ${down.join(' ')}"`;
  if (missing > 0) return `${start}, or start ${missing} new node${missing > 1 ? 's' : ''} and ${remove}`;
  return held.length > 0
    ? `${start}, or ${remove}`
    : `${remove}, or ${start} again. No replicas are left on ${nodesText(down)}`;
}

function forFaultyNodes({ nodes, lostVoters = [] }: Redundancy): string | undefined {
  if (lostVoters.length > 0)
    return `remove voter ${lostVoters.join(', ')}, which lost its disk, and add it again with "odradek quorum"`;
  const full = nodes.filter(({ isDiskFull }) => isDiskFull);
  const spare = nodes.filter(({ isUp, isDiskFull, isDrained }) => isUp && !isDiskFull && !isDrained);
  if (full.length > 0) {
    // With no more racks than replicas, a replica can move only within its rack.
    const racks = new Set(rackCount(nodes) <= PLACES_MIN ? full.flatMap(({ rack }) => rack ?? []) : []);
    const lacking = [...racks].filter((rack) => !spare.some((each) => each.rack === rack));
    const more = machineCount(spare) >= PLACES_MIN ? SCALE : `start more nodes and ${SCALE}`;
    const place = lacking.length > 1 ? `each of the racks ${lacking.join(', ')}` : `rack ${lacking[0]}`;
    const move = lacking.length > 0 && rackCount(nodes) > 1 ? `start a node in ${place} and ${SCALE}` : more;
    return `free disk space on ${nodesText(idsOf(full))}, or ${move}`;
  }
  const degraded = idsOf(nodes.filter(({ isDegraded }) => isDegraded));
  return degraded.length > 0 ? `repair the degraded ${nodesText(degraded)}` : undefined;
}

function forMissingMachines(state: Redundancy): string | undefined {
  const usable = usableOf(state);
  const missing = PLACES_MIN - machineCount(usable);
  if (missing <= 0) return undefined;
  const machines = new Set(usable.map(machineOf));
  const drained = state.nodes.find((node) => node.isDrained && !machines.has(machineOf(node)));
  if (drained)
    return `undo the drain with "odradek cluster add ${drained.id}", or start a new node, and ${SCALE}`;
  if (machines.size === usable.length) return `grow to three nodes and ${SCALE}`;
  return `start ${missing > 1 ? `nodes on ${missing} more machines` : 'a node on another machine'} and ${SCALE}`;
}

function forMissingRacks(state: Redundancy): string | undefined {
  const usable = usableOf(state);
  const unknown = idsOf(usable.filter(({ rack }) => rack === null));
  if (unknown.length > 0) return `restart ${nodesText(unknown)} with a "rack" in the config, and ${SCALE}`;
  if (rackCount(usable) >= PLACES_MIN) return undefined;
  const drained = state.nodes.find(
    ({ rack, isDrained }) => isDrained && rack !== null && !usable.some((each) => each.rack === rack),
  );
  return drained
    ? `undo the drain with "odradek cluster add ${drained.id}", or start a new node in rack ${drained.rack}, and ${SCALE}`
    : `start nodes until there are three racks, and ${SCALE}`;
}

/** More replicas help a topic with fewer than three, but `cluster scale` adds none beyond that. */
function forStrictTopics({ topics }: Redundancy, places: number): string | undefined {
  const strict = topics.flatMap(({ name, isHidden, partitions }) => {
    const survivors = (factor: number) => factor - Math.ceil(factor / places);
    const found = partitions.find(
      ({ replicas, minIsr }) => replicas.length >= PLACES_MIN && minIsr > survivors(replicas.length),
    );
    return found ? { name, isHidden, minIsrMax: survivors(found.replicas.length) } : [];
  });
  if (strict.length === 0) return undefined;
  const named = strict.find(({ isHidden }) => !isHidden);
  const lower = 'lower min.insync.replicas below the replication factor in topics';
  return named
    ? `${lower} such as ${named.name}: run "odradek topics alter ${named.name} --config min.insync.replicas=${named.minIsrMax}"`
    : `${lower} that this principal may not describe`;
}

function forUnfinishedCopies(state: Redundancy): string | undefined {
  const partitions = partitionsOf(state);
  if (partitions.some(({ isMoving }) => isMoving)) return 'wait until the moves in progress have finished';
  const behind = new Set(
    partitions.flatMap(({ replicas, isr, isOffline }) =>
      isOffline ? [] : replicas.filter((id) => !isr.includes(id)),
    ),
  );
  const ids = [...behind].sort((a, b) => a - b);
  return ids.length > 0 ? `wait until the replicas on ${nodesText(ids)} are in sync` : undefined;
}
