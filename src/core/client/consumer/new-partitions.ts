/**
 * Tracks which partitions were created after a consumer subscribed. All their records are newer than the
 * subscription, so even a consumer that starts at `latest` must read them from the beginning.
 */

import { ZERO_UUID } from '../../protocol/bytes/uuid.ts';
import { ERROR_CODE, KafkaError } from '../../protocol/errors/errors.ts';
import { Metadata, type MetadataResponse } from '../../protocol/messages/metadata.ts';
import { check } from '../admin/retry.ts';
import type { Cluster } from '../cluster/cluster.ts';
import { keyOf, type TopicPartition } from '../topic-partition.ts';
import type { PartitionId, Subscription } from './member-state-machine.ts';

interface Layout {
  readonly topicId: string;
  readonly partitions: number;
}

const NO_TOPIC: Layout = { topicId: ZERO_UUID, partitions: 0 };

export class NewPartitions {
  readonly #cluster: Cluster;
  #subscription: Subscription | undefined;
  /** The id and partition count of each topic when the consumer subscribed, keyed by topic name. */
  #layouts = new Map<string, Layout>();
  /** True if `#layouts` covers every topic that existed at the time of the subscription. */
  #isComplete = false;
  readonly #taken = new Set<string>();

  constructor(cluster: Cluster) {
    this.#cluster = cluster;
  }

  /** Records the current partition counts. It requests fresh metadata, because the cache may be minutes old. */
  async subscribe(subscription: Subscription): Promise<void> {
    const { names, pattern } = subscription;
    const before = new Set(this.#subscription?.names);
    this.#subscription = subscription;
    this.#layouts = new Map([...this.#layouts].filter(([name]) => before.has(name) && names.includes(name)));
    this.#isComplete = false;
    const topics = pattern === undefined ? names.map((name) => ({ topicId: ZERO_UUID, name })) : null;
    await this.#cluster
      .retry(Number.POSITIVE_INFINITY, async () => {
        if (this.#subscription !== subscription) return;
        const response = await this.#cluster.sendHedged(Metadata, { topics, allowAutoTopicCreation: false });
        check(response);
        if (!isCaughtUp(response)) throw new KafkaError('BROKER_NOT_AVAILABLE', 'the node is still starting');
        if (this.#subscription === subscription) this.#learn(response, topics === null);
      })
      // Ignore the error, because heartbeats fail in the same way and report it to the application.
      .catch(() => {});
  }

  unsubscribe(): void {
    this.#subscription = undefined;
  }

  /**
   * Returns true if the partition was created after the consumer subscribed and is assigned to it for the
   * first time.
   */
  take({ topic, topicId, partition }: TopicPartition & PartitionId): boolean {
    const layout = this.#layouts.get(topic) ?? (this.#isComplete ? NO_TOPIC : undefined);
    if (layout === undefined || (layout.topicId === topicId && partition < layout.partitions)) return false;
    const key = keyOf(topicId, partition);
    const isFirst = !this.#taken.has(key);
    this.#taken.add(key);
    return isFirst;
  }

  #learn({ topics }: MetadataResponse, isComplete: boolean): void {
    this.#isComplete = isComplete;
    for (const { name, errorCode, topicId, partitions } of topics) {
      const isKnown = errorCode === ERROR_CODE.NONE || errorCode === ERROR_CODE.UNKNOWN_TOPIC_OR_PARTITION;
      if (name === null || !isKnown || this.#layouts.has(name)) continue;
      // The responding node may have stale metadata, which would make existing partitions look newly created
      // later. Prefer the client's cache if it knows a topic or partitions that the response lacks.
      const cached = this.#cluster.metadata.topic(name);
      const isAhead = cached !== undefined && (errorCode !== ERROR_CODE.NONE || cached.topicId === topicId);
      this.#layouts.set(name, {
        topicId: isAhead ? cached.topicId : topicId,
        partitions: Math.max(partitions.length, isAhead ? cached.partitions.length : 0),
      });
    }
  }
}

/**
 * Returns false for a node that is still loading metadata. Topics missing from its response would be mistaken
 * for new ones.
 */
function isCaughtUp({ brokers, registrations = [] }: MetadataResponse): boolean {
  return registrations.length === 0
    ? brokers.length > 0
    : registrations.some(({ isResponder }) => isResponder);
}
