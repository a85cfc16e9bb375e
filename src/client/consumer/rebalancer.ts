/** Applies assignment changes to a consumer: revokes and adds partitions, and calls the rebalance listener. */

import { warnOfDefault } from '../../platform/editions.ts';
import type { Cluster } from '../cluster/cluster.ts';
import { keyOf, toTopicPartition } from '../topic-partition.ts';
import type { ConsumerCommits } from './commits.ts';
import type { FetchPositions } from './fetch-positions.ts';
import type { MemberStateMachine, PartitionId, ReconciliationStep } from './member-state-machine.ts';
import type { NewPartitions } from './new-partitions.ts';
import type { RebalanceListener, StartFrom, TopicPartition } from './options.ts';
import type { PartitionState } from './partition-state.ts';
import type { ConsumerTelemetry } from './stats.ts';

type NamedPartition = PartitionId & TopicPartition;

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
  #hasChanged = false;
  /** True if the next loss is due to a planned switch, before which everything was committed. */
  #isCleanSwitch = false;
  listener: RebalanceListener = {};

  constructor(
    cluster: Cluster,
    positions: FetchPositions,
    member: MemberStateMachine,
    from: StartFrom,
    commits: ConsumerCommits,
    group: string,
    telemetry: ConsumerTelemetry,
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
  }

  /**
   * Executes all pending reconciliation steps. `onStep` runs after each one, to acknowledge it to the
   * coordinator.
   */
  async reconcile(onStep: () => void): Promise<void> {
    while (this.#member.hasStep) {
      const step = this.#member.begin();
      if (step === undefined) return this.#onSettled();
      // A partition can be added only once its topic name is known. Revocation needs only the topic id.
      const named = step.kind === 'assign' ? this.#named(step.partitions) : [];
      const done = step.kind === 'assign' ? { ...step, partitions: named } : step;
      try {
        if (step.kind === 'assign') await this.#addPartitions(named);
        else await this.#removePartitions(step);
      } finally {
        this.#member.completed(done, this.#cluster.runtime.realTime.clock.monotonicMs());
        onStep();
      }
      if (done.partitions.length === 0) return;
    }
  }

  /** Suspends all partitions until the restored cluster reassigns them with its own committed offsets. */
  onClusterReset(isSwitch: boolean): void {
    const states = [...this.#positions.all()];
    this.#isCleanSwitch = isSwitch && states.length > 0 && states.every(isCommitted);
    for (const state of states) {
      this.#positions.suspend(state);
      this.#lostInReset.add(keyOf(state.topicId, state.partition));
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
      this.#positions.add(topic, partition, topicId, this.#from, isRecreated, insteadOfLatest);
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
    await this.listener.onAssigned?.(assigned);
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

  async #removePartitions({ kind, partitions }: ReconciliationStep): Promise<void> {
    const ids = new Set(partitions.map(({ topicId, partition }) => keyOf(topicId, partition)));
    const states = [...this.#positions.all()].filter((s) => ids.has(keyOf(s.topicId, s.partition)));
    for (const state of states) this.#positions.suspend(state);
    const named = states.map(toTopicPartition);
    this.#hasChanged = true;
    const hasListener = this.#telemetry.events.emit(kind === 'lost' ? 'lost' : 'revoked', {
      partitions: named,
    });
    if (kind === 'lost' && !this.#isCleanSwitch)
      this.#warnOfLoss(named, hasListener || this.listener.onLost !== undefined);
    this.#isCleanSwitch = false;
    try {
      if (kind === 'lost') {
        for (const { inProgress } of states) inProgress?.abandon();
        await this.listener.onLost?.(named);
      } else {
        await this.#commits.drainAndCommit(states);
        await this.listener.onRevoked?.(named);
        // Wait for in-flight commits, which could otherwise overwrite the next owner's commits.
        await this.#commits.settled();
      }
    } finally {
      for (const state of states) this.#positions.remove(state);
    }
  }
}

/** True if the group's offset covers every record that the application has received. */
const isCommitted = ({ next, committed }: PartitionState): boolean => next.offset === committed;
