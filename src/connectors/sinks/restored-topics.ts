/**
 * Keeps sinks exactly once across a restore.
 *
 * A restored topic has a new id. Its records are those of the original topic up to the end of the backup, and its new
 * records reuse the offsets of those that were lost. A store therefore sees such a partition as consecutive
 * *generations*, each with the id of the topic to which its records were first written. It recognizes the restored
 * records that it has already stored, and never mistakes a new record for a lost one.
 */

import type { TopicLineage } from '../../core/protocol/messages/topic-origins.ts';
import type { SinkPartition, SinkRecord, Store, Written } from './store.ts';

/** The offsets of a partition that were first written to one topic. */
interface Generation {
  readonly partition: SinkPartition;
  readonly startOffset: number;
  readonly endOffset: number;
}

interface RestoredPartition {
  /** Invariant: contiguous from offset 0, and the last one has no end. */
  readonly generations: readonly Generation[];
  /** The generation whose records the store may be buffering. */
  current: Generation | undefined;
}

/** Passes the partitions of restored topics to a store generation by generation, and all others unchanged. */
export class GenerationStore implements Pick<Store, 'position' | 'write' | 'finish' | 'drop'> {
  readonly #store: Store;
  readonly #restored = new Map<string, RestoredPartition>();

  constructor(store: Store) {
    this.#store = store;
  }

  /** Must precede all other calls for a newly assigned partition. */
  assign(partition: SinkPartition, { restoredMs, origins }: TopicLineage, committedOffset = 0): void {
    if (origins.length === 0) return;
    const generations: Generation[] = [];
    const own = { topicId: partition.topicId, restoredMs, endOffsets: undefined };
    for (const { topicId, restoredMs, endOffsets } of [...origins, own]) {
      const startOffset = generations.at(-1)?.endOffset ?? 0;
      const endOffset = endOffsets ? (endOffsets[partition.partition] ?? 0) : Number.POSITIVE_INFINITY;
      if (endOffset <= startOffset) continue;
      const metadata =
        startOffset <= committedOffset && committedOffset < endOffset ? partition.metadata : null;
      generations.push({
        partition: { ...partition, topicId, restoredMs, metadata },
        startOffset,
        endOffset,
      });
    }
    this.#restored.set(keyOf(partition), { generations, current: undefined });
  }

  /** Returns the position in the newest generation that has one. */
  async position(partition: SinkPartition): Promise<number | undefined> {
    const restored = this.#restored.get(keyOf(partition));
    if (!restored) return this.#store.position?.(partition);
    let position: number | undefined;
    for (const { partition, endOffset } of restored.generations) {
      const stored = await this.#store.position?.(partition);
      // The destination may be ahead of the backup. The records that it has beyond the end are not these.
      // After a failback, a newer generation has the id of an older one, and may still have that one's position.
      if (stored !== undefined) position = Math.max(position ?? 0, Math.min(stored, endOffset));
    }
    return position;
  }

  async write(partition: SinkPartition, records: readonly SinkRecord[]): Promise<Written> {
    const restored = this.#restored.get(keyOf(partition));
    if (!restored) return this.#store.write(partition, records);
    let written: Written = { stored: 0 };
    for (const generation of restored.generations) {
      const { startOffset, endOffset } = generation;
      const own = records.filter(({ offset }) => startOffset <= offset && offset < endOffset);
      const { current } = restored;
      // A repeated call contains the records of generations that are already finished.
      if (current && startOffset < current.startOffset) continue;
      if (own.length === 0 && generation !== current) continue;
      if (current && generation !== current) {
        const finished = await this.finish(partition);
        if (finished?.isOvertaken) return finished;
      }
      restored.current = generation;
      written = within(generation, await this.#store.write(generation.partition, own));
      if (written.isOvertaken || written.rejected?.length) break;
    }
    return written;
  }

  async finish(partition: SinkPartition): Promise<Written> {
    const restored = this.#restored.get(keyOf(partition));
    if (!restored) return (await this.#store.finish?.(partition)) ?? { stored: 0 };
    const { current } = restored;
    const written = current && (await this.#store.finish?.(current.partition));
    return written ? within(current, written) : { stored: 0 };
  }

  async drop(partition: SinkPartition): Promise<void> {
    const restored = this.#restored.get(keyOf(partition));
    if (!restored) return this.#store.drop?.(partition);
    restored.current = undefined;
    for (const generation of restored.generations) await this.#store.drop?.(generation.partition);
  }
}

const within = ({ endOffset }: Generation, written: Written): Written => ({
  ...written,
  stored: Math.min(written.stored, endOffset),
});

const keyOf = ({ topicId, partition }: SinkPartition): string => `${topicId}/${partition}`;
