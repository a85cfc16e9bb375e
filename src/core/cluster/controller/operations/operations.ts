/**
 * Runs the cluster's operation on the controller. The decisions are in `protocol/scaling/`. This class stores their
 * results, each in the same log entry as the changes that belong to it, and starts the automatic operations.
 */

import type { ResponseOf } from '../../../protocol/api.ts';
import { KafkaError } from '../../../protocol/errors/errors.ts';
import { FEATURE_LEVEL, requireLevel } from '../../../protocol/feature-levels.ts';
import type { DescribeClusterOperation } from '../../../protocol/messages/cluster-operations.ts';
import type { ClusterState } from '../../../protocol/scaling/cluster-state.ts';
import { type Change, nextStep } from '../../../protocol/scaling/machine.ts';
import { obstacle } from '../../../protocol/scaling/obstacles.ts';
import { type Goal, goalOf, ifRunning, nameOf, type Operation } from '../../../protocol/scaling/operation.ts';
import { Progress } from '../../../protocol/scaling/progress.ts';
import { checkNodes, newOperation, startOperation } from '../../../protocol/scaling/requests.ts';
import type { ClusterOperation } from '../../../protocol/scaling/types.ts';
import type { MetadataImage } from '../../metadata/image.ts';
import type { DeadBrokers } from '../brokers/dead-brokers.ts';
import { type Decision, Draft } from '../draft.ts';
import { type ChangeContext, draftOf } from './changes.ts';
import { type DiskReports, observe } from './observe.ts';

type Response = ResponseOf<typeof DescribeClusterOperation>;
export type VoterChange = Extract<Change, { type: 'voter' }>;

export interface StepSources {
  readonly reports: DiskReports;
  readonly nowMs: number;
  readonly wallMs: number;
  /** The reason why the previous step's change of the voters failed. */
  readonly voterProblem: string | undefined;
}

interface Context extends ChangeContext {
  readonly dead: DeadBrokers;
  voterIds(): readonly number[];
}

export class Operations {
  readonly #context: Context;
  readonly #progress = new Progress();
  /** Below the feature level of the record, only this controller knows of its automatic operation. */
  #unstored: Operation | undefined;

  constructor(context: Context) {
    this.#context = context;
  }

  status(image: MetadataImage): ClusterOperation | null {
    const operation = this.#last(image);
    return operation ? this.#progress.describe(operation) : null;
  }

  describe(image: MetadataImage): Decision<Response> {
    requireLevel(image, FEATURE_LEVEL.operations, 'cluster operations require');
    return this.#respond(new Draft(image));
  }

  start(image: MetadataImage, goal: Goal, wallMs: number): Decision<Response> {
    requireLevel(image, FEATURE_LEVEL.operations, 'cluster operations require');
    const cluster = this.#observe(image, new Map(), goal);
    checkNodes(goal, cluster, (id) => image.removedBrokers.has(id));
    const draft = new Draft(image);
    this.#store(draft, startOperation(image.operation, goal, cluster, wallMs));
    return this.#respond(draft);
  }

  cancel(image: MetadataImage, id: number): Decision<Response> {
    requireLevel(image, FEATURE_LEVEL.operations, 'cluster operations require');
    const draft = new Draft(image);
    const running = ifRunning(image.operation);
    if (running?.id === id) this.#store(draft, { ...running, state: 'cancelling', obstacle: null });
    return this.#respond(draft);
  }

