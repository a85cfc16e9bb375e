/**
 * Finds out whether compaction has removed tombstones that a sink has not applied. The cluster reports that for every
 * group, and keeps the report until an operator clears it. A sink cannot repair its destination, because other writers
 * may own the rows that the topic lacks.
 */

import type { TopicPartition } from '../../client/node.ts';
import { missedDeletionsOf } from '../../core/client/admin/missed-deletions.ts';
import type { MissedDeletions } from '../../core/client/admin/operation-types.ts';
import type { Cluster } from '../../core/client/cluster/cluster.ts';
import { compactionProgressOf } from '../../core/client/cluster/compaction-progress.ts';
import { SINK_COMMIT } from '../../core/client/sink-commits.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';
import { AlterMissedDeletions } from '../../core/protocol/messages/missed-deletions.ts';
import { SinkError } from './errors.ts';
import { PartitionFailure } from './pauses.ts';
import { hasLostMembership } from './retrying.ts';
import type { CommonSettings } from './settings.ts';
import type { SinkPartition } from './store.ts';

const CHECK_INTERVAL_MS = 10_000;

export class DeletionWatch {
  readonly #cluster: Cluster;
  readonly #settings: CommonSettings;
  #missed: readonly MissedDeletions[] = [];
  #refreshing: Promise<void> | undefined;
  #dueMs = 0;
  /** Selects the node, so that one that fails or has stale metadata does not hide a report. */
  #attempts = 0;

  constructor(cluster: Cluster, settings: CommonSettings) {
    this.#cluster = cluster;
    this.#settings = settings;
  }

  /** Reads the group's reports. Concurrent calls share one request. */
  refresh(): Promise<void> {
    this.#dueMs = this.#cluster.runtime.clock.monotonicMs() + CHECK_INTERVAL_MS;
    this.#refreshing ??= missedDeletionsOf(this.#cluster, this.#settings.group, this.#attempts++)
      .then((missed) => {
        this.#missed = missed;
      })
      .finally(() => {
        this.#refreshing = undefined;
      });
    return this.#refreshing;
  }

  /** Does not delay the writes. A report stays, so the next attempt makes up for one that fails. */
  refreshIfDue(): void {
    if (this.#cluster.runtime.clock.monotonicMs() >= this.#dueMs) this.refresh().catch(() => {});
  }

  /** @throws SinkError `DELETIONS_MISSED` if the partition was reported at the last refresh */
  check({ topic, partition }: TopicPartition): void {
    const missed = this.#missed.find((each) => each.topic === topic && each.partition === partition);
    if (!missed) return;
    const Failure = this.#settings.onFailure === 'pause' ? PartitionFailure : SinkError;
    throw new Failure(
      'DELETIONS_MISSED',
      `compaction has removed tombstones of ${topic}-${partition} below offset ${missed.offset} that the group ${this.#settings.group} had not read, so the destination may keep deleted keys`,
    );
  }

  /**
   * Starts the watch of a partition for which the group has no offset. The cluster reports only groups with one, but
   * the destination's `position` outlasts an expired group. The commit marks the position as checked.
   */
  async adopt(at: SinkPartition, position: number | undefined): Promise<void> {
    const { group: groupId, from } = this.#settings;
    if (position === undefined && from === 'latest') return;
    const { topic, partition } = at;
    try {
      const { purgedOffset: offset = 0 } = await compactionProgressOf(this.#cluster, at);
      if (offset <= (position ?? 0)) return;
      if (position) {
        const request = { groupId, clears: false, partitions: [{ topic, partition, offset }] };
        await this.#cluster.sendAny(AlterMissedDeletions, request, this.#attempts++);
      }
    } catch (error) {
      if (error instanceof KafkaError && error.code === 'UNSUPPORTED_VERSION') return;
      throw error;
    }
    // Without this commit, a crash after the first write of a new sink would look like an expired group.
    await at.commit(position ?? 0, SINK_COMMIT).catch((error: unknown) => {
      // The next owner repeats these steps.
      if (!hasLostMembership(error)) throw error;
    });
  }
}
