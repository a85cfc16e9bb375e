/** Finds where each partition must start so that a reader gets the last records of a topic. It performs no I/O. */

import { isNewer, type RecordPlace } from '../../core/protocol/keys/newest-record.ts';
import type { LookupPage } from '../../core/protocol/messages/lookup-keys.ts';
import { readBatchHeader, splitBatches } from '../../core/protocol/records/record-batch.ts';
import type { Position } from './delivery.ts';

interface Search {
  /** The end of the partition at the first page. */
  readonly end: Position;
  /** The lowest timestamp so far. A record ranks no higher than those after it, so the ranks are a total order. */
  timestamp: number;
}

export class LastRecords {
  readonly count: number;
  readonly #unfinished: Set<number>;
  readonly #searches = new Map<number, Search>();
  /** The newest records so far, newest first. */
  #newest: RecordPlace[] = [];

  constructor(count: number, partitions: Iterable<number>) {
    this.count = count;
    this.#unfinished = new Set(partitions);
  }

  get isComplete(): boolean {
    return this.#unfinished.size === 0;
  }

  /** True if older records of the partition may still be among the last ones. */
  needs(partition: number): boolean {
    return this.#unfinished.has(partition);
  }

  /** Adds the next page of a backward lookup. */
  add({ partition, records, isComplete, endOffset, endLeaderEpoch }: LookupPage): void {
    const search = this.#searches.get(partition) ?? {
      end: { offset: endOffset, leaderEpoch: endLeaderEpoch },
      timestamp: Number.POSITIVE_INFINITY,
    };
    this.#searches.set(partition, search);
    const places = records.flatMap(splitBatches).map((batch): RecordPlace => {
      const { baseOffset: offset, maxTimestamp } = readBatchHeader(batch);
      search.timestamp = Math.min(search.timestamp, maxTimestamp);
      return { partition, offset, timestamp: search.timestamp };
    });
    const oldest = places.at(-1);
    if (oldest)
      this.#newest = [...this.#newest, ...places]
        .sort((left, right) => (isNewer(left, right) ? -1 : 1))
        .slice(0, this.count);
    const limit = this.#newest[this.count - 1];
    if (isComplete || (oldest && limit && !isNewer(oldest, limit))) this.#unfinished.delete(partition);
  }

  /** Forgets a partition's records, after a truncation. */
  restart(partition: number): void {
    this.#searches.delete(partition);
    this.#newest = this.#newest.filter((place) => place.partition !== partition);
  }

  /** Returns the start position and the end offset of each partition, once the search is complete. */
  starts(): Map<number, { readonly position: Position; readonly endOffset: number }> {
    const firstOffsets = new Map(this.#newest.map(({ partition, offset }) => [partition, offset]));
    return new Map(
      Array.from(this.#searches, ([partition, { end }]) => {
        const offset = firstOffsets.get(partition);
        const position = offset === undefined ? end : { offset, leaderEpoch: -1 };
        return [partition, { position, endOffset: end.offset }];
      }),
    );
  }
}
