/**
 * The state machine of an operation. Each step looks at the present cluster, and returns the next state with the
 * changes that lead to it. A step can therefore be lost or repeated, and any controller can take the next one.
 *
 *   planning     Plans what is left to do, and goes to the first of the following states that has work.
 *   voters       Adds and removes one voter at a time.
 *   copying      Waits for the moves of one plan. All of them fit on the disks at once.
 *   configuring  Changes defaults and `min.insync.replicas`. Values fall before the copies, and rise after them.
 *   stopping     Waits for the operator to stop the removed nodes, and unregisters them.
 *   done         The plan is empty.
 *
 * Each of them returns to `planning`, which also covers the topics that applications have created meanwhile. A request
 * leads from any state to `cancelling`, which withdraws the unfinished moves and the cordons, and then to `cancelled`.
 */

import { KafkaError } from '../errors/errors.ts';
import type { ClusterState } from './cluster-state.ts';
import { fullBlockersOf, fullNodesOf } from './full-disks.ts';
import type { PlacedPartition } from './layout.ts';
import {
  blockersOf,
  fullDisks,
  hiddenReplicas,
  nodeDown,
  noProgress,
  obstacle,
  silentNodes,
  unplacedObstacle,
} from './obstacles.ts';
import { goalOf, leavingOf, NOTHING, type Operation, plus } from './operation.ts';
import type { Move } from './plan.ts';
import { describeMove, listOf, narrowing, planOperation, planWarnings, topicsOf } from './planner.ts';
import { type ClusterPlan, DEFAULT_FACTOR, MIN_ISR } from './target.ts';
import type { ClusterOperationMove, ClusterOperationObstacle, ClusterOperationState } from './types.ts';

/** Few partitions of a dead node move at once, so that it keeps the others if it returns. */
const REPLACING_MAX = 20;
/** Large clusters take their steps less often, so they replace this share of their partitions at once. */
const REPLACING_SHARE = 0.005;
/** The moves that start together. This bounds the size of a log entry, and the time for which balancing blocks the controller. */
export const MOVES_MAX = 2_000;
/** Bounds the size of a log entry. */
const CONFIGS_PER_STEP_MAX = 200;
const WARNINGS_MAX = 20;
const MOVES_CANCELLED =
  'some moves were cancelled by another client or because their disk filled up, so the cluster may be unbalanced: repeat this command';

export type Change =
  | { readonly type: 'cordon'; readonly node: number; readonly isCordoned: boolean }
  | { readonly type: 'defaults'; readonly configs: ClusterPlan['defaults'] }
  | { readonly type: 'minIsr'; readonly topic: string; readonly value: number }
  | { readonly type: 'voter'; readonly node: number; readonly isVoter: boolean }
  | { readonly type: 'unregister'; readonly node: number };

/** Null replicas cancel the move in progress. */
export interface Reassignment {
  readonly topic: string;
  readonly partition: number;
  readonly replicas: readonly number[] | null;
}

/** If a change fails, or every reassignment does, the driver keeps the previous state with the obstacle `rejected`. */
export interface Step {
  readonly operation: Operation;
  readonly changes?: readonly Change[];
  readonly reassignments?: readonly Reassignment[];
}

export interface StepInput {
  readonly cluster: ClusterState;
  readonly wallMs: number;
  /** True if the moves have not come closer to their end for a long time. */
  readonly isStalled: boolean;
}

export const keyOf = ({ topic, partition }: Pick<PlacedPartition, 'topic' | 'partition'>): string =>
  `${topic} ${partition}`;

export function nextStep(operation: Operation, input: StepInput): Step {
  return new Machine(operation, input).step();
}

class Machine {
  readonly #operation: Operation;
  readonly #input: StepInput;
  readonly #cluster: ClusterState;
  readonly #leaving: readonly number[];
  /** The partitions of the operation's unfinished moves. */
  readonly #moving: readonly PlacedPartition[];
  /** The moves that have been started but have not finished, including those that have been withdrawn. */
  readonly #unmoved: readonly ClusterOperationMove[];
  /** The operation with its finished moves counted. It is stored only with a new plan, because the list can be long. */
  readonly #settled: Operation;

