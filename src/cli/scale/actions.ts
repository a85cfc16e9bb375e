/** Executes `cluster scale` and `cluster remove`. They keep no state: every run plans from what the cluster reports. */

import { disagreementsOf } from '../../client/admin/health/disagreements.ts';
import { describeFailureImpacts, fetchMinIsrs } from '../../client/admin/health/redundancy.ts';
import { type Placement, readPlacement, toReassignment } from '../../client/admin/rebalance/placement.ts';
import {
  type ClusterPlan,
  type ClusterState,
  DEFAULT_FACTOR,
  MIN_ISR,
  planRemoval,
  planScale,
} from '../../client/admin/rebalance/target.ts';
import { partitionName } from '../../client/topic-partition.ts';
import { sleep } from '../../platform/time/retry.ts';
import { nodeTimers } from '../../platform/time/timers.ts';
import { KafkaError } from '../../protocol/errors/errors.ts';
import { FEATURE_LEVEL, requireLevel } from '../../protocol/feature-levels.ts';
import { type Connection, withConnection } from '../connection.ts';
import {
  awaitMoves,
  CORDONED,
  executePlan,
  type ReassignmentOptions,
  runMoves,
  summaryOf,
} from '../execute-reassignments.ts';
import { failureImpactText } from '../failure-impact-text.ts';
import { interruption } from '../interrupt.ts';
import type { CommonOptions } from '../options.ts';
import { note, say, sayJson } from '../output.ts';
import { UsageError } from '../run.ts';
import { planJson, planLines, planWarnings } from './plan-text.ts';
import { setDeferredDefaults, tryUnregister } from './removal.ts';
import { Throttle } from './throttle.ts';

interface Options extends CommonOptions, ReassignmentOptions {
  readonly 'replication-factor': number | undefined;
  /** The nodes to remove. */
  readonly nodes?: readonly number[];
}

interface ScaleOptions extends Options {
  readonly 'min-insync-replicas': number | undefined;
  readonly voters: number | undefined;
}

interface RemoveOptions extends Options {
  readonly nodes: readonly number[];
  readonly wait: boolean;
}

type State = ClusterState & Placement;
type Planner = (state: ClusterState, isFirst: boolean) => ClusterPlan;

/** Later passes cover the topics that applications have created meanwhile. */
const PASSES_MAX = 5;
const POLL_MS = 500;
/** Long enough for a node to restart during a move. */
const DOWN_MS_MAX = 300_000;
const ALTERS_IN_FLIGHT = 50;
const TOPICS_PER_PROGRESS_LINE = 10 * ALTERS_IN_FLIGHT;

export function scaleCluster(options: ScaleOptions): Promise<void> {
  const { 'replication-factor': factor, 'min-insync-replicas': minIsr, voters } = options;
  // Sizes keep changing, so only the first pass balances.
  const planner: Planner = (state, isFirst) => planScale(state, { factor, minIsr, voters }, isFirst);
  return withConnection(options.bootstrap, async (connection) => {
    const state = await readState(connection);
    const plan = planner(state, true);
    const change = new ClusterChange(
      connection,
      options,
      await Throttle.read(connection.admin, state.hosts, options.throttle),
    );
    const warnings = planWarnings(state, plan, state.logs);
    for (const warning of warnings) note(warning);
    if (options['dry-run']) return await change.preview(state, plan);
    await change.reach(state, planner, plan);
    for (const warning of await unreached(connection)) {
      warnings.push(warning);
      note(warning);
    }
    await change.report(
      `The cluster is at its target${warnings.length > 0 ? ', except for the warnings above' : ''}.`,
      { warnings },
    );
  });
}

export function removeNodes(options: RemoveOptions): Promise<void> {
  const { nodes, 'replication-factor': factor } = options;
  return withConnection(options.bootstrap, async (connection) => {
    const state = await readState(connection, nodes);
    const registered = nodes.filter((node) => state.hosts.some(({ id }) => id === node));
    const unknown = nodes.filter((node) => !registered.includes(node) && !state.voters.includes(node));
    if (unknown.length > 0) throw new UsageError(`there is no node ${unknown.join(', ')}`);
    const plan = planRemoval(state, nodes, factor);
    const staying = state.hosts.filter(({ id }) => !nodes.includes(id));
    const change = new ClusterChange(
      connection,
      options,
      await Throttle.read(connection.admin, staying, options.throttle),
    );
    const logs = new Map([...state.logs].filter(([id]) => nodes.includes(id)));
    for (const warning of planWarnings(state, plan, logs)) note(warning);
    if (options['dry-run']) return await change.preview(state, plan);
    for (const broker of registered) await connection.admin.alterConfigs({ broker }, { [CORDONED]: '*' });
    // A leaving node may be what holds the feature level below the one that the defaults require.
    const defers = (await connection.admin.describeQuorum()).catalogueLevel < FEATURE_LEVEL.scaling;
    const allowed = (whole: ClusterPlan): ClusterPlan => (defers ? { ...whole, defaults: {} } : whole);
    await change.reach(state, (now) => allowed(planRemoval(now, nodes, factor)), allowed(plan));
    const isRemoved = await change.unregister(registered, options.wait);
    if (isRemoved && defers) await setDeferredDefaults(connection.admin, plan.defaults);
    const text = isRemoved
      ? `Removed node ${nodes.join(', ')} from the cluster.`
      : 'Then repeat this command.';
    await change.report(text, { removed: isRemoved ? nodes : [] });
  });
}

