/**
 * Pure functions that plan all changes with which a cluster grows or shrinks. A plan depends only on the present
 * state, so an operation resumes by planning again.
 */

import { KafkaError } from '../errors/errors.ts';
import type { ClusterState } from './cluster-state.ts';
import { rebalanceAroundFullDisks } from './full-disks.ts';
import { type Host, machineCount, type PlacedPartition } from './layout.ts';
import { afterCopies, afterMoves, changeFactor, drain, type Move, movesBetween } from './plan.ts';
import { resizeVoters, targetVoters } from './voters.ts';

export const DEFAULT_FACTOR = 'default.replication.factor';
export const MIN_ISR = 'min.insync.replicas';
const USUAL_FACTOR = 3;

/** A value that is set applies exactly. The others follow from the number of machines, and are only raised. */
interface Target {
  readonly factor?: number | undefined;
  readonly minIsr?: number | undefined;
  readonly voters?: number | undefined;
}

export interface ClusterPlan {
  readonly voters: readonly number[];
  /** The cluster-wide configs to set. */
  readonly defaults: Readonly<Record<string, number>>;
  readonly moves: readonly Move[];
  readonly minIsrs: readonly { readonly topic: string; readonly from: number; readonly to: number }[];
  /** The partitions that stay short of the goal after the moves, because no node has room for them. */
  readonly unplaced: readonly PlacedPartition[];
}

/**
 * Plans the way to a target on the nodes that accept replicas.
 * @param balancedMax the number of moves after which balancing stops
 * @throws KafkaError if the target cannot be reached
 */
export function planScale(
  state: ClusterState,
  target: Target,
  balancedMax = Number.POSITIVE_INFINITY,
): ClusterPlan {
  const { hosts, partitions } = state;
  const down = hosts.find(({ isDown }) => isDown);
  if (down) throw impossible(`node ${down.id} is down: start it, or run "odradek cluster remove ${down.id}"`);
  const usable = hosts.filter(({ acceptsReplicas }) => acceptsReplicas);
  const machines = machineCount(usable);
  const configured = state.defaults.map((each) => each.factor).filter((each) => each <= usable.length);
  const factor = target.factor ?? Math.max(1, Math.min(USUAL_FACTOR, machines), ...configured);
  const needed = Math.max(factor, target.voters ?? 0);
  if (needed > usable.length)
    throw impossible(
      `the target requires ${needed} nodes that are not drained, but there are ${usable.length}: start more`,
    );
  if ((target.minIsr ?? 0) > factor)
    throw impossible(`${MIN_ISR} cannot exceed the replication factor, which is ${factor}`);

  const isChosen = ({ replicas }: PlacedPartition): boolean =>
    target.factor !== undefined || replicas.length < factor;
  const copies = changeFactor(partitions, hosts, isChosen, factor);
  const copied = afterMoves(partitions, copies);
  const grown = { ...state, partitions: copied, hosts: afterCopies(hosts, copies) };
  const placed = balancedMax > 0 ? afterMoves(copied, rebalanceAroundFullDisks(grown, balancedMax)) : copied;
  const moves = movesBetween(partitions, placed);
  const minIsrOf: MinIsrRule = (value, isLowered) =>
    target.minIsr ?? Math.max(usualMinIsr(factor), isLowered ? withSpare(value, factor) : value);
  const defaultFactor = target.factor ?? Math.max(factor, ...state.defaults.map((each) => each.factor));
  return {
    voters: targetVoters(state.voters, hosts, target.voters),
    defaults: changedDefaults(state, defaultFactor, minIsrOf),
    moves: possible(moves, hosts),
    minIsrs: changedMinIsrs(state, moves, minIsrOf),
    unplaced: placed.filter(({ replicas }) => replicas.length < factor),
  };
}

/**
 * Plans the removal of nodes. Other nodes take over their replicas and votes.
 * @param factorMax the replication factor to which higher ones are lowered
 * @throws KafkaError if the remaining nodes cannot do so
 */
