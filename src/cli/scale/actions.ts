/** Executes the commands that start, show and cancel an operation. The cluster runs it, so they only wait for it. */

import { disagreementsOf } from '../../core/client/admin/health/disagreements.ts';
import { describeFailureImpacts } from '../../core/client/admin/health/redundancy.ts';
import { readClusterState } from '../../core/client/admin/rebalance/cluster-operations.ts';
import { singleCopyWarning } from '../../core/client/admin/rebalance/single-copies.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';
import { FEATURE_LEVEL } from '../../core/protocol/feature-levels.ts';
import { type Goal, goalOf, isFinal, nameOf } from '../../core/protocol/scaling/operation.ts';
import { checkNodes, previewOf } from '../../core/protocol/scaling/requests.ts';
import type { ClusterOperation, ClusterOperationGoal } from '../../core/protocol/scaling/types.ts';
import { type Connection, withConnection } from '../connection.ts';
import {
  CORDONED,
  cancelMoves,
  MEBIBYTE,
  movingText,
  partitionsText,
  printPlan,
  type ReassignmentOptions,
  sayMoved,
  summaryOf,
} from '../execute-reassignments.ts';
import { failureImpactText } from '../failure-impact-text.ts';
import type { CommonOptions } from '../options.ts';
import { note, noteOnce, say, sayJson } from '../output.ts';
import { UsageError } from '../run.ts';
import { checkEmpty, printNextStep } from './drained.ts';
import { follow } from './follow.ts';
import { planJson, planLines, reassignmentOf } from './plan-text.ts';
import { clusterRun, LocalRun, type Run } from './runs.ts';
import { statusText } from './status-text.ts';
import { Throttle } from './throttle.ts';

interface Options extends CommonOptions, ReassignmentOptions {
  readonly 'max-disk-percent': number | undefined;
  readonly wait?: boolean;
}

interface ScaleOptions extends Options {
  readonly 'replication-factor': number | undefined;
  readonly 'min-insync-replicas': number | undefined;
  readonly voters: number | undefined;
}

interface RemoveOptions extends Options {
  readonly 'replication-factor': number | undefined;
  readonly nodes: readonly number[];
}

type Cancellable = Options & { readonly cancel: boolean };

export function scaleCluster(options: ScaleOptions): Promise<void> {
  const {
    'replication-factor': replicationFactor,
    'min-insync-replicas': minInsyncReplicas,
    voters,
  } = options;
  return withConnection(options.bootstrap, async (connection) => {
    const ended = await operate(connection, options, {
      kind: 'scale',
      replicationFactor,
      minInsyncReplicas,
      voters,
    });
    if (!ended) return;
    const { warnings } = ended;
    const text = `The cluster is at its target${warnings.length > 0 ? ', except for the warnings above' : ''}.`;
    await report(connection, options, text, { warnings, moved: ended.movedPartitions });
  });
}

export function removeNodes(options: RemoveOptions): Promise<void> {
  const { nodes, 'replication-factor': replicationFactor } = options;
  return withConnection(options.bootstrap, async (connection) => {
    const ended = await operate(connection, options, { kind: 'remove', nodes, replicationFactor });
    if (!ended) return;
    const isRemoved = ended.state === 'done';
    const text = isRemoved
      ? `Removed node ${nodes.join(', ')} from the cluster.`
      : 'Then repeat this command.';
    await report(connection, options, text, {
      removed: isRemoved ? nodes : [],
      moved: ended.movedPartitions,
    });
  });
}

export function rebalanceCluster(options: Cancellable): Promise<void> {
  const { json } = options;
  return withConnection(options.bootstrap, async (connection) => {
    if (options.cancel) {
      // An operation would start its cancelled moves again.
      const cancelled = await cancelRunning(
        connection,
        ({ kind, moves }) => kind === 'rebalance' || kind === 'scale' || moves.length > 0,
      );
      return await cancelMoves(connection, json, () => true, cancelled?.moves.length);
    }
    const ended = await operate(connection, options, { kind: 'rebalance' });
    if (ended) sayMoved(json, ended.movedPartitions, ended.copiedBytes);
  });
}