  constructor(stored: Operation, input: StepInput) {
    const { cluster } = input;
    const leaving = leavingOf(stored.goal);
    const dead = (cluster.dead ?? []).filter((id) => !leaving.includes(id));
    const nodes = stored.goal.kind === 'replace' && dead.length > 0 ? dead : stored.goal.nodes;
    const operation = { ...stored, dead, goal: { ...stored.goal, nodes } };
    const placed = new Map(cluster.partitions.map((each) => [keyOf(each), each]));
    const unfinished = operation.moves.filter((move) => placed.get(keyOf(move))?.original);
    // A move that another client has cancelled, or whose topic is gone, is forgotten.
    const finished = operation.moves.filter((move) => {
      const now = placed.get(keyOf(move));
      return now && !now.original && move.to.every((id) => now.replicas.includes(id));
    });
    this.#operation = operation;
    this.#input = input;
    this.#cluster = cluster;
    this.#leaving = leaving;
    this.#moving = unfinished.flatMap((move) => placed.get(keyOf(move)) ?? []);
    const existing = operation.moves.filter((move) => placed.has(keyOf(move)));
    const done = new Set(finished);
    this.#unmoved = existing.filter((move) => !done.has(move));
    const isUneven =
      existing.length > unfinished.length + finished.length &&
      stored.state !== 'cancelling' &&
      (stored.goal.kind === 'scale' || stored.goal.kind === 'rebalance');
    const warnings = isUneven ? [...new Set([...operation.warnings, MOVES_CANCELLED])] : operation.warnings;
    this.#settled =
      unfinished.length === operation.moves.length
        ? operation
        : { ...operation, warnings, moves: unfinished, moved: plus(operation.moved, finished) };
  }

  step(): Step {
    const { state } = this.#operation;
    if (state === 'cancelling') return this.#cancel();
    const urgent = this.#cordon() ?? this.#withdraw() ?? this.#replaceDead(this.#operation.dead);
    if (urgent) return urgent;
    if (state === 'voters') return this.#changeVoters();
    return state === 'copying' ? this.#copy() : this.#plan();
  }

