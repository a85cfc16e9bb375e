/**
 * Sends the ISR changes of this broker's leader partitions to the controller. Changes from one event loop
 * iteration share one AlterPartition request. Each partition has at most one change in flight.
 */

import { asError } from '../../platform/as-error.ts';
import { PartitionLogAggregator } from '../../platform/logging/partition-log-aggregator.ts';
import type { Clock, Logger, Timers } from '../../platform/ports.ts';
import { ERROR_CODE, errorDefinition } from '../../protocol/errors/errors.ts';
import type {
  AlterPartitionRequest,
  AlterPartitionResponse,
} from '../../protocol/messages/alter-partition.ts';
import type { AlterOutcome } from './isr-state.ts';
import type { LeaderProposal, PartitionLeaderCore } from './partition-leader-core.ts';

/** A partition that has an ISR change to send to the controller. */
export interface ChangingPartition {
  readonly topicId: string;
  readonly partition: number;
  readonly core: PartitionLeaderCore;
  /**
   * Applies the leader's new state, such as a higher high watermark, after `core` has handled the
   * AlterPartition outcome.
   */
  afterStep(): void;
}

export interface IsrUpdaterOptions {
  readonly nodeId: number;
  readonly brokerEpoch: () => number;
  readonly alterPartition: (request: AlterPartitionRequest) => Promise<AlterPartitionResponse>;
  readonly clock: Clock;
  readonly timers: Timers;
  readonly logger: Logger;
}

interface Sent {
  readonly partition: ChangingPartition;
  readonly proposal: LeaderProposal;
}

type TopicResponse = AlterPartitionResponse['topics'][number];

export class IsrUpdater {
  readonly #options: IsrUpdaterOptions;
  readonly #due = new Set<ChangingPartition>();

  constructor(options: IsrUpdaterOptions) {
    this.#options = options;
  }

  /** Queues a partition's ISR proposal, to be sent at the end of this event loop iteration. */
  enqueue(partition: ChangingPartition): void {
    if (this.#due.size === 0) this.#options.timers.soon(() => this.#flush());
    this.#due.add(partition);
  }

  #flush(): void {
    const nowMs = this.#options.clock.monotonicMs();
    const sent: Sent[] = [];
    for (const partition of this.#due) {
      const proposal = partition.core.takeProposal(nowMs);
      if (proposal) sent.push({ partition, proposal });
    }
    this.#due.clear();
    if (sent.length > 0) void this.#send(sent);
  }

  async #send(sent: readonly Sent[]): Promise<void> {
    const { alterPartition, clock, logger } = this.#options;
    let response: AlterPartitionResponse | undefined;
    try {
      response = await alterPartition(this.#request(sent));
    } catch (error) {
      logger.warn(
        { reason: asError(error).message, partitions: sent.length },
        'No response to ISR changes; retrying',
      );
    }
    const nowMs = clock.monotonicMs();
    const lines = new PartitionLogAggregator(logger);
    for (const { partition, proposal } of sent) {
      const outcome = outcomeFor(response, partition);
      const settled = partition.core.onAlterOutcome(proposal.id, outcome, nowMs);
      const error = typeof outcome === 'object' ? errorDefinition(outcome.errorCode).name : outcome;
      const { topicId, partition: index } = partition;
      const isr = proposal.isr.map(({ brokerId }) => brokerId);
      // Log only failures, because the controller logs every successful change.
      if (settled === 'retry' || settled === 'rolledBack')
        lines.add('info', { topicId, partition: index, isr, error, settled }, 'Could not change an ISR');
      partition.afterStep();
    }
    lines.end();
  }

  #request(sent: readonly Sent[]): AlterPartitionRequest {
    const { nodeId, brokerEpoch } = this.#options;
    const topics = new Map<string, AlterPartitionRequest['topics'][number]>();
    for (const { partition, proposal } of sent) {
      const topic = topics.get(partition.topicId) ?? { topicId: partition.topicId, partitions: [] };
      topics.set(partition.topicId, topic);
      topic.partitions.push({
        partitionIndex: partition.partition,
        leaderEpoch: proposal.leaderEpoch,
        partitionEpoch: proposal.partitionEpoch,
        newIsrWithEpochs: proposal.isr.map((member) =>
          member.brokerId === nodeId ? { brokerId: nodeId, brokerEpoch: brokerEpoch() } : { ...member },
        ),
      });
    }
    return { brokerId: nodeId, brokerEpoch: brokerEpoch(), topics: [...topics.values()] };
  }
}

/**
 * Returns one partition's result from an AlterPartition response, or `unknown` if the whole request failed or
 * the response omits the partition.
 */
function outcomeFor(
  response: AlterPartitionResponse | undefined,
  { topicId, partition }: ChangingPartition,
): AlterOutcome {
  if (!response || response.errorCode !== ERROR_CODE.NONE) return 'unknown';
  const topic: TopicResponse | undefined = response.topics.find((each) => each.topicId === topicId);
  return topic?.partitions.find(({ partitionIndex }) => partitionIndex === partition) ?? 'unknown';
}