export function planRemoval(
  state: ClusterState,
  leaving: readonly number[],
  factorMax = Number.POSITIVE_INFINITY,
): ClusterPlan {
  const { partitions } = state;
  const hosts = state.hosts.map((host) =>
    leaving.includes(host.id) ? { ...host, acceptsReplicas: false } : host,
  );
  const usable = hosts.filter(({ acceptsReplicas }) => acceptsReplicas);
  if (usable.length === 0) throw impossible('no running node would remain');
  const defaultFactor = Math.max(...state.defaults.map(({ factor }) => factor));
  const highest = partitions.reduce((max, { replicas }) => Math.max(max, replicas.length), defaultFactor);
  const needed = Math.min(highest, factorMax);
  if (needed > usable.length)
    throw impossible(
      `the replication factor ${needed} requires ${needed} running nodes, but ${usable.length} would remain: ` +
        `start another node first, or accept fewer replicas with --replication-factor ${usable.length}`,
    );

  const isAbove = ({ replicas }: PlacedPartition): boolean => replicas.length > factorMax;
  const lowered = afterMoves(partitions, changeFactor(partitions, hosts, isAbove, factorMax));
  const drained = afterMoves(lowered, drain(lowered, hosts, ...leaving));
  const moves = movesBetween(partitions, drained);
  // A node keeps its replica until the move that removes it completes, so that move must be possible too.
  const ongoing = drained.filter(({ removing }) => removing?.some((id) => leaving.includes(id)));
  possible(
    ongoing.map((from) => ({ from, replicas: from.replicas })),
    hosts,
  );
  const minIsrOf: MinIsrRule = (value, isLowered) => (isLowered ? withSpare(value, factorMax) : value);
  const staying = state.voters.filter((id) => !leaving.includes(id));
  const candidates = new Set([...staying, ...usable.map(({ id }) => id)]);
  const seats = Math.min(state.voters.length, candidates.size);
  // A voter that makes the number even would tolerate no further failure.
  const voters = resizeVoters(staying, hosts, Math.max(staying.length, seats % 2 === 0 ? seats - 1 : seats));
  const down = voters.filter((voter) => !hosts.some(({ id, isDown }) => id === voter && !isDown));
  if (down.length >= voters.length / 2)
    throw impossible(
      `the voters ${voters.join(', ')} would have no majority while node ${down.join(', ')} is down: start that node, or remove it too`,
    );
  return {
    voters,
    defaults: defaultFactor > factorMax ? changedDefaults(state, factorMax, minIsrOf) : {},
    moves: possible(moves, hosts),
    minIsrs: changedMinIsrs(state, moves, minIsrOf),
    unplaced: drained.filter(({ replicas }) => replicas.some((id) => leaving.includes(id))),
  };
}

/** Returns the new `min.insync.replicas` for an old one. `isLowered` is true if the replication factor falls. */
type MinIsrRule = (value: number, isLowered: boolean) => number;

const usualMinIsr = (factor: number): number => (factor >= USUAL_FACTOR ? 2 : 1);
/** Lowers a minimum so that writes continue while one replica is down. */
const withSpare = (minIsr: number, factor: number): number => Math.max(1, Math.min(minIsr, factor - 1));
const impossible = (reason: string): KafkaError => new KafkaError('INVALID_REPLICA_ASSIGNMENT', reason);

/**
 * Returns the topics whose minimum will require all replicas, because it rises, or because they gain replicas and the
 * old factor had capped it. A partition that a later plan gives more replicas does not count.
 */
export function topicsWithoutSpare(state: ClusterState, { moves, minIsrs, unplaced }: ClusterPlan): string[] {
  const raised = new Set(minIsrs.flatMap(({ topic, from, to }) => (to > from ? topic : [])));
  const planned = new Map([...state.minIsrs, ...minIsrs.map(({ topic, to }) => [topic, to] as const)]);
  const unfinished = new Set(unplaced.map(({ topic }) => topic));
  const targets = new Map(moves.map(({ from, replicas }) => [from, replicas]));
  const strict = state.partitions.filter((each) => {
    const { length } = targets.get(each) ?? each.replicas;
    const isChanged = raised.has(each.topic) || length > each.replicas.length;
    return isChanged && !unfinished.has(each.topic) && (planned.get(each.topic) ?? 1) >= length;
  });
  return [...new Set(strict.map(({ topic }) => topic))];
}

function changedDefaults(
  { defaults }: ClusterState,
  factor: number,
  rule: MinIsrRule,
): ClusterPlan['defaults'] {
  const minIsrs = defaults.map(({ minIsr }) => minIsr ?? usualMinIsr(factor));
  const minIsr = rule(
    Math.max(...minIsrs),
    defaults.some((each) => each.factor > factor),
  );
  return {
    ...(defaults.some((each) => each.factor !== factor) && { [DEFAULT_FACTOR]: factor }),
    ...(minIsrs.some((each) => each !== minIsr) && { [MIN_ISR]: minIsr }),
  };
}

function changedMinIsrs(
  { minIsrs }: ClusterState,
  moves: readonly Move[],
  rule: MinIsrRule,
): ClusterPlan['minIsrs'] {
  const lowered = new Set(
    moves.flatMap(({ from, replicas }) => (replicas.length < from.replicas.length ? from.topic : [])),
  );
  return Array.from(minIsrs, ([topic, from]) => ({ topic, from, to: rule(from, lowered.has(topic)) })).filter(
    ({ from, to }) => from !== to,
  );
}

/** Returns the moves. @throws KafkaError if one of them would never complete */
function possible(moves: readonly Move[], hosts: readonly Host[]): readonly Move[] {
  for (const { from, replicas } of moves) {
    const name = `${from.topic}-${from.partition}`;
    if (from.isOffline)
      throw impossible(
        `${name} has no leader from which to copy it: start node ${[...(from.removing ?? []), ...from.replicas].join(' or ')}, or delete the topic`,
      );
    const down = hosts.find(({ id, isDown }) => isDown && replicas.includes(id));
    if (down)
      throw impossible(
        `${name} cannot move while node ${down.id} is down: start that node, or remove it too`,
      );
  }
  return moves;
}
