/** Looks up committed offsets, end offsets and offsets by timestamp for the application. */

import type { Cluster } from '../cluster/cluster.ts';
import { ClientError } from '../errors.ts';
import { keyOf, type TopicPartition } from '../topic-partition.ts';
import type { FetchPositions } from './fetch-positions.ts';
import { fetchCommitted, LATEST_TIMESTAMP, listOffset } from './offset-resolver.ts';
import type { ConsumerSettings, PartitionOffset } from './options.ts';

/** A result of `offsetsForTimes`: the first record at or after the requested timestamp. */
export interface OffsetAndTimestamp extends TopicPartition {
  /** The record's offset in its partition. */
  readonly offset: number;
  /** The record's timestamp, in milliseconds since the epoch. */
  readonly timestamp: number;
  /** The leader epoch in which the record was written, or -1 if unknown. */
  readonly leaderEpoch: number;
}

export class OffsetLookups {
  readonly #cluster: Cluster;
  readonly #settings: Pick<ConsumerSettings, 'group' | 'isolationLevel'>;
  readonly #positions: FetchPositions;

  constructor(
    cluster: Cluster,
    settings: Pick<ConsumerSettings, 'group' | 'isolationLevel'>,
    positions: FetchPositions,
  ) {
    this.#cluster = cluster;
    this.#settings = settings;
    this.#positions = positions;
  }

  committed(
    partitions: readonly TopicPartition[],
    deadlineMs: number,
    signal: AbortSignal | undefined,
  ): Promise<(PartitionOffset | undefined)[]> {
    let runs = 0;
    return this.#cluster.acrossSwitch(() => this.#committed(partitions, deadlineMs, signal, runs++ > 0));
  }

  /** Right after a planned switch, the assigned partitions still have the topic ids of the former primary. */
  async #committed(
    partitions: readonly TopicPartition[],
    deadlineMs: number,
    signal: AbortSignal | undefined,
    hasSwitched: boolean,
  ): Promise<(PartitionOffset | undefined)[]> {
    const { group } = this.#settings;
    if (group === undefined)
      throw new ClientError('INVALID_STATE', 'committed needs a consumer with a group');
    const ids: { readonly topicId: string; readonly partition: number }[] = [];
    const attempt = async () => {
      for (const each of partitions.slice(ids.length)) {
        // For an assigned partition, use the id of the topic that is being consumed. A lookup by name would
        // return a different id if the topic has been deleted and recreated.
        const assigned = hasSwitched ? undefined : this.#positions.get(each);
        const known = assigned ?? (await this.#cluster.topic(each.topic, deadlineMs));
        ids.push({ topicId: known.topicId, partition: each.partition });
      }
      return fetchCommitted(this.#cluster, group, ids);
    };
    const found = await this.#cluster.retry(deadlineMs, attempt, signal);
    return partitions.map(({ topic, partition }, i) => {
      const offset = found.get(keyOf(ids[i]?.topicId ?? '', partition));
      return offset && { topic, partition, ...offset };
    });
  }

  async offsetsForTimes(
    partitions: readonly (TopicPartition & { readonly timestamp: number })[],
    deadlineMs: number,
    signal: AbortSignal | undefined,
  ): Promise<(OffsetAndTimestamp | undefined)[]> {
    for (const { timestamp } of partitions) {
      if (!Number.isSafeInteger(timestamp) || timestamp < 0)
        throw new ClientError('INVALID_STATE', `${timestamp} is not a time in milliseconds since the epoch`);
    }
    return this.#offsetsAt(partitions, deadlineMs, signal);
  }

  /** Returns the end offsets of the partitions at this consumer's isolation level. */
  async ends(
    partitions: readonly TopicPartition[],
    deadlineMs: number,
    signal?: AbortSignal,
  ): Promise<number[]> {
    const latest = partitions.map(({ topic, partition }) => ({
      topic,
      partition,
      timestamp: LATEST_TIMESTAMP,
    }));
    return (await this.#offsetsAt(latest, deadlineMs, signal)).map((found) => found?.offset ?? 0);
  }

  #offsetsAt(
    partitions: readonly (TopicPartition & { readonly timestamp: number })[],
    deadlineMs: number,
    signal: AbortSignal | undefined,
  ): Promise<(OffsetAndTimestamp | undefined)[]> {
    return Promise.all(
      partitions.map(({ topic, partition, timestamp }) =>
        this.#cluster.retry(
          deadlineMs,
          () => this.#offsetAt(topic, partition, timestamp, deadlineMs),
          signal,
        ),
      ),
    );
  }

  async #offsetAt(
    topic: string,
    partition: number,
    timestamp: number,
    deadlineMs: number,
  ): Promise<OffsetAndTimestamp | undefined> {
    const metadata = await this.#cluster.topicWithPartition(topic, partition, deadlineMs);
    const of = metadata.partitions[partition];
    if (of === undefined) return undefined;
    try {
      const listed = await listOffset(this.#cluster, topic, of, timestamp, this.#settings.isolationLevel);
      return listed.offset < 0 ? undefined : { topic, partition, ...listed };
    } catch (error) {
      // The leader may have moved, so refresh the metadata before the retry.
      this.#cluster.requestUpdate();
      throw error;
    }
  }
}
