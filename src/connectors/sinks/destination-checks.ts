/**
 * Lets a store compare its destination with the progress of the group, because the group's offsets outlive a table that
 * is dropped, and say nothing about another server. The partitions of a topic share each check.
 */

import type { Consumer, Odradek } from '../../client/node.ts';
import { hasCode } from '../../core/client/fitted-send.ts';
import { isSinkCommit, showsWrite, withoutPause } from '../../core/client/sink-commits.ts';
import { hasLostKeys } from '../runtime/topic-offsets.ts';
import type { AssignedPartition } from './assigned-partition.ts';
import type { CopiedTopic, Store } from './store.ts';

type Checked = Pick<AssignedPartition, 'topic' | 'topicId' | 'partition' | 'lineage'>;

export class DestinationChecks {
  readonly #client: Odradek;
  readonly #consumer: Pick<Consumer, 'committed'>;
  readonly #store: Store;
  readonly #topics = new Map<string, CopiedTopic>();
  readonly #running = new Map<string, Promise<readonly number[]>>();

  constructor(client: Odradek, consumer: Pick<Consumer, 'committed'>, store: Store) {
    this.#client = client;
    this.#consumer = consumer;
    this.#store = store;
  }

  /** Must precede the start of a partition. */
  async beforeStart(at: Checked): Promise<void> {
    await this.#check(at, undefined);
  }

  /** Checks again without a request to the cluster. True if the store wants earlier records of the partition. */
  async isRewound(at: Checked): Promise<boolean> {
    return (await this.#check(at, this.#topics.get(at.topic))).includes(at.partition);
  }

  async #check(at: Checked, known: CopiedTopic | undefined): Promise<readonly number[]> {
    if (!this.#store.reconcile) return [];
    const reconcile = async (): Promise<readonly number[]> => {
      const topic = known ?? (await this.#describe(at));
      this.#topics.set(at.topic, topic);
      return (await this.#store.reconcile?.(topic)) ?? [];
    };
    const running =
      this.#running.get(at.topicId) ?? reconcile().finally(() => this.#running.delete(at.topicId));
    this.#running.set(at.topicId, running);
    return running;
  }

  async #describe({ topic, topicId, partition, lineage }: Checked): Promise<CopiedTopic> {
    const known = this.#client.internalCluster().metadata.topic(topic)?.partitions.length ?? 0;
    const partitions = Math.max(known, partition + 1);
    const committed = await this.#consumer.committed(
      Array.from({ length: partitions }, (_, each) => ({ topic, partition: each })),
    );
    const metadata = committed.flatMap((each) => (each?.offset ? (withoutPause(each.metadata) ?? []) : []));
    return {
      topic,
      topicId,
      partitions,
      origins: lineage.origins,
      hasProgress: metadata.some(isSinkCommit),
      wasWritten: metadata.some(showsWrite),
      mayLackKeys: () =>
        hasLostKeys(this.#client, topic).catch((error: unknown) => {
          if (hasCode(error, ['TOPIC_AUTHORIZATION_FAILED'])) return true;
          throw error;
        }),
    };
  }
}
