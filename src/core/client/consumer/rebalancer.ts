/** Applies assignment changes to a consumer: revokes and adds partitions, and calls the rebalance listener. */

import { warnOfDefault } from '../../platform/editions.ts';
import type { Cluster } from '../cluster/cluster.ts';
import { keyOf, toTopicPartition } from '../topic-partition.ts';
import type { ConsumerCommits } from './commits.ts';
import { type FetchPositions, SEEK_WITHOUT_PARTITIONS } from './fetch-positions.ts';
import type { MemberStateMachine, PartitionId, ReconciliationStep } from './member-state-machine.ts';
import type { NewPartitions } from './new-partitions.ts';
import type { RebalanceListener, StartFrom, TopicPartition } from './options.ts';
import type { PartitionState } from './partition-state.ts';
import type { ConsumerTelemetry } from './stats.ts';
import type { ConsumerInput } from './transaction-input.ts';

/** A new member's partitions arrive in several steps, as their owners release them, each after a heartbeat. */
const FIRST_ASSIGNMENT_MS = 10_000;

type NamedPartition = PartitionId & TopicPartition;

/** The parts of the consumer that a rebalance changes. */
export interface RebalancerParts {
  readonly cluster: Cluster;
  readonly positions: FetchPositions;
  readonly commits: ConsumerCommits;
  readonly input: ConsumerInput;
  readonly telemetry: ConsumerTelemetry;
  /** Wakes a waiting poll. */
  onChange(): void;
}

/** A step whose partitions return no more records. While their handlers finish, the other partitions go on. */
interface Release {
  readonly step: ReconciliationStep;
  readonly states: readonly PartitionState[];
  isDrained: boolean;
}

export class Rebalancer {
  readonly #cluster: Cluster;
  readonly #positions: FetchPositions;
  readonly #member: MemberStateMachine;
  readonly #from: StartFrom;
  readonly #commits: ConsumerCommits;
  readonly #group: string;
  readonly #telemetry: ConsumerTelemetry;
  /** The most recently assigned topic id for each topic name, used to detect recreated topics. */
  readonly #topicIds = new Map<string, string>();
  readonly #newPartitions: NewPartitions;
  readonly #subscribedWallMs: number;
  /** Partitions that were lost when the cluster was restored or replaced, and have not been reassigned yet. */
  readonly #lostInReset = new Set<string>();
  readonly #input: ConsumerInput;
  readonly #onChange: () => void;
  #release: Release | undefined;
  /** The partitions for which `onAssigned` has thrown, and is called again. */
  #unannounced: readonly PartitionState[] = [];
  #hasChanged = false;
  /** True if the next loss needs no warning, because a commit preceded it: at a planned switch, or when a page is left. */
  #isLossHarmless = false;
  listener: RebalanceListener = {};

  constructor(
    { cluster, positions, commits, input, telemetry, onChange }: RebalancerParts,
    member: MemberStateMachine,
    from: StartFrom,
    group: string,
    newPartitions: NewPartitions,
  ) {
    this.#newPartitions = newPartitions;
    this.#subscribedWallMs = cluster.runtime.clock.wallMs();
    this.#group = group;
    this.#telemetry = telemetry;
    this.#cluster = cluster;
    this.#positions = positions;
    this.#member = member;
    this.#from = from;
    this.#commits = commits;
    this.#input = input;
    this.#onChange = onChange;
  }

