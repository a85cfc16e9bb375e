/**
 * Finds dead letters by job id. The leader builds the index of a partition in memory at the first lookup, and each
 * later lookup adds the new records. The index is only a cache: a client reads the records that it does not cover.
 */

import type { Timers } from '../../core/platform/ports.ts';
import { COMPRESSION, hasCodec, loadCodec } from '../../core/protocol/codecs/compression.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';
import {
  ATTRIBUTE,
  compressionOf,
  RecordBatchError,
  readBatchHeader,
  splitBatches,
} from '../../core/protocol/records/record-batch.ts';
import { RecordCursor } from '../../core/protocol/records/record-cursor.ts';
import type { ReplicaLog } from '../../core/storage/replication/types.ts';
import { DEAD_LETTER_ID_HEADERS, deadLetterId, deadLetterIdHash } from '../protocol/dead-letter-id.ts';
import { SortedRows } from '../scheduler/sorted-rows.ts';

/** The number of dead letters in all indexes of a node. Each needs 20 to 40 bytes. */
const ROWS_MAX = 2_000_000;
const INDEXES_MAX = 1_000;
const READ_BYTES = 256 * 1024;
/** The decompressed bytes after which a request stops indexing. The next request continues. */
const REQUEST_BYTES_MAX = 4 * 2 ** 20;
const OFFSETS_MAX = 10_000;
const decoder = new TextDecoder('utf-8', { ignoreBOM: true });

export interface LedLetters {
  readonly topic: string;
  readonly partition: number;
  readonly leaderEpoch: number;
  readonly log: Pick<ReplicaLog, 'topicId' | 'logStartOffset' | 'lastStableOffset' | 'read'>;
}

interface Candidates {
  readonly offsets: number[];
  readonly endOffset: number;
}

export class DeadLetterIndexes {
  readonly #timers: Pick<Timers, 'soon'>;
  readonly #rowsMax: number;
  /** The least recently used index comes first. */
  readonly #indexes = new Map<string, LetterIndex>();

  constructor(timers: Pick<Timers, 'soon'>, rowsMax = ROWS_MAX) {
    this.#timers = timers;
    this.#rowsMax = rowsMax;
  }

  /** Returns the response to `FindDeadLetters`. */
  async find(led: LedLetters, idHashes: readonly number[], fromOffset: number): Promise<Candidates> {
    const { log, partition, leaderEpoch } = led;
    const key = `${log.topicId}:${partition}`;
    const known = this.#indexes.get(key);
    // An unclean leader election can replace committed records.
    const isUsable = known?.leaderEpoch === leaderEpoch && !known.isMostlyBelow(log.logStartOffset);
    const index = isUsable ? known : new LetterIndex(leaderEpoch);
    this.#indexes.delete(key);
    this.#indexes.set(key, index);
    index.extending ??= this.#extend(index, led)
      .catch((error: unknown) => {
        // The client may not need the unreadable records. Otherwise its own read reports the error.
        if (!(error instanceof KafkaError || error instanceof RecordBatchError)) throw error;
      })
      .finally(() => {
        index.extending = undefined;
        this.#evict();
      });
    await index.extending;
    return index.find(new Set(idHashes), Math.max(fromOffset, log.logStartOffset));
  }