export function drainNode(options: Cancellable & { readonly node: number }): Promise<void> {
  const { node, json } = options;
  return withConnection(options.bootstrap, async (connection) => {
    if (options.cancel) {
      const cancelled = await cancelLeaving(connection, node);
      await connection.admin.alterConfigs({ broker: node }, { [CORDONED]: null });
      const isChosen: Parameters<typeof cancelMoves>[2] = ({ removingReplicas }) =>
        removingReplicas.includes(node);
      return await cancelMoves(connection, json, isChosen, cancelled?.moves.length);
    }
    const ended = await operate(connection, options, { kind: 'drain', nodes: [node] });
    if (!ended) return;
    sayMoved(json, ended.movedPartitions, ended.copiedBytes);
    await checkEmpty(connection, node);
    if (!json) await printNextStep(connection, node);
  });
}

export function showStatus({
  bootstrap,
  json,
  wait,
}: CommonOptions & { readonly wait: boolean }): Promise<void> {
  return withConnection(bootstrap, async (connection) => {
    let operation = await connection.admin.describeOperation();
    if (operation && wait)
      operation = await follow(clusterRun(connection, operation), { json, warn: noteOnce() });
    if (json) sayJson({ operation: operation ?? null });
    else say(operation ? statusText(operation) : 'The cluster remembers no operation.');
  });
}

export function cancelOperation({ bootstrap, json }: CommonOptions): Promise<void> {
  return withConnection(bootstrap, async (connection) => {
    const cancelled = await cancelRunning(connection, () => true);
    if (json) sayJson({ operation: cancelled?.id ?? null, cancelled: cancelled?.moves.length ?? 0 });
    else if (!cancelled) say('No operation is running.');
    else {
      const { length } = cancelled.moves;
      say(
        `Cancelled "${nameOf(cancelled)}"${length > 0 ? `, with the unfinished moves of ${partitionsText(length)}` : ''}.`,
      );
    }
  });
}

/** Cancels the running operation if it removes or drains a node. */
export const cancelLeaving = (connection: Connection, node: number): Promise<ClusterOperation | undefined> =>
  cancelRunning(
    connection,
    ({ kind, nodes }) => (kind === 'drain' || kind === 'remove') && nodes.includes(node),
  );

/** Cancels the running operation if it is chosen, and waits for its end. Returns it as it was before. */
async function cancelRunning(
  connection: Connection,
  isChosen: (operation: ClusterOperation) => boolean,
): Promise<ClusterOperation | undefined> {
  const running = await connection.admin.describeOperation();
  if (!running || isFinal(running.state) || !isChosen(running)) return undefined;
  if (!(await connection.admin.cancelOperation(running.id))) return undefined;
  await follow(clusterRun(connection, running), { json: true, warn: () => {} });
  return running;
}