  /**
   * Executes all pending reconciliation steps. `onStep` runs after each one, to acknowledge it to the
   * coordinator.
   */
  async reconcile(onStep: () => void): Promise<void> {
    this.#expireDeferredSeek();
    while (this.#member.hasStep || this.#release) {
      const step = this.#release?.step ?? this.#member.begin();
      if (step === undefined) break;
      if (step.kind !== 'assign') this.#release ??= this.#beginRelease(step);
      const release = this.#release;
      // A member that has lost its membership meanwhile has nothing to wait for, because it cannot commit.
      if (release?.isDrained === false && this.#member.epoch >= 0) return;
      this.#release = undefined;
      // A partition can be added only once its topic name is known. Revocation needs only the topic id.
      const named = step.kind === 'assign' ? this.#named(step.partitions) : [];
      const done = step.kind === 'assign' ? { ...step, partitions: named } : step;
      try {
        if (release) await this.#endRelease(release);
        else await this.#addPartitions(named);
      } finally {
        this.#member.completed(done, this.#cluster.runtime.realTime.clock.monotonicMs());
        onStep();
      }
      if (done.partitions.length === 0) return;
    }
    if (this.#unannounced.length > 0) await this.#announce([]);
    this.#onSettled();
  }

  /** A member that takes over partitions much later must not skip or repeat the records of their last owner. */
  #expireDeferredSeek(): void {
    const seek = this.#positions.deferredSeek;
    if (seek === undefined || this.#member.epoch < 0) return;
    const nowMs = this.#cluster.runtime.clock.monotonicMs();
    seek.untilMs ??= nowMs + FIRST_ASSIGNMENT_MS;
    if (nowMs < seek.untilMs) return;
    this.#positions.deferredSeek = undefined;
    if (seek.applied.size === 0) this.#cluster.warnOnce(SEEK_WITHOUT_PARTITIONS);
  }

  /** True if `reconcile` has work that the member's steps do not show. */
  get isPending(): boolean {
    return this.#release !== undefined || this.#unannounced.length > 0;
  }

  /** Suspends all partitions until the restored cluster reassigns them with its own committed offsets. */
  onClusterReset(isSwitch: boolean): void {
    const states = [...this.#positions.all()];
    this.#isLossHarmless = isSwitch && states.length > 0 && states.every(isCommitted);
    for (const state of states) {
      this.#positions.suspend(state);
      this.#lostInReset.add(keyOf(state.topicId, state.partition));
    }
  }

  /** Stops the records and handlers of all partitions, which the member has given up. */
  abandonAll(hasCommitted: boolean): void {
    const states = [...this.#positions.all()];
    this.#isLossHarmless = hasCommitted && states.length > 0;
    for (const state of states) {
      this.#positions.suspend(state);
      state.inProgress?.abandon();
    }
  }

  /** Emits the `rebalance` event after the last reconciliation step, if the assignment changed. */
  #onSettled(): void {
    if (!this.#hasChanged) return;
    this.#hasChanged = false;
    this.#telemetry.stats.rebalances++;
    this.#telemetry.events.emit('rebalance', {
      group: this.#group,
      memberEpoch: this.#member.epoch,
      partitions: [...this.#positions.all()].map(toTopicPartition),
    });
  }

  #named(partitions: readonly PartitionId[]): NamedPartition[] {
    const named: NamedPartition[] = [];
    for (const { topicId, partition } of partitions) {
      const topic = this.#cluster.metadata.topicById(topicId)?.name;
      if (topic !== undefined) named.push({ topic, topicId, partition });
      else this.#cluster.addInterestById(topicId);
    }
    return named;
  }

  async #addPartitions(partitions: readonly NamedPartition[]): Promise<void> {
    const added: PartitionState[] = [];
    for (const named of partitions) {
      const { topic, topicId, partition } = named;
      // A cluster restored from a backup may have lost the group's committed offset, and resetting to
      // `latest` would then skip unread records. Start such a partition at the time at which the consumer
      // subscribed.
      const sinceMs = this.#lostInReset.delete(keyOf(topicId, partition))
        ? this.#subscribedWallMs
        : undefined;
      const insteadOfLatest = this.#newPartitions.take(named) ? 'earliest' : sinceMs;
      const isRecreated = (this.#topicIds.get(topic) ?? topicId) !== topicId;
      added.push(this.#positions.add(topic, partition, topicId, this.#from, isRecreated, insteadOfLatest));
    }
    for (const { topic, topicId } of partitions) this.#topicIds.set(topic, topicId);
    if (partitions.length === 0) return;
    if (this.#from !== 'committed')
      warnOfDefault(
        this.#cluster.runtime.warnings,
        { group: this.#group, from: this.#from },
        "consumer: from ignores the group's committed offsets at every start and rebalance",
        'autoOffsetReset instead',
      );
    const assigned = partitions.map(toTopicPartition);
    this.#hasChanged = true;
    this.#telemetry.events.emit('assigned', { partitions: assigned });
    await this.#announce(added);
  }

  /** Calls `onAssigned`. If it throws, it has not run: its partitions return no records until it succeeds. */
  async #announce(added: readonly PartitionState[]): Promise<void> {
    const states = [...this.#unannounced, ...added];
    this.#unannounced = states;
    for (const state of states) state.isUnannounced = true;
    await this.listener.onAssigned?.(states.map(toTopicPartition));
    for (const state of states) state.isUnannounced = false;
    this.#unannounced = [];
  }

  /**
   * Logs a warning about lost partitions. It goes to the console if the application has no listener and no
   * logger.
   */
  #warnOfLoss(partitions: readonly TopicPartition[], hasListener: boolean): void {
    const { logger, warnings } = this.#cluster.runtime;
    (hasListener ? logger : warnings).warn(
      { group: this.#group, partitions: partitions.length, reason: this.#member.lossReason },
      'The consumer lost its partitions; records since the last commit will be processed again',
    );
  }

  #beginRelease(step: ReconciliationStep): Release {
    const { kind, partitions } = step;
    const ids = new Set(partitions.map(({ topicId, partition }) => keyOf(topicId, partition)));
    const states = [...this.#positions.all()].filter((s) => ids.has(keyOf(s.topicId, s.partition)));
    for (const state of states) this.#positions.suspend(state);
    const named = states.map(toTopicPartition);
    this.#hasChanged = true;
    const hasListener = this.#telemetry.events.emit(kind === 'lost' ? 'lost' : 'revoked', {
      partitions: named,
    });
    if (kind === 'lost' && !this.#isLossHarmless)
      this.#warnOfLoss(named, hasListener || this.listener.onLost !== undefined);
    this.#isLossHarmless = false;
    this.#unannounced = this.#unannounced.filter(({ suspended }) => !suspended);
    const draining = kind === 'lost' ? undefined : this.#commits.drain(states);
    const release = { step, states, isDrained: draining === undefined };
    void draining?.then(() => {
      release.isDrained = true;
      this.#onChange();
    });
    return release;
  }

  callOnRevoked(states: readonly PartitionState[]): unknown {
    for (const { ledger } of states) ledger.mayBeDiscarded = this.listener.onRevoked !== undefined;
    return this.listener.onRevoked?.(states.map(toTopicPartition));
  }

  async #endRelease({ step, states, isDrained }: Release): Promise<void> {
    const isLost = step.kind === 'lost' || !isDrained;
    const { listener } = this;
    let wasAnnounced = false;
    try {
      if (isLost) for (const { inProgress } of states) inProgress?.abandon();
      else await this.#commits.commitProcessed(states);
      await (isLost ? listener.onLost?.(states.map(toTopicPartition)) : this.callOnRevoked(states));
      wasAnnounced = listener[isLost ? 'onLost' : 'onRevoked'] !== undefined;
    } finally {
      // Wait for in-flight commits, which could otherwise overwrite the next owner's commits.
      if (!isLost) await this.#commits.settled();
      for (const state of states) {
        this.#input.onReleased(state, wasAnnounced);
        this.#commits.released.add(state.name);
        this.#positions.remove(state);
      }
    }
  }
}

/** True if the group's offset covers every record that the application has received. */
const isCommitted = ({ next, committed }: PartitionState): boolean => next.offset === committed;