  /** True if `step` has work, which is worth asking the brokers for their disks. */
  isDue(image: MetadataImage): boolean {
    return ifRunning(this.#last(image)) !== undefined || this.#automaticGoal(image) !== undefined;
  }

  step(
    image: MetadataImage,
    sources: StepSources,
  ): { readonly draft: Draft; readonly voter?: VoterChange | undefined } {
    const { reports, nowMs, wallMs, voterProblem } = sources;
    const { dead } = this.#context;
    dead.review(image);
    const last = this.#last(image);
    const running = ifRunning(last);
    const goal = running?.goal ?? this.#automaticGoal(image);
    if (!goal) return { draft: new Draft(image) };
    const cluster = { ...this.#observe(image, reports, goal), dead: dead.ids };
    const before = running ?? newOperation(last, goal, cluster, wallMs);
    this.#progress.measure(before, cluster, nowMs);
    const step = nextStep(before, { cluster, wallMs, isStalled: this.#progress.isStalled });
    const voter = step.changes?.find((change) => change.type === 'voter');
    let draft = new Draft(image);
    let after = step.operation;
    try {
      draft = draftOf(image, step, this.#context);
    } catch (error) {
      if (!(error instanceof KafkaError)) throw error;
      after = { ...before, obstacle: obstacle('rejected', error.message) };
    }
    if (voter && voterProblem !== undefined)
      after = { ...after, obstacle: obstacle('rejected', voterProblem) };
    // Otherwise the replacement would start again at once.
    if (after.state === 'cancelled' && goal.kind === 'replace') dead.restartWait();
    this.#store(draft, after);
    return { draft, voter };
  }

  #last(image: MetadataImage): Operation | undefined {
    return image.featureLevel >= FEATURE_LEVEL.operations ? image.operation : this.#unstored;
  }

  #automaticGoal(image: MetadataImage): Goal | undefined {
    const { ids, steadyIds } = this.#context.dead;
    const returned = this.#last(image)?.awaited.filter((id) => steadyIds.includes(id)) ?? [];
    if (returned.length > 0) return goalOf({ kind: 'repair', nodes: returned });
    return ids.length > 0 && hasReplicasOn(image, ids) ? goalOf({ kind: 'replace', nodes: ids }) : undefined;
  }

  #observe(image: MetadataImage, reports: DiskReports, { diskPercentMax }: Goal): ClusterState {
    const { config, voterIds } = this.#context;
    return observe(image, { config, voters: voterIds(), reports, diskPercentMax });
  }

  #respond(draft: Draft): Decision<Response> {
    const operation = this.status(draft.image) as Response['operation'];
    return { draft, reply: () => ({ throttleTimeMs: 0, errorCode: 0, errorMessage: null, operation }) };
  }

  /** Adds the record if the operation has changed, and the log lines that explain the change. */
  #store(draft: Draft, after: Operation): void {
    const before = this.#last(draft.base);
    const moves = after.moves === before?.moves ? null : after.moves;
    const textOf = (operation: Operation | undefined) =>
      JSON.stringify({ ...operation, moves: null }, sortedKeys);
    if (moves === null && textOf(before) === textOf(after)) return;
    if (draft.base.featureLevel >= FEATURE_LEVEL.operations)
      draft.push({ type: 'Operation', ...after, moves });
    else this.#unstored = after;
    noteChanges(draft, before?.id === after.id ? before : undefined, after);
  }
}

/** A decoded record may have its fields in another order than the object from which it was encoded. */
const sortedKeys = (_key: string, value: unknown): unknown =>
  value && typeof value === 'object' && !Array.isArray(value)
    ? Object.fromEntries(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1)))
    : value;

const hasReplicasOn = ({ topics }: MetadataImage, ids: readonly number[]): boolean =>
  [...topics.values()].some(({ partitions }) =>
    partitions.some(({ replicas }) => replicas.some((id) => ids.includes(id))),
  );

function noteChanges(draft: Draft, before: Operation | undefined, after: Operation): void {
  const { id, goal, state, obstacle: found, dead, warnings, moved } = after;
  const fields = { operationId: id, operation: nameOf(goal), state };
  if (!before) draft.note(fields, 'Started an operation');
  if (dead.some((node) => !before?.dead.includes(node)))
    draft.note({ ...fields, brokerIds: dead }, 'Replacing the replicas of dead brokers', 'warn');
  if (warnings.length > (before?.warnings.length ?? 0))
    draft.note({ ...fields, warnings }, 'The plan of an operation has warnings', 'warn');
  if (found && found.message !== before?.obstacle?.message)
    draft.note(
      { ...fields, obstacle: found.code, reason: found.message },
      'An operation stands still',
      'warn',
    );
  if (!found && before?.obstacle && after.endedMs === null && state !== 'cancelling')
    draft.note(fields, 'An operation continues');
  if (after.endedMs !== null) draft.note({ ...fields, ...moved }, 'An operation has ended');
}