/** Shows the plan, starts or joins the operation, and waits for it. Returns nothing after a dry run. */
async function operate(
  connection: Connection,
  options: Options,
  wanted: ClusterOperationGoal,
): Promise<ClusterOperation | undefined> {
  const { admin, client } = connection;
  const { json, throttle: mebibytes } = options;
  const throttleBytesPerSec = mebibytes && Math.max(1, Math.round(mebibytes * MEBIBYTE));
  const goal = goalOf({ ...wanted, throttleBytesPerSec, diskPercentMax: options['max-disk-percent'] });
  const isWhole = goal.kind === 'scale' || goal.kind === 'remove';
  const [state, { catalogueLevel }, last] = await Promise.all([
    readClusterState(admin, client.internalCluster(), goal),
    admin.describeQuorum(),
    admin.describeOperation(),
  ]);
  const isStored = catalogueLevel >= FEATURE_LEVEL.operations;
  const joined = last && !isFinal(last.state) && nameOf(last) === nameOf(goal) ? last : undefined;
  // The dry run of a drain or rebalance requires no permission on configs.
  const throttle = await Throttle.read(admin, isWhole || !options['dry-run'] ? state.hosts : [], goal);
  // A removal that takes over from one that stands still keeps its throttle.
  const isMerged =
    goal.kind === 'remove' && last?.kind === 'remove' && last.obstacle && last.state !== 'stopping';
  const continued = isMerged ? last : joined;
  const bytesPerSec = goal.throttleBytesPerSec ?? continued?.throttleBytesPerSec ?? throttle.bytesPerSec;
  const rate = Number((bytesPerSec / MEBIBYTE).toPrecision(4));
  const warn = noteOnce();
  const startRun = async (): Promise<Run> =>
    isStored
      ? clusterRun(connection, await admin.startOperation(goal as ClusterOperationGoal))
      : new LocalRun(connection, goal, state, throttle, catalogueLevel);
  const waitFor = async (run: Run): Promise<ClusterOperation> => {
    const ended = await follow(run, { json, warn, waitsForStop: options.wait ?? true });
    if (ended.state === 'cancelled') throw new Error(`the operation "${nameOf(goal)}" was cancelled`);
    return ended;
  };
  // The running operation has options and a plan of its own.
  if (joined && !options['dry-run']) {
    const run = await startRun();
    if (!json && joined.moves.length > 0)
      say(`Resuming the move of ${summaryOf(joined.moves.map(reassignmentOf), rate)}.`);
    return await waitFor(run);
  }

  // Only the controller knows which nodes have been removed.
  await asUsage(() => checkNodes(goal, state, () => isStored && !options['dry-run']));
  const { plan, preview } = previewOf(goal, state);
  const run = options['dry-run'] ? undefined : await asUsage(startRun);
  const moves = preview.moves.map(reassignmentOf);
  const warnings = [
    ...preview.warnings,
    ...(await furtherWarnings(connection, goal, moves, !run || !isStored)),
  ];
  for (const warning of warnings) warn(warning);
  if (preview.obstacle) note(`not everything can move yet: ${preview.obstacle.message}`);
  const lines = isWhole ? planLines(state, plan) : [];
  if (!run) {
    const moving = state.partitions.filter(({ original }) => original).length;
    if (json && isWhole) sayJson({ ...planJson(state, plan, rate), moving });
    else if (isWhole) {
      if (moving > 0) say(`Partitions that are still moving, which this plan counts as moved: ${moving}`);
      for (const line of lines) say(line);
      printPlan(moves.slice(0, plan.moves.length), json, rate);
    } else printPlan(moves, json, rate);
    return undefined;
  }
  if (!json) for (const line of [...lines, ...(moves.length > 0 ? [movingText(moves, rate)] : [])]) say(line);
  const ended = await waitFor(run);
  return { ...ended, warnings: [...new Set([...warnings, ...ended.warnings])] };
}

async function asUsage<T>(work: () => T | Promise<T>): Promise<T> {
  try {
    return await work();
  } catch (error) {
    if (error instanceof KafkaError && error.code === 'BROKER_ID_NOT_REGISTERED')
      throw new UsageError(error.message);
    throw error;
  }
}

/** @param isOwnPlan true if this process's plan is all that the operator gets, and not the controller's */
async function furtherWarnings(
  { admin }: Connection,
  { kind }: Goal,
  moves: Parameters<typeof singleCopyWarning>[0],
  isOwnPlan: boolean,
): Promise<string[]> {
  const single = kind === 'rebalance' ? singleCopyWarning(moves) : undefined;
  const isPartial = isOwnPlan && [...(await admin.countReplicas()).values()].some(({ hidden }) => hidden > 0);
  return [
    ...(single ? [single] : []),
    ...(isPartial ? ['this plan lacks the topics that this principal may not describe'] : []),
  ];
}

async function report(
  { admin, client }: Connection,
  { json }: Options,
  text: string,
  fields: object,
): Promise<void> {
  const found = await describeFailureImpacts(admin, client.internalCluster());
  if (json) return sayJson({ ...fields, failureImpacts: found.impacts });
  const health = await admin.bestEffort((quick) => quick.describeHealth());
  say(`${text}\n${failureImpactText(found, health !== undefined && disagreementsOf(health).length > 0)}`);
}
