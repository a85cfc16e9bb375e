/**
 * Caches the metadata of the topics that the client uses. It does no I/O.
 *
 * A lagging broker may still report a former leader, or the old id of a recreated topic. The cache ignores
 * such stale metadata. Otherwise a producer could report written records as failed, or report records as
 * written although they were deleted with the old topic.
 */

import type { Explained, Purpose } from '../../protocol/access/denials.ts';
import { ERROR_CODE } from '../../protocol/errors/errors.ts';
import type { MetadataResponse } from '../../protocol/messages/metadata.ts';
import { compareHistory, extendHistory, type History, NO_HISTORY, type ResetReason } from './history.ts';

export interface PartitionMetadata {
  readonly partition: number;
  /** The leader's broker id, or undefined while the partition has no leader, for example during an election. */
  readonly leaderId: number | undefined;
  readonly leaderEpoch: number;
  readonly replicas: readonly number[];
  readonly isr: readonly number[];
  readonly offlineReplicas: readonly number[];
  readonly eligibleLeaderReplicas: readonly number[];
}

export interface TopicMetadata {
  readonly name: string;
  readonly topicId: string;
  readonly isInternal: boolean;
  /** The queue that owns the topic. It is empty if there is none, and absent or null if that is unknown. */
  readonly queue?: string | null | undefined;
  /** The topic's partitions, indexed by partition number, without gaps. */
  readonly partitions: readonly PartitionMetadata[];
}

/** A change of a partition's leader. */
export interface LeaderMove {
  readonly topic: string;
  readonly partition: number;
  readonly from: number | undefined;
  readonly to: number | undefined;
  readonly leaderEpoch: number;
}

type WireTopic = MetadataResponse['topics'][number];

export class MetadataCache {
  readonly #topics = new Map<string, TopicMetadata>();
  /**
   * The error code of each topic whose last metadata lookup failed. The topic's previous metadata stays in
   * `#topics`, because its leader epochs are needed to recognize stale responses later.
   */
  readonly #errors = new Map<string, Explained>();
  readonly #namesById = new Map<string, string>();
  /** The last reported metadata of each topic, with the metadata log offset of the broker that reported it. */
  readonly #reported = new Map<string, { readonly offset: number; readonly topic: WireTopic }>();
  #history = NO_HISTORY;
  #reset: ResetReason | undefined;
  readonly #moves: LeaderMove[] = [];

  get history(): History {
    return this.#history;
  }