/** Returns what keeps the cluster from its target although the plan is empty. */
async function unreached({ admin }: Connection): Promise<string[]> {
  const [moving, counts] = await Promise.all([admin.listPartitionReassignments(), admin.countReplicas()]);
  const warnings = [];
  if (moving.length > 0)
    warnings.push(`partitions are still moving (${moving.length}), or waiting for a node that is down`);
  if ([...counts.values()].some(({ hidden }) => hidden > 0))
    warnings.push('the topics that this principal may not describe were not changed');
  return warnings;
}

async function readState({ admin, client }: Connection, leaving: readonly number[] = []): Promise<State> {
  const [{ hosts, partitions, logs, moving }, { currentVoters }] = await Promise.all([
    readPlacement(admin, (id) => !leaving.includes(id)),
    admin.describeQuorum(),
  ]);
  const defaults = await Promise.all(
    hosts
      .filter(({ isDown }) => !isDown)
      .map(async ({ id }) => {
        const configs = await admin.describeConfigs({ broker: id });
        const minIsr = configs.find(({ name, source }) => name === MIN_ISR && source !== 'default');
        const factor = configs.find(({ name }) => name === DEFAULT_FACTOR);
        return { factor: Number(factor?.value ?? 1), minIsr: minIsr && Number(minIsr.value) };
      }),
  );
  const minIsrs = await fetchMinIsrs(client.internalCluster(), [
    ...new Set(partitions.map(({ topic }) => topic)),
  ]);
  const voters = currentVoters.map(({ replicaId }) => replicaId).sort((a, b) => a - b);
  return { hosts, partitions, logs, moving, voters, minIsrs, defaults };
}

class ClusterChange {
  readonly #connection: Connection;
  readonly #options: Options;
  readonly #throttle: Throttle;
  readonly #signal = interruption();
  #moved = 0;

  constructor(connection: Connection, options: Options, throttle: Throttle) {
    this.#connection = connection;
    this.#options = { ...options, throttle: throttle.rate, downMsMax: DOWN_MS_MAX };
    this.#throttle = throttle;
  }

