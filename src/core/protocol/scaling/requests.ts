/** Decides what an operator's request to start or cancel an operation does to the one that the cluster remembers. */

import { KafkaError } from '../errors/errors.ts';
import type { ClusterState } from './cluster-state.ts';
import { fullNodesOf } from './full-disks.ts';
import { keyOf, MOVES_MAX } from './machine.ts';
import { fullDisks, unplacedObstacle } from './obstacles.ts';
import { type Goal, goalOf, ifRunning, leavingOf, NOTHING, nameOf, type Operation } from './operation.ts';
import { describeMove, planOperation, planWarnings, withEndlessRoom } from './planner.ts';
import type { ClusterPlan } from './target.ts';
import type { ClusterOperationPlan } from './types.ts';

/** A plan for full disks frees space that only the next plan can use. */
const BALANCING_PLANS_MAX = 5;
const COUNT_MAX = 100;

/**
 * Returns the operation that runs after a request. A repeated goal joins the running operation, and can change its limits.
 * @throws KafkaError if the goal is invalid or impossible, or another operation must finish first
 */
export function startOperation(
  last: Operation | undefined,
  goal: Goal,
  state: ClusterState,
  wallMs: number,
): Operation {
  checkGoal(goal);
  const running = ifRunning(last);
  if (running && running.state !== 'cancelling' && repeats(goal, running.goal)) {
    const throttleBytesPerSec = goal.throttleBytesPerSec ?? running.goal.throttleBytesPerSec;
    const diskPercentMax = goal.diskPercentMax ?? running.goal.diskPercentMax;
    // The next step finds the obstacle again if it remains.
    return { ...running, goal: { ...running.goal, throttleBytesPerSec, diskPercentMax }, obstacle: null };
  }
  if (running && !yields(running, goal))
    throw new KafkaError(
      'OPERATION_IN_PROGRESS',
      `the operation "${nameOf(running.goal)}" is still running: follow it with "odradek cluster status --wait", or run "odradek cluster cancel"`,
    );
  const whole = goal.kind === 'remove' && running?.goal.kind === 'remove' ? merged(goal, running) : goal;
  planOperation({ ...state, hosts: withEndlessRoom(state.hosts) }, whole, 0);
  if (!running) return newOperation(last, goal, state, wallMs);
  const left = leavingOf(running.goal).filter((id) => !leavingOf(whole).includes(id));
  const warning = `the operation "${nameOf(running.goal)}" is unfinished, and node ${left.join(', ')} stays closed to new replicas: repeat that command afterwards, or run "odradek cluster add ${left[0]}"`;
  return { ...newOperation(last, whole, state, wallMs), warnings: left.length > 0 ? [warning] : [] };
}

/** Continues an unfinished removal within a new one, because its nodes would otherwise stay registered. */
function merged(goal: Goal, { goal: running, state }: Operation): Goal {
  if (state === 'cancelling') return goal;
  const nodes = [...goal.nodes, ...running.nodes];
  if (state === 'stopping') return goalOf({ ...goal, nodes });
  return goalOf({
    ...goal,
    nodes,
    replicationFactor: goal.replicationFactor ?? running.replicationFactor,
    throttleBytesPerSec: goal.throttleBytesPerSec ?? running.throttleBytesPerSec,
    diskPercentMax: goal.diskPercentMax ?? running.diskPercentMax,
  });
}

/** Plans a goal without starting it. The new moves come first in the preview. @throws KafkaError if it is impossible */
export function previewOf(
  goal: Goal,
  state: ClusterState,
): { plan: ClusterPlan; preview: ClusterOperationPlan } {
  checkGoal(goal);
  const plan = planOperation(state, goal);
  const moves = plan.moves.map(describeMove);
  const planned = new Set(moves.map(keyOf));
  const adopted = newOperation(undefined, goal, state, 0).moves.filter((move) => !planned.has(keyOf(move)));
  const full = goal.kind === 'scale' && moves.length + adopted.length === 0 ? fullNodesOf(state) : [];
  const preview = {
    voters: plan.voters,
    moves: [...moves, ...adopted],
    warnings: planWarnings(state, plan, goal),
    obstacle:
      plan.unplaced.length > 0 ? unplacedObstacle(plan.unplaced, goal, state) : fullDisks(full, state),
  };
  return { plan, preview };
}