  get partitionCount(): number {
    let count = 0;
    for (const { partitions } of this.#topics.values()) count += partitions.length;
    return count;
  }

  topic(name: string): TopicMetadata | undefined {
    return this.#errors.has(name) ? undefined : this.#topics.get(name);
  }

  topicById(topicId: string): TopicMetadata | undefined {
    const name = this.#namesById.get(topicId);
    return name === undefined ? undefined : this.topic(name);
  }

  /** Returns the topic's error code from the last Metadata response, or 0 if there was none. */
  topicError(name: string): number {
    return this.#errors.get(name)?.errorCode ?? ERROR_CODE.NONE;
  }

  /** Returns the node's message if it has denied a topic. */
  denial(name: string, purpose?: Purpose): string | null | undefined {
    const error = this.#errors.get(name);
    return (purpose && error?.[purpose]) ?? error?.errorMessage;
  }

  /** Returns and clears the leader changes recorded since the last call. */
  takeMoves(): readonly LeaderMove[] {
    return this.#moves.splice(0);
  }

  partition(topic: string, partition: number): PartitionMetadata | undefined {
    return this.topic(topic)?.partitions[partition];
  }

  /** Looks up a partition by topic id. Returns undefined if the topic has been recreated with a new id. */
  partitionById({
    topicId,
    partition,
  }: {
    readonly topicId: string;
    readonly partition: number;
  }): PartitionMetadata | undefined {
    return this.topicById(topicId)?.partitions[partition];
  }

  /**
   * Returns whether the cluster was restored or replaced since the last call, or undefined if neither
   * happened.
   */
  takeReset(): ResetReason | undefined {
    const reset = this.#reset;
    this.#reset = undefined;
    return reset;
  }

  /**
   * Forgets all topics and their epochs if the response shows that the cluster was restored or replaced.
   * `known` is the value of `history` when the request was sent. Returns false if it is uncertain whether the
   * response comes from the same metadata log as the cached state.
   */
  observe(response: MetadataResponse, known: History): boolean {
    if (known.resets !== this.#history.resets) return false;
    const found = compareHistory(known, response);
    if (found === 'restored' || found === 'replaced') this.#forget(found);
    else if (this.#hasOlderEpochs(response)) this.#forget('restored');
    this.#history = extendHistory(this.#history, response);
    return found !== 'undecided';
  }

  /** Forgets everything, because the client now uses another cluster. */
  replace(clusterId: string): void {
    this.#forget('replaced');
    this.#history = { ...this.#history, clusterId };
  }

  #forget(reason: ResetReason): void {
    this.#reset = reason;
    this.#history = { ...NO_HISTORY, resets: this.#history.resets + 1 };
    this.#topics.clear();
    this.#errors.clear();
    this.#namesById.clear();
    this.#reported.clear();
  }

  /**
   * Returns true if a response that is at least as recent as the cache reports a lower leader epoch for a
   * partition. Leader epochs never decrease in normal operation, so the cluster must have been restored from
   * a backup.
   */
  #hasOlderEpochs({ topics, metadataOffset = -1 }: MetadataResponse): boolean {
    return topics.some(({ name, topicId, partitions }) => {
      const reported = this.#reported.get(name ?? '');
      if (reported?.topic.topicId !== topicId || reported.offset < 0 || metadataOffset < reported.offset)
        return false;
      return partitions.some(({ partitionIndex, leaderEpoch }, i) => {
        const before = reported.topic.partitions[i];
        return before?.partitionIndex === partitionIndex && leaderEpoch < before.leaderEpoch;
      });
    });
  }

  apply(response: MetadataResponse, known = this.#history): void {
    if (known.resets !== this.#history.resets) return;
    this.observe(response, known);
    const { metadataOffset = -1 } = response;
    for (const topic of response.topics) {
      const { name } = topic;
      // Skip the topic if this broker is further behind in the metadata log than the broker that last
      // reported it. Brokers of older releases report no offset (-1), so this check does not apply to them.
      if (name === null || (metadataOffset >= 0 && metadataOffset < (this.#reported.get(name)?.offset ?? -1)))
        continue;
      this.#reported.set(name, { offset: metadataOffset, topic });
      this.#applyTopic({ ...topic, name });
    }
  }

  /** Applies the leader hint of an error response (KIP-951). Returns true if the cache changed. */
  applyLeaderHint(topicId: string, partition: number, leaderId: number, leaderEpoch: number): boolean {
    const topic = this.topicById(topicId);
    const known = topic?.partitions[partition];
    if (!topic || !known || leaderEpoch <= known.leaderEpoch) return false;
    const partitions = [...topic.partitions];
    partitions[partition] = { ...known, leaderId, leaderEpoch };
    this.#noteMove(topic.name, known, partitions[partition]);
    this.#topics.set(topic.name, { ...topic, partitions });
    return true;
  }

  #applyTopic(wire: WireTopic & { readonly name: string }): void {
    if (wire.errorCode !== ERROR_CODE.NONE) {
      this.#errors.set(wire.name, wire);
      return;
    }
    this.#errors.delete(wire.name);
    const old = this.#topics.get(wire.name);
    if (old !== undefined && old.topicId !== wire.topicId) this.#namesById.delete(old.topicId);
    const before = old?.topicId === wire.topicId ? old : undefined;
    const partitions: PartitionMetadata[] = [];
    for (const partition of [...wire.partitions].sort((a, b) => a.partitionIndex - b.partitionIndex)) {
      const known = before?.partitions[partition.partitionIndex];
      const current = known && known.leaderEpoch > partition.leaderEpoch ? known : partitionOf(partition);
      if (known) this.#noteMove(wire.name, known, current);
      partitions.push(current);
    }
    this.#namesById.set(wire.topicId, wire.name);
    this.#topics.set(wire.name, {
      name: wire.name,
      topicId: wire.topicId,
      isInternal: wire.isInternal,
      queue: wire.queue,
      partitions,
    });
  }

  #noteMove(topic: string, before: PartitionMetadata, now: PartitionMetadata): void {
    if (before.leaderId === now.leaderId) return;
    const { partition, leaderEpoch } = now;
    this.#moves.push({ topic, partition, from: before.leaderId, to: now.leaderId, leaderEpoch });
  }
}

function partitionOf(wire: WireTopic['partitions'][number]): PartitionMetadata {
  return {
    partition: wire.partitionIndex,
    leaderId: wire.leaderId < 0 ? undefined : wire.leaderId,
    leaderEpoch: wire.leaderEpoch,
    replicas: wire.replicaNodes,
    isr: wire.isrNodes,
    offlineReplicas: wire.offlineReplicas,
    eligibleLeaderReplicas: wire.eligibleLeaderReplicas,
  };
}
