import type { TopicPartition } from './options.ts';

/** The offsets up to which a topic is read. */
export interface EndGoal {
  /** The offset to stop at, indexed by partition number. It is 0 for a partition with no records to read. */
  readonly offsets: readonly number[];
  /** Called after an empty poll. Throws if the end offsets can no longer be reached. */
  check(): Promise<void>;
  /** Returns the group's committed offsets, which show the progress of partitions assigned to other members. */
  readonly committed?: () => Promise<ReadonlyMap<number, number>>;
}

interface Positions {
  assignment(): TopicPartition[];
  position(partition: TopicPartition): Promise<number>;
}

/** Detects when every partition has been read to its end offset, by this consumer or by other group members. */
export class EndWatch {
  readonly #source: Positions;
  readonly #goal: EndGoal;

  constructor(source: Positions, goal: EndGoal) {
    this.#source = source;
    this.#goal = goal;
  }

  includes({ partition, offset }: { readonly partition: number; readonly offset: number }): boolean {
    return offset < this.#endOf(partition);
  }

  /**
   * Returns true once all partitions have been read to their end offsets. Partitions of other members are
   * judged by their committed offsets. Those are checked only after an empty poll (`isIdle`), because this
   * consumer may not have its assignment before then.
   */
  async reached(isIdle: boolean): Promise<boolean> {
    if (isIdle) await this.#goal.check();
    const owned = this.#source.assignment();
    for (const which of owned) {
      if ((await this.#source.position(which)) < this.#endOf(which.partition)) return false;
    }
    const queued = new Set(owned.map(({ partition }) => partition));
    const others = [...this.#goal.offsets.keys()].filter(
      (partition) => this.#endOf(partition) > 0 && !queued.has(partition),
    );
    if (others.length === 0) return true;
    if (!isIdle) return false;
    const committed = await this.#goal.committed?.();
    return others.every((partition) => (committed?.get(partition) ?? 0) >= this.#endOf(partition));
  }

  #endOf(partition: number): number {
    return this.#goal.offsets[partition] ?? 0;
  }
}
