/**
 * Decides which record of a key is the newest, for lookups, tables and their checkers alike. Within a partition it is
 * the one with the highest offset. Across partitions it is the one with the highest timestamp, and then the one in the
 * highest partition.
 */

export interface RecordPlace {
  readonly partition: number;
  readonly offset: number;
  readonly timestamp: number;
}

/**
 * Returns whether `record` is newer than `other`. The order is not transitive, because timestamps can go backward
 * within a partition. Keep the newest record of each partition, and choose among those with `newestOf`.
 */
export function isNewer(record: RecordPlace, other: RecordPlace): boolean {
  if (record.partition === other.partition) return record.offset > other.offset;
  if (record.timestamp !== other.timestamp) return record.timestamp > other.timestamp;
  return record.partition > other.partition;
}

/** Returns the newest of the records, whatever their order. */
export function newestOf<Place extends RecordPlace>(records: Iterable<Place>): Place | undefined {
  return newestFirst(records, 1)[0];
}

/** Returns the newest `count` records, newest first. The records of each partition stay in offset order. */
export function newestFirst<Place extends RecordPlace>(records: Iterable<Place>, count: number): Place[] {
  const byPartition = new Map<number, Place[]>();
  for (const record of records) {
    const known = byPartition.get(record.partition);
    if (known) known.push(record);
    else byPartition.set(record.partition, [record]);
  }
  const stacks = Array.from(byPartition.values(), (each) => each.sort((a, b) => a.offset - b.offset));
  const merged: Place[] = [];
  while (merged.length < count) {
    let newest: Place[] | undefined;
    for (const stack of stacks) {
      const top = stack.at(-1);
      const best = newest?.at(-1);
      if (top && (!best || isNewer(top, best))) newest = stack;
    }
    const record = newest?.pop();
    if (!record) break;
    merged.push(record);
  }
  return merged;
}
