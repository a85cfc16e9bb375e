/** Reads the keys of a partition's unfinished records ahead of the fetches, so that a new key is found at once. */

import { KafkaError } from '../../../core/protocol/errors/errors.ts';
import { RecordBatchError } from '../../../core/protocol/records/record-batch.ts';
import type { ReplicaLog } from '../../../core/storage/replication/types.ts';
import { readableEndOf, readBatches } from '../batch-cache.ts';
import type { CachedBatch, ReadRules } from '../cached-batch.ts';
import { NO_KEY, sizeOf } from '../range-list.ts';
import type { KeyTurns } from './key-turns.ts';

/** With one large record per read, the index would hardly get ahead of the deliveries, and find the other keys late. */
const READ = { records: 16, bytesMin: 512 * 2 ** 10, bytesMax: 2 * 2 ** 20 };
/** The weight of the latest read in the mean size of a record. A read may have only a transaction marker. */
const WEIGHT = 0.25;
/** A step yields to the event loop after it has parsed or decompressed this much. */
const STEP_BYTES_MAX = 4 * 2 ** 20;

/** Bounds the memory when a node takes over many partitions at once. */
const READS_MAX = 16;

/** The reads of all indexers on a node. */
export interface IndexerReads {
  running: number;
  readonly waiting: (() => void)[];
}

export interface IndexerHost {
  readonly log: ReplicaLog;
  readonly rules: ReadRules;
  readonly reads: IndexerReads;
  /** False while the index or the window must not grow. */
  hasRoom(): boolean;
  /** Runs a step in a later turn of the event loop, unless the partition is closed by then. */
  schedule(step: () => void): void;
  onIndexed(): void;
}

export class KeyIndexer {
  /** True while more keys are expected in a moment. */
  isBusy = false;
  /** Why the log cannot be read. The indexer tries again once this is cleared. */
  failure: unknown;
  readonly #turns: KeyTurns;
  readonly #host: IndexerHost;
  #parsedBytes = 0;

  constructor(turns: KeyTurns, host: IndexerHost) {
    this.#turns = turns;
    this.#host = host;
  }

  /** True if the log has readable records whose keys are not indexed. */
  get isBehind(): boolean {
    return this.#turns.nextOffset() < readableEndOf(this.#host.log, this.#host.rules);
  }

  /** Continues in the background, if there is anything to read. */
  resume(): void {
    if (this.isBusy || this.failure || !this.isBehind || !this.#host.hasRoom()) return;
    this.isBusy = true;
    const offset = Math.max(this.#turns.nextOffset(), this.#host.log.logStartOffset);
    void this.#read(offset).then((batches) => this.#host.schedule(() => this.#index(offset, batches)));
  }

  async #read(offset: number): Promise<CachedBatch[]> {
    const { log, rules, reads } = this.#host;
    if (reads.running < READS_MAX) reads.running++;
    else await new Promise<void>((resolve) => reads.waiting.push(resolve));
    try {
      const wantedBytes = Math.ceil(READ.records * this.#turns.recordBytes);
      const bytesMax = Math.min(READ.bytesMax, Math.max(READ.bytesMin, wantedBytes));
      const batches = await readBatches(log, offset, bytesMax, rules, (bytes) => {
        this.#parsedBytes += bytes;
      });
      if (batches.length === 0) this.failure = new KafkaError('OFFSET_NOT_AVAILABLE');
      return batches;
    } catch (error) {
      this.failure = error;
      return [];
    } finally {
      const next = reads.waiting.shift();
      if (next) next();
      else reads.running--;
    }
  }

  #index(readOffset: number, batches: readonly CachedBatch[]): void {
    const turns = this.#turns;
    const skipTo = (offset: number) =>
      turns.index({ lastOffset: offset - 1, hasRecords: false, key: NO_KEY, attempts: 0 });
    this.#parsedBytes = 0;
    let [bytes, offsets] = [0, 0];
    skipTo(readOffset);
    try {
      for (const batch of batches) {
        if (this.#parsedBytes > STEP_BYTES_MAX || !this.#host.hasRoom()) break;
        skipTo(batch.firstOffset);
        for (let offset = turns.nextOffset(); offset <= batch.lastOffset; offset = turns.nextOffset())
          turns.index(batch.runAt(offset));
        bytes += batch.sizeBytes;
        offsets += sizeOf(batch);
      }
    } catch (error) {
      if (!(error instanceof RecordBatchError)) throw error;
      this.failure = error;
    }
    if (offsets > 0)
      turns.recordBytes += WEIGHT * ((bytes + this.#parsedBytes) / offsets - turns.recordBytes);
    this.isBusy = false;
    this.#host.onIndexed();
  }
}