  async preview(state: ClusterState, plan: ClusterPlan): Promise<void> {
    const moving = (await this.#connection.admin.listPartitionReassignments()).length;
    if (this.#options.json) return sayJson({ ...planJson(state, plan, this.#options.throttle), moving });
    if (moving > 0) say(`Partitions that are still moving, which this plan counts as moved: ${moving}`);
    for (const line of planLines(state, plan)) say(line);
    await executePlan(this.#connection, plan.moves.map(toReassignment), this.#options);
  }

  /** Plans and executes until nothing is left to do. */
  async reach(initial: State, planner: Planner, first: ClusterPlan): Promise<void> {
    const hasWaited = await this.#resume(initial);
    for (let pass = 0; pass < PASSES_MAX; pass++) {
      const isCurrent = pass === 0 && !hasWaited;
      const state = isCurrent ? initial : await readState(this.#connection, this.#options.nodes);
      const plan = isCurrent ? first : planner(state, pass === 0);
      const lines = planLines(state, plan);
      if (lines.length === 0) return await this.#throttle.restore();
      this.#say(lines.join('\n'));
      await this.#execute(state, plan);
      // The node that responds next may not have applied the last change yet.
      await sleep(nodeTimers, POLL_MS);
    }
    throw new Error(
      'another client keeps creating or changing topics that miss the target; repeat the command with --dry-run to see them',
    );
  }

  /** Unregisters nodes once all of them have stopped. Returns false if it may not wait for that. */
  async unregister(nodes: readonly number[], waits: boolean): Promise<boolean> {
    const { admin } = this.#connection;
    const running = async (): Promise<number[]> =>
      (await admin.describeCluster()).brokers.flatMap(({ id, isFenced }) =>
        nodes.includes(id) && !isFenced ? id : [],
      );
    const ids: number[] = [];
    for (const id of await running()) if (!(await tryUnregister(admin, id))) ids.push(id);
    if (ids.length > 0) {
      (this.#options.json ? note : say)(
        `Stop node ${ids.join(', ')} now: no replica and no vote is left there.`,
      );
      if (!waits) return false;
    }
    while ((await running()).length > 0) {
      await sleep(nodeTimers, POLL_MS, this.#signal);
      this.#checkInterrupt();
    }
    for (const id of nodes)
      if (!(await tryUnregister(admin, id)))
        throw new Error(`node ${id} is running again: stop it, and run "odradek cluster remove ${id}"`);
    return true;
  }

  async report(text: string, json: object): Promise<void> {
    const { admin, client } = this.#connection;
    const report = await describeFailureImpacts(admin, client.internalCluster());
    if (this.#options.json) sayJson({ ...json, moved: this.#moved, failureImpacts: report.impacts });
    else {
      const health = await admin.bestEffort((quick) => quick.describeHealth());
      say(
        `${text}\n${failureImpactText(report, health !== undefined && disagreementsOf(health).length > 0)}`,
      );
    }
  }

  /** Waits for the moves of an earlier run, whose copies a new plan could discard. Returns false if none can proceed. */
  async #resume({ hosts, partitions, moving }: State): Promise<boolean> {
    const offline = new Set(partitions.filter(({ isOffline }) => isOffline).map(partitionName));
    const moves = moving.filter(
      (move) =>
        !offline.has(partitionName(move)) &&
        !hosts.some(({ id, isDown }) => isDown && move.replicas.includes(id)),
    );
    if (moves.length === 0) return false;
    const { throttle } = this.#options;
    this.#say(`Resuming the move of ${summaryOf(moves, throttle)}.`);
    await this.#throttle.apply();
    await awaitMoves(this.#connection, moves, this.#options, this.#signal);
    this.#checkInterrupt();
    this.#moved += moves.length;
    return true;
  }

  async #execute(state: ClusterState, plan: ClusterPlan): Promise<void> {
    const { admin } = this.#connection;
    this.#checkInterrupt();
    if (DEFAULT_FACTOR in plan.defaults) {
      const featureLevel = (await admin.describeQuorum()).catalogueLevel;
      requireLevel(
        { featureLevel },
        FEATURE_LEVEL.scaling,
        'changing the default replication factor requires',
      );
    }
    if (Object.keys(plan.defaults).length > 0) await admin.alterConfigs({ broker: 'all' }, plan.defaults);
    await this.#changeVoters(state, plan.voters);
    // A minimum falls before its replicas go, and rises after they have come, so that it never blocks writes.
    await this.#setMinIsrs(plan.minIsrs.filter(({ from, to }) => to < from));
    const moves = plan.moves.map(toReassignment);
    if (moves.length > 0) {
      await this.#throttle.apply();
      await runMoves(this.#connection, moves, this.#options, this.#signal);
    }
    this.#checkInterrupt();
    this.#moved += moves.length;
    await this.#setMinIsrs(plan.minIsrs.filter(({ from, to }) => to > from));
  }

  /** New voters come first, because a run that was interrupted after a removal would not know of the vacancy. */
  async #changeVoters({ voters, hosts }: ClusterState, wanted: readonly number[]): Promise<void> {
    const { admin } = this.#connection;
    for (const id of wanted) if (!voters.includes(id)) await admin.addVoter({ id });
    // Dead voters go before live ones, which the majority may still need.
    const isUp = (voter: number): number => Number(hosts.some(({ id, isDown }) => id === voter && !isDown));
    for (const id of voters.toSorted((a, b) => isUp(a) - isUp(b)))
      if (!wanted.includes(id)) await admin.removeVoter({ id });
  }

  async #setMinIsrs(changes: ClusterPlan['minIsrs']): Promise<void> {
    for (let at = 0; at < changes.length; at += ALTERS_IN_FLIGHT) {
      this.#checkInterrupt();
      if (at > 0 && at % TOPICS_PER_PROGRESS_LINE === 0)
        note(`set ${MIN_ISR} in ${at} of ${changes.length} topics`);
      await Promise.all(
        changes.slice(at, at + ALTERS_IN_FLIGHT).map(({ topic, to }) =>
          this.#connection.admin.alterConfigs(topic, { [MIN_ISR]: to }).catch((error: unknown) => {
            if (!(error instanceof KafkaError) || error.code !== 'UNKNOWN_TOPIC_OR_PARTITION') throw error;
          }),
        ),
      );
    }
  }

  #checkInterrupt(): void {
    if (this.#signal.aborted)
      throw new Error(
        'interrupted; moves that have started continue. Repeat the command to complete the change',
      );
  }

  #say(text: string): void {
    if (!this.#options.json) say(text);
  }
}