  async #extend(index: LetterIndex, led: LedLetters): Promise<void> {
    const { log } = led;
    const end = log.lastStableOffset;
    for (let bytes = 0; ; await this.#yield()) {
      index.endOffset = Math.max(index.endOffset, log.logStartOffset);
      if (index.endOffset >= end || index.size >= this.#rowsMax) return;
      const { records, nextOffset } = await log.read(index.endOffset, READ_BYTES, end);
      if (nextOffset <= index.endOffset) return;
      for (const batch of records.flatMap(splitBatches)) {
        const compression = compressionOf(batch);
        if (!hasCodec(compression)) await loadCodec(compression);
        bytes += index.addBatch(led, batch, this.#rowsMax);
        if (bytes >= REQUEST_BYTES_MAX || index.size >= this.#rowsMax) return;
        // Compressed batches can expand enormously, so let other requests run between them.
        if (compression !== COMPRESSION.none) await this.#yield();
      }
      index.endOffset = nextOffset;
    }
  }

  #evict(): void {
    let rows = 0;
    for (const { size } of this.#indexes.values()) rows += size;
    for (const [key, { size }] of this.#indexes) {
      if (rows <= this.#rowsMax && this.#indexes.size <= INDEXES_MAX) return;
      this.#indexes.delete(key);
      rows -= size;
    }
  }

  #yield(): Promise<void> {
    return new Promise((resolve) => this.#timers.soon(resolve));
  }
}

/** The index of one partition. Its rows are numbered in offset order. */
class LetterIndex {
  readonly leaderEpoch: number;
  /** Invariant: each record of the log below this offset has a row. */
  endOffset = 0;
  extending: Promise<void> | undefined;
  /** The id hash and the offset of each row. */
  #cells = new Float64Array(32);
  readonly #byHash = new SortedRows((a, b) => this.#hash(a) - this.#hash(b) || a - b);

  constructor(leaderEpoch: number) {
    this.leaderEpoch = leaderEpoch;
  }

  get size(): number {
    return this.#byHash.size;
  }

  isMostlyBelow(offset: number): boolean {
    return this.size > 0 && this.#offset(this.size >> 1) < offset;
  }

  /** Adds the records from `endOffset` on, and returns the decompressed size of the batch. */
  addBatch(led: LedLetters, batch: Uint8Array, rowsMax: number): number {
    const header = readBatchHeader(batch);
    if ((header.attributes & ATTRIBUTE.control) !== 0) return batch.length;
    const cursor = new RecordCursor(batch, header);
    while (this.size < rowsMax && cursor.next())
      if (cursor.offset >= this.endOffset) this.#add(deadLetterIdHash(idAt(led, cursor)), cursor.offset);
    return cursor.bytes.length;
  }

  find(hashes: ReadonlySet<number>, fromOffset: number): Candidates {
    const offsetsPerHash = Math.ceil(OFFSETS_MAX / hashes.size);
    let { endOffset } = this;
    const offsets = [...hashes].flatMap((hash) => {
      const isReached = (row: number) => (this.#hash(row) - hash || this.#offset(row) - fromOffset) >= 0;
      const rows = this.#byHash.range(isReached, (row) => this.#hash(row) === hash, offsetsPerHash + 1);
      const own = rows.map((row) => this.#offset(row));
      endOffset = Math.min(endOffset, own[offsetsPerHash] ?? endOffset);
      return own;
    });
    return { offsets: offsets.filter((offset) => offset < endOffset).sort((a, b) => a - b), endOffset };
  }

  #add(hash: number, offset: number): void {
    const row = this.size;
    if (2 * row === this.#cells.length) {
      const cells = new Float64Array(4 * row);
      cells.set(this.#cells);
      this.#cells = cells;
    }
    this.#cells.set([hash, offset], 2 * row);
    this.#byHash.add(row);
    this.endOffset = offset + 1;
  }

  #hash(row: number): number {
    return this.#cells[2 * row] as number;
  }

  #offset(row: number): number {
    return this.#cells[2 * row + 1] as number;
  }
}

function idAt(led: LedLetters, cursor: RecordCursor): string {
  const text = (start: number, end: number) => decoder.decode(cursor.bytes.subarray(start, end));
  const texts = new Map<string, string | undefined>();
  cursor.readHeaders((keyStart, keyEnd, valueStart, valueEnd) => {
    for (const name of DEAD_LETTER_ID_HEADERS)
      if (name.length === keyEnd - keyStart && name === text(keyStart, keyEnd))
        texts.set(name, valueStart < 0 ? undefined : text(valueStart, valueEnd));
  });
  return deadLetterId(led, cursor.offset, (name) => texts.get(name));
}