/** Returns the successor of `last`. It adopts the moves in progress that serve its goal, whoever has started them. */
export function newOperation(
  last: Operation | undefined,
  goal: Goal,
  state: ClusterState,
  wallMs: number,
): Operation {
  const running = ifRunning(last);
  const inherited = new Set(running?.moves.map(keyOf));
  const adopted = state.partitions.filter(({ topic, partition, original, removing }) => {
    if (!original) return false;
    if (goal.kind === 'scale' || goal.kind === 'rebalance' || inherited.has(keyOf({ topic, partition })))
      return true;
    return goal.kind !== 'repair' && removing?.some((id) => goal.nodes.includes(id));
  });
  const cordons = (id: number) =>
    state.hosts.some((host) => host.id === id && !host.isCordoned) || running?.cordoned.includes(id);
  return {
    id: (last?.id ?? 0) + 1,
    goal,
    state: adopted.length > 0 ? 'copying' : 'planning',
    obstacle: null,
    warnings: [],
    startedMs: wallMs,
    endedMs: null,
    previousState: last?.state ?? null,
    cordoned: leavingOf(goal).filter(cordons),
    targetVoters: [],
    balancesLeft: BALANCING_PLANS_MAX,
    moves: adopted.slice(0, MOVES_MAX).map((from) => describeMove({ from, replicas: from.replicas })),
    moved: NOTHING,
    waiting: NOTHING,
    dead: running?.dead ?? [],
    awaited: last?.awaited ?? [],
  };
}

/** An option that the repetition omits keeps its value. A removal may have gained the nodes of an earlier one. */
const repeats = (goal: Goal, running: Goal): boolean =>
  (nameOf(goal) === nameOf(running) ||
    (goal.kind === 'remove' &&
      running.kind === 'remove' &&
      goal.nodes.every((id) => running.nodes.includes(id)))) &&
  (['replicationFactor', 'minInsyncReplicas', 'voters'] as const).every(
    (option) => goal[option] === null || goal[option] === running[option],
  );

/**
 * True if a new goal takes over from the running operation. One that stands still yields, because the new one may be
 * its remedy. Every operation replaces dead replicas, so `replace` loses nothing.
 */
function yields({ goal: running, state, obstacle }: Operation, goal: Goal): boolean {
  if (state === 'stopping') return goal.kind === 'remove';
  if (obstacle) return true;
  if (state === 'cancelling') return false;
  if (running.kind === 'drain') return running.nodes.every((id) => leavingOf(goal).includes(id));
  return running.kind !== 'scale' && running.kind !== 'remove';
}

function checkGoal(goal: Goal): void {
  const invalid = (problem: string) => new KafkaError('INVALID_REQUEST', problem);
  const { kind, nodes } = goal;
  if (!['scale', 'remove', 'drain', 'rebalance'].includes(kind))
    throw invalid('the kind of an operation must be scale, remove, drain or rebalance');
  const needsNodes = kind === 'remove' || kind === 'drain';
  if (needsNodes !== nodes.length > 0)
    throw invalid(`${kind} ${needsNodes ? 'requires' : 'accepts no'} nodes`);
  for (const [option, max, isAccepted] of [
    ['replicationFactor', COUNT_MAX, kind === 'scale' || kind === 'remove'],
    ['minInsyncReplicas', COUNT_MAX, kind === 'scale'],
    ['voters', COUNT_MAX, kind === 'scale'],
    ['throttleBytesPerSec', Number.MAX_SAFE_INTEGER, true],
    ['diskPercentMax', 100, true],
  ] as const) {
    const value = goal[option];
    if (value === null) continue;
    if (!isAccepted) throw invalid(`${kind} accepts no ${option}`);
    if (!Number.isInteger(value) || value < 1 || value > max)
      throw invalid(`${option} must be a whole number from 1 to ${max}, not ${value}`);
  }
}

/** @throws KafkaError BROKER_ID_NOT_REGISTERED unless each node is registered, a voter, or known to be removed */
export function checkNodes(
  goal: Goal,
  { hosts, voters }: ClusterState,
  isRemoved: (id: number) => boolean,
): void {
  const isKnown = (id: number) =>
    hosts.some((host) => host.id === id) ||
    (goal.kind === 'remove' && (voters.includes(id) || isRemoved(id)));
  const unknown = goal.nodes.filter((id) => !isKnown(id));
  if (unknown.length > 0)
    throw new KafkaError('BROKER_ID_NOT_REGISTERED', `there is no node ${unknown.join(', ')}`);
}
