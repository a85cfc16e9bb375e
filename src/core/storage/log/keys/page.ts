/** Collects the records of one page of a lookup, and encodes each as a batch of its own. */

import { pooledBytes } from '../../../platform/node-bytes.ts';
import { writeInt32, writeInt64 } from '../../../protocol/bytes/bytes.ts';
import { varintBytes, writeVarint } from '../../../protocol/bytes/varint.ts';
import {
  FIELD,
  RECORD_BATCH_HEADER_BYTES,
  RECORD_BATCH_MAGIC,
  stampBatch,
  stampProducer,
} from '../../../protocol/records/record-batch.ts';
import type { KeyQuery, LookupBudget, Match } from './key-query.ts';

/** A record's attributes, timestamp delta and offset delta, which are all zero in a batch of one record. */
const RECORD_PREFIX_BYTES = 3;
/** A key-scoped reader must not learn the ids of other producers. */
const NO_PRODUCER = { producerId: -1, producerEpoch: -1, baseSequence: -1 };

export class Page {
  readonly #query: KeyQuery;
  readonly #budget: LookupBudget;
  /** The matches in the order in which they were added: by key if `newestOnly`, otherwise by offset. Most pages have none. */
  #matches: Map<string | number, Match> | undefined;

  constructor(query: KeyQuery, budget: LookupBudget) {
    this.#query = query;
    this.#budget = budget;
  }

  /** The number of records that may still be added. */
  get room(): number {
    return this.#budget.responseBytes > 0 ? this.#query.maxRecords - (this.#matches?.size ?? 0) : 0;
  }

  /** True if a backward lookup of exact keys has found all of them, so that older records cannot matter. */
  get hasAllKeys(): boolean {
    const { filter, isBackward, newestOnly } = this.#query;
    return (
      isBackward && newestOnly && filter?.prefixes.size === 0 && this.#matches?.size === filter.keys.size
    );
  }

  /** True if the page has the key already, and therefore takes no older record of it. */
  isReplaced(key: string): boolean {
    return this.#query.isBackward && this.#query.newestOnly && this.#matches?.has(key) === true;
  }

  /** Adds a match, which must follow the previous one in the direction of the lookup. */
  add(key: string | undefined, match: Match): void {
    if (key !== undefined && this.isReplaced(key)) return;
    const id = this.#query.newestOnly && key !== undefined ? key : match.offset;
    this.#matches ??= new Map();
    const replaced = this.#matches.get(id);
    if (replaced) {
      this.#matches.delete(id);
      this.#budget.responseBytes += sizeAsBatch(replaced);
    }
    this.#matches.set(id, match);
    this.#budget.responseBytes -= sizeAsBatch(match);
  }

  encode(log: { epochAt(offset: number): number }): Uint8Array[] {
    const batches: Uint8Array[] = [];
    for (const match of this.#matches?.values() ?? [])
      batches.push(batchOf(match, log.epochAt(match.offset)));
    return batches;
  }
}

export function sizeAsBatch({ fields }: Match): number {
  const recordBytes = RECORD_PREFIX_BYTES + fields.length;
  return RECORD_BATCH_HEADER_BYTES + varintBytes(recordBytes) + recordBytes;
}

function batchOf(match: Match, leaderEpoch: number): Uint8Array {
  const { offset, timestamp, fields } = match;
  const batch = pooledBytes(sizeAsBatch(match));
  const fieldsStart = batch.length - fields.length;
  batch.fill(0, 0, fieldsStart);
  stampBatch(batch, 0, offset, leaderEpoch);
  writeInt32(batch, FIELD.length, batch.length - FIELD.partitionLeaderEpoch);
  batch[FIELD.magic] = RECORD_BATCH_MAGIC;
  writeInt64(batch, FIELD.baseTimestamp, timestamp);
  writeInt64(batch, FIELD.maxTimestamp, timestamp);
  writeInt32(batch, FIELD.recordCount, 1);
  writeVarint(batch, RECORD_BATCH_HEADER_BYTES, RECORD_PREFIX_BYTES + fields.length);
  batch.set(fields, fieldsStart);
  stampProducer(batch, 0, NO_PRODUCER);
  return batch;
}