  #cancel(): Step {
    const { cordoned, awaited, goal } = this.#operation;
    const reassignments = this.#moving.map(cancellationOf);
    const changes = this.#cluster.hosts.flatMap(({ id: node, isCordoned }): Change[] =>
      isCordoned && cordoned.includes(node) ? [{ type: 'cordon', node, isCordoned: false }] : [],
    );
    const attempt = { ...this.#operation, obstacle: null };
    if (changes.length > 0) return { operation: attempt, changes };
    // The controller rejects the withdrawal of a move whose new replica is needed for `min.insync.replicas`.
    const mustContinue = this.#operation.obstacle?.code === 'rejected' && this.#moving.every(mayBeNeeded);
    if (reassignments.length > 0 && !mustContinue) return { operation: attempt, reassignments };
    const { operation } = this.#end(
      'cancelled',
      goal.kind === 'repair' ? awaited.filter((id) => !goal.nodes.includes(id)) : awaited,
    );
    const continued = `the moves of ${topicsOf(this.#moving)} continue, because too few of the old replicas are in sync`;
    const warnings =
      mustContinue && reassignments.length > 0 ? [...operation.warnings, continued] : operation.warnings;
    const waiting = plus(this.#operation.waiting, this.#unmoved);
    return { operation: { ...operation, warnings, moves: [], waiting } };
  }

  #cordon(): Step | undefined {
    const changes = this.#cluster.hosts.flatMap(({ id: node, isCordoned }): Change[] =>
      !isCordoned && this.#leaving.includes(node) ? [{ type: 'cordon', node, isCordoned: true }] : [],
    );
    return changes.length > 0 ? { operation: this.#operation, changes } : undefined;
  }

  /** Producers can fill a disk that had room when the plan was made. Its copies must not stop its other partitions. */
  #withdraw(): Step | undefined {
    const full = this.#cluster.hosts.flatMap(({ id, disk }) => (disk?.isNearlyFull ? id : []));
    const reassignments = this.#moving
      .filter(({ replicas, original, isr }) => {
        const added = replicas.filter((id) => !original?.includes(id));
        // A new replica that is in sync may be needed for `min.insync.replicas`.
        return added.some((id) => full.includes(id)) && !added.some((id) => isr?.includes(id));
      })
      .map(cancellationOf);
    return reassignments.length > 0 ? { operation: this.#operation, reassignments } : undefined;
  }

  /** Every operation replaces dead replicas, so that none delays the repair. */
  #replaceDead(dead: readonly number[]): Step | undefined {
    const { awaited, goal } = this.#operation;
    if (dead.length === 0) return undefined;
    const isReplacing = (move: PlacedPartition) =>
      move.removing?.some((id) => dead.includes(id)) && this.#canProceed(move);
    const window = Math.max(REPLACING_MAX, Math.floor(this.#cluster.partitions.length * REPLACING_SHARE));
    const slots = window - this.#moving.filter(isReplacing).length;
    if (slots <= 0) return undefined;
    // The operator's limit for the disks must not keep partitions short of replicas.
    const hosts = this.#cluster.hosts.map(({ disk, ...host }) => ({
      ...host,
      disk: disk && { ...disk, roomBytes: disk.replacementRoomBytes ?? disk.roomBytes },
    }));
    const plan = planOperation({ ...this.#cluster, hosts }, goalOf({ kind: 'replace', nodes: dead }));
    const moves = plan.moves.slice(0, slots);
    if (moves.length === 0) return undefined;
    const narrowed = narrowing(moves, this.#cluster.hosts, 'rack');
    const missed = dead.filter((id) => narrowed.some(({ from }) => from.replicas.includes(id)));
    const isOwnGoal = goal.kind === 'replace';
    return this.#start(moves, {
      awaited: [...new Set([...awaited, ...missed])],
      ...(isOwnGoal && { waiting: plus(waitingFor(plan), plan.moves.slice(slots).map(describeMove)) }),
      ...((isOwnGoal || missed.length > 0) && { warnings: this.#warningsWith(plan) }),
    });
  }

  #changeVoters(): Step {
    const { targetVoters } = this.#operation;
    const { voters, hosts } = this.#cluster;
    const isUp = (voter: number): boolean => hosts.some(({ id, isDown }) => id === voter && !isDown);
    // New voters come first. Dead voters go before live ones, which the majority may still need.
    const added = targetVoters.find((id) => !voters.includes(id));
    const surplus = voters.filter((id) => !targetVoters.includes(id));
    const node = added ?? surplus.find((id) => !isUp(id)) ?? surplus[0];
    if (node === undefined || (added !== undefined && !isUp(added))) return this.#enter('planning');
    return { ...this.#enter('voters'), changes: [{ type: 'voter', node, isVoter: node === added }] };
  }

  /** False if a move needs a node that is down or full, or leads to one that is leaving. */
  #canProceed(move: PlacedPartition): boolean {
    const blockers = [...blockersOf(move, this.#cluster), ...fullBlockersOf(move, this.#cluster.hosts)];
    return blockers.length === 0 && !this.#leadsToLeaving(move);
  }

  #leadsToLeaving({ replicas, original }: PlacedPartition): boolean {
    return this.#leaving.some((id) => replicas.includes(id) && !original?.includes(id));
  }

  #copy(): Step {
    const proceeding = this.#moving.filter((move) => this.#canProceed(move));
    // The next plan is a step of its own, so that it sees the space that the moves have freed.
    if (this.#moving.length === 0)
      return { operation: { ...this.#settled, state: 'planning', obstacle: null } };
    if (proceeding.length === 0) return this.#plan();
    return this.#enter('copying', this.#input.isStalled ? noProgress(proceeding, this.#cluster) : null);
  }

  #plan(): Step {
    const { goal, balancesLeft, dead } = this.#operation;
    const { hosts, voters } = this.#cluster;
    if (goal.kind === 'replace') return this.#finish(planOperation(this.#cluster, { ...goal, nodes: dead }));
    const silent = hosts.filter(({ id, isSilent }) => isSilent && !this.#leaving.includes(id));
    if (silent.length > 0) return this.#enter('planning', silentNodes(silent));
    let plan: ClusterPlan;
    try {
      // Balancing is what relieves a full disk once a node has been added.
      const mayBalance = balancesLeft > 0 || (goal.kind === 'scale' && fullNodesOf(this.#cluster).length > 0);
      plan = planOperation(this.#cluster, goal, mayBalance ? MOVES_MAX : 0);
    } catch (error) {
      if (!(error instanceof KafkaError)) throw error;
      const down = hosts.flatMap(({ id, isDown }) => (isDown && !this.#leaving.includes(id) ? id : []));
      const found = obstacle(down.length > 0 ? 'node-down' : 'impossible', error.message, down);
      return this.#enter(this.#moving.length > 0 ? 'copying' : 'planning', found);
    }
    const planned = {
      warnings: this.#warningsWith(plan),
      waiting: plus(waitingFor(plan), plan.moves.map(describeMove)),
    };
    // A running node that cannot be emptied yet keeps its vote, because the operator may well cancel its removal.
    const keepsVoters =
      plan.unplaced.length > 0 && goal.kind === 'remove' && !hosts.some(({ isDown }) => isDown);
    if (!keepsVoters && `${plan.voters.toSorted()}` !== `${voters.toSorted()}`)
      return { operation: { ...this.#enter('voters').operation, ...planned, targetVoters: plan.voters } };
    const lowered = this.#configChanges(plan, 'lowers');
    if (lowered.length > 0)
      return { operation: { ...this.#enter('configuring').operation, ...planned }, changes: lowered };
    if (plan.moves.length === 0) {
      const step = this.#finish(plan);
      const warnings = [...new Set([...planned.warnings, ...step.operation.warnings])];
      return { ...step, operation: { ...step.operation, warnings } };
    }
    const isCrowded = hosts.some(({ acceptsReplicas, disk }) => acceptsReplicas && disk?.excessBytes);
    const isPartial = plan.moves.length >= MOVES_MAX;
    return this.#start(plan.moves.slice(0, MOVES_MAX), {
      warnings: planned.warnings,
      waiting: plus(waitingFor(plan), plan.moves.slice(MOVES_MAX).map(describeMove)),
      balancesLeft: isPartial ? balancesLeft : isCrowded ? Math.max(0, balancesLeft - 1) : 0,
    });
  }

  /** Continues when a plan has no move to start. */
  #finish(plan: ClusterPlan): Step {
    const { goal, awaited } = this.#operation;
    const cluster = this.#cluster;
    const misdirected = this.#moving.filter((move) => this.#leadsToLeaving(move));
    if (misdirected.length > 0)
      return { operation: this.#operation, reassignments: misdirected.map(cancellationOf) };
    if (this.#moving.length > 0) {
      const full = new Set(this.#moving.flatMap((move) => fullBlockersOf(move, cluster.hosts)));
      return this.#enter('copying', nodeDown(this.#moving, cluster) ?? fullDisks([...full], cluster));
    }
    if (plan.unplaced.length > 0) {
      // A removal gives up no rack for lack of room, but the replacement of a dead node does.
      const replaced = this.#replaceDead((cluster.dead ?? []).filter((id) => this.#leaving.includes(id)));
      if (replaced) return replaced;
      const found = unplacedObstacle(plan.unplaced, goal, cluster);
      return {
        operation: { ...this.#settled, state: 'planning', obstacle: found, waiting: waitingFor(plan) },
      };
    }
    const raised = this.#configChanges(plan, 'raises');
    if (raised.length > 0) {
      const short = this.#topicsBelow(plan);
      if (short.length === 0) return { ...this.#enter('configuring'), changes: raised };
      const message = `a higher ${MIN_ISR} would stop writes to ${listOf(short)}, because too few replicas are in sync: see "odradek cluster describe"`;
      return this.#enter('configuring', obstacle('out-of-sync', message));
    }
    const full = goal.kind === 'scale' ? fullDisks(fullNodesOf(cluster), cluster) : null;
    if (full) return { operation: { ...this.#settled, state: 'planning', obstacle: full, waiting: NOTHING } };
    // Another client may have started the move of a leaving node's last replica.
    const foreign = cluster.partitions.filter(({ removing }) =>
      removing?.some((id) => this.#leaving.includes(id)),
    );
    if (foreign.length > 0)
      return {
        operation: this.#start(
          foreign.slice(0, MOVES_MAX).map((from) => ({ from, replicas: from.replicas })),
          {},
        ).operation,
      };
    const hidden = hiddenReplicas(this.#leaving, cluster);
    if (hidden) return this.#enter('planning', hidden);
    // Only its own report shows the topics that a client which runs this machine may not describe.
    const silent = cluster.hosts.filter(({ id, isSilent }) => isSilent && this.#leaving.includes(id));
    if (silent.length > 0 && this.#operation.state !== 'stopping')
      return this.#enter('planning', silentNodes(silent));
    if (goal.kind === 'remove') return this.#unregister();
    return this.#end(
      'done',
      goal.kind === 'repair' ? awaited.filter((id) => !goal.nodes.includes(id)) : awaited,
    );
  }

  #unregister(): Step {
    const registered = this.#cluster.hosts.filter(({ id }) => this.#leaving.includes(id));
    const running = registered.flatMap(({ id, isDown }) => (isDown ? [] : id));
    if (running.length > 0) {
      const message = `Stop node ${running.join(', ')} now: no replica and no vote is left there.`;
      return this.#enter('stopping', obstacle('node-running', message, running));
    }
    const awaited = this.#operation.awaited.filter((id) => !this.#leaving.includes(id));
    return {
      ...this.#end('done', awaited),
      changes: registered.map(({ id: node }) => ({ type: 'unregister', node })),
    };
  }

  /** Returns the topics in which a raised minimum would exceed the replicas that are in sync. */
  #topicsBelow({ minIsrs }: ClusterPlan): string[] {
    const raised = new Map(minIsrs.map(({ topic, to }) => [topic, to]));
    return this.#cluster.partitions.flatMap(({ topic, replicas, isr = replicas }) =>
      isr.length < Math.min(raised.get(topic) ?? 0, replicas.length) ? topic : [],
    );
  }

  #configChanges({ defaults, minIsrs }: ClusterPlan, direction: 'lowers' | 'raises'): Change[] {
    const matches = (isLowered: boolean) => isLowered === (direction === 'lowers');
    const configs = Object.entries(defaults).filter(([name, value]) =>
      matches(
        this.#cluster.defaults.some(
          ({ factor, minIsr = 0 }) => value < (name === DEFAULT_FACTOR ? factor : minIsr),
        ),
      ),
    );
    return [
      ...(configs.length > 0 ? [{ type: 'defaults', configs: Object.fromEntries(configs) } as const] : []),
      ...minIsrs
        .filter(({ from, to }) => matches(to < from))
        .slice(0, CONFIGS_PER_STEP_MAX)
        .map(({ topic, to }) => ({ type: 'minIsr', topic, value: to }) as const),
    ];
  }

  /** Keeps the earlier warnings, because later plans cover only the rest. A replacement plans too often to add more. */
  #warningsWith(plan: ClusterPlan): readonly string[] {
    const { warnings, goal } = this.#settled;
    if (warnings.length >= (goal.kind === 'replace' ? 1 : WARNINGS_MAX)) return warnings;
    return [...new Set([...warnings, ...planWarnings(this.#cluster, plan, goal)])];
  }

  #start(moves: readonly Move[], fields: Partial<Operation>): Step {
    const started = moves.map(describeMove);
    const replaced = new Set(started.map(keyOf));
    const kept = this.#settled.moves.filter((move) => !replaced.has(keyOf(move)));
    return {
      operation: {
        ...this.#settled,
        ...fields,
        state: 'copying',
        obstacle: null,
        moves: [...kept, ...started],
      },
      reassignments: started.map(({ topic, partition, to }) => ({ topic, partition, replicas: to })),
    };
  }

  #enter(state: ClusterOperationState, found: ClusterOperationObstacle | null = null): Step {
    return { operation: { ...this.#operation, state, obstacle: found } };
  }

  #end(state: 'done' | 'cancelled', awaited: readonly number[]): Step {
    const endedMs = this.#input.wallMs;
    return {
      operation: { ...this.#settled, state, obstacle: null, endedMs, waiting: NOTHING, dead: [], awaited },
    };
  }
}

const mayBeNeeded = ({ replicas, original, isr, isOffline }: PlacedPartition): boolean =>
  isOffline === true || replicas.some((id) => !original?.includes(id) && isr?.includes(id));

const cancellationOf = ({ topic, partition }: PlacedPartition): Reassignment => ({
  topic,
  partition,
  replicas: null,
});

const waitingFor = ({ unplaced }: ClusterPlan) =>
  plus(
    NOTHING,
    unplaced.map(({ sizeBytes }) => ({ totalBytes: sizeBytes })),
  );
