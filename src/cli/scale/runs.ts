/** The two places in which an operation can run: on the controller or, below its feature level, in this process. */

import { readClusterState } from '../../core/client/admin/rebalance/cluster-operations.ts';
import { nodeClock } from '../../core/platform/time/clock.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';
import { FEATURE_LEVEL, requireLevel } from '../../core/protocol/feature-levels.ts';
import type { ClusterState } from '../../core/protocol/scaling/cluster-state.ts';
import { type Change, nextStep, type Step } from '../../core/protocol/scaling/machine.ts';
import { type Goal, nameOf, type Operation } from '../../core/protocol/scaling/operation.ts';
import { planOperation } from '../../core/protocol/scaling/planner.ts';
import { Progress } from '../../core/protocol/scaling/progress.ts';
import { checkNodes, startOperation } from '../../core/protocol/scaling/requests.ts';
import { DEFAULT_FACTOR, MIN_ISR } from '../../core/protocol/scaling/target.ts';
import type { ClusterOperation } from '../../core/protocol/scaling/types.ts';
import type { Connection } from '../connection.ts';
import { CORDONED, throwIfRejected } from '../execute-reassignments.ts';
import { note } from '../output.ts';
import type { Throttle } from './throttle.ts';

export interface Run {
  /** What happens to the operation if the command ends early. */
  readonly afterExit: string;
  /** Returns the status, after taking a step if this process runs the operation. */
  next(): Promise<ClusterOperation>;
  close(): Promise<void>;
}

/** Follows an operation that the controller runs. */
export function clusterRun({ admin }: Connection, started: ClusterOperation): Run {
  let last = started;
  return {
    afterExit:
      'the operation continues in the cluster. Repeat the command to wait for it, or run "odradek cluster cancel"',
    async next() {
      const found = await admin.describeOperation();
      const { previousState: state } = found?.id === last.id + 1 ? found : { previousState: null };
      if (found?.id === last.id) last = found;
      else if (state === 'done' || state === 'cancelled')
        last = {
          ...last,
          state,
          obstacle: null,
          moves: [],
          movedPartitions: last.totalPartitions,
          copiedBytes: last.totalBytes,
        };
      else
        throw new Error(
          `the operation "${found && nameOf(found)}" has taken over: repeat this command when it has finished`,
        );
      return last;
    },
    async close() {},
  };
}

/** Runs the controller's state machine against a cluster that cannot store it. Its memory ends with the command. */
export class LocalRun implements Run {
  readonly afterExit =
    'moves that have started continue, without the throttle of this command. Repeat the command to complete the change';
  readonly #connection: Connection;
  readonly #throttle: Throttle;
  readonly #progress = new Progress();
  /** The defaults that wait for the end of a removal, because a leaving node may hold the feature level too low. */
  readonly #deferred: Readonly<Record<string, number>> | undefined;
  #operation: Operation;
  /** The first step cordons the leaving nodes. */
  #hasCordoned = false;

  /** @throws KafkaError if the goal is impossible */
  constructor(
    connection: Connection,
    goal: Goal,
    state: ClusterState,
    throttle: Throttle,
    featureLevel: number,
  ) {
    checkNodes(goal, state, () => false);
    this.#connection = connection;
    this.#throttle = throttle;
    this.#operation = startOperation(undefined, goal, state, nodeClock.wallMs());
    const { defaults } = planOperation(state, goal, 0);
    if (goal.kind === 'remove' && featureLevel < FEATURE_LEVEL.scaling) this.#deferred = defaults;
    else if (DEFAULT_FACTOR in defaults)
      requireLevel(
        { featureLevel },
        FEATURE_LEVEL.scaling,
        'changing the default replication factor requires',
      );
  }

  async next(): Promise<ClusterOperation> {
    const { admin, client } = this.#connection;
    const { goal } = this.#operation;
    const read = await readClusterState(admin, client.internalCluster(), goal);
    // A node that does not respond cannot show that it is cordoned.
    const hosts = read.hosts.map((host) =>
      (host.isDown || host.isSilent) && this.#hasCordoned && goal.nodes.includes(host.id)
        ? { ...host, isCordoned: true }
        : host,
    );
    const cluster = { ...read, hosts, ...(this.#deferred && { defaults: [] }) };
    this.#progress.measure(this.#operation, cluster, nodeClock.monotonicMs());
    const step = nextStep(this.#operation, {
      cluster,
      wallMs: nodeClock.wallMs(),
      isStalled: this.#progress.isStalled,
    });
    await this.#apply(step);
    this.#hasCordoned = true;
    this.#operation = step.operation;
    if (step.operation.state === 'done') await this.#setDeferredDefaults();
    return this.#progress.describe(step.operation);
  }

  close(): Promise<void> {
    return this.#throttle.restore();
  }

  async #apply({ operation, changes = [], reassignments = [] }: Step): Promise<void> {
    if (operation.moves.length > 0) await this.#throttle.apply();
    await Promise.all(changes.map((change) => this.#change(change).catch(unlessGone)));
    if (reassignments.length === 0) return;
    const results = await this.#connection.admin.alterPartitionReassignments(reassignments);
    throwIfRejected(results.filter(({ error }) => !isGone(error)));
  }

  #change(change: Change): Promise<unknown> {
    const { admin } = this.#connection;
    switch (change.type) {
      case 'cordon':
        return admin.alterConfigs({ broker: change.node }, { [CORDONED]: change.isCordoned ? '*' : null });
      case 'defaults':
        return admin.alterConfigs({ broker: 'all' }, change.configs);
      case 'minIsr':
        return admin.alterConfigs(change.topic, { [MIN_ISR]: change.value });
      case 'voter':
        return change.isVoter ? admin.addVoter({ id: change.node }) : admin.removeVoter({ id: change.node });
      case 'unregister':
        return admin.unregisterBroker(change.node);
    }
  }

  async #setDeferredDefaults(): Promise<void> {
    if (!this.#deferred || Object.keys(this.#deferred).length === 0) return;
    await this.#connection.admin.alterConfigs({ broker: 'all' }, this.#deferred).catch((error: unknown) => {
      if (!(error instanceof KafkaError) || error.code !== 'UNSUPPORTED_VERSION') throw error;
      note(
        `the defaults for new topics are unchanged, so lower topicDefaults in the config files: ${error.message}`,
      );
    });
  }
}

/** Applications may delete topics at any time, and a move may complete before it is withdrawn. */
const GONE: readonly unknown[] = [
  'UNKNOWN_TOPIC_OR_PARTITION',
  'NO_REASSIGNMENT_IN_PROGRESS',
  'BROKER_ID_NOT_REGISTERED',
];
const isGone = (error: unknown): boolean => error instanceof KafkaError && GONE.includes(error.code);

function unlessGone(error: unknown): void {
  if (!isGone(error)) throw error;
}
