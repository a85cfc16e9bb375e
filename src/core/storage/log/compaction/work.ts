/**
 * The expensive part of compaction: reading batches, building the offset map and writing the retained
 * records. It does not touch the log's state and exchanges only plain data, so it can run on a worker thread.
 */

import type { Disk } from '../../../platform/ports.ts';
import { loadCodec, loadCompressor } from '../../../protocol/codecs/compression.ts';
import { compressionOf, lastOffsetOf } from '../../../protocol/records/record-batch.ts';
import { readMarker } from '../../../protocol/records/transaction-marker.ts';
import { FilePool } from '../files/file-pool.ts';
import { LogFiles } from '../files/log-files.ts';
import type { ProducerEntry } from '../producers/producer-states.ts';
import type { AbortedTransaction } from '../producers/transactions.ts';
import { type ReadBatch, type ScanStart, type SegmentScan, scanSegment } from '../segments/segment-scan.ts';
import { CommitRuns } from './commit-runs.ts';
import { AbortedBatches, type CompactionRules, isControl, mapKeys } from './compactor.ts';
import { OffsetMap } from './offset-map.ts';
import { type NewSegment, SegmentRewrite, type WrittenSegment } from './segment-rewrite.ts';

/** The parameters for one compaction of one log. */
export interface CompactionRun {
  readonly directory: string;
  readonly aborted: readonly AbortedTransaction[];
  /** The memory limit of the `OffsetMap`. */
  readonly mapBytesMax: number;
  readonly secret: Uint8Array;
  /** Whether to remove the markers that `CommitRuns` finds. */
  readonly mergesCommits?: boolean;
}

export interface RunRules extends Omit<CompactionRules, 'newest' | 'commits' | 'aborted' | 'producer'> {
  readonly producers: readonly ProducerEntry[];
}

/** The steps of a compaction. Each lasts a few milliseconds. */
export interface CompactionWork {
  /** Reads the next batches of a segment, for `mapKeys` or `rewrite`. */
  read(baseOffset: number, from: ScanStart): Promise<SegmentScan>;
  /**
   * Adds the keys from `fromOffset` on to the offset map. Returns the offset of the first batch that did not
   * fit, if any.
   */
  mapKeys(fromOffset: number): Promise<number | undefined>;
  /** Sets the rules for retaining records. Call it once the offset map is complete. */
  decide(rules: RunRules): Promise<void>;
  /** Creates the new segment file to which `rewrite` appends the retained records. */
  open(segment: NewSegment): Promise<void>;
  /** Appends the retained records of the batches just read to the new segment. Returns its changes so far. */
  rewrite(): Promise<number>;
  /** Completes and fsyncs the new segment. `SegmentSwap` then makes it part of the log. */
  close(): Promise<WrittenSegment>;
  /** Releases files and memory. It may be called after any step. */
  end(): Promise<void>;
}

export class LocalWork implements CompactionWork {
  readonly #disk: Disk;
  readonly #run: CompactionRun;
  readonly #pool: FilePool;
  readonly #files: LogFiles;
  readonly #newest: OffsetMap;
  readonly #aborted: AbortedBatches;
  readonly #commits: CommitRuns | undefined;
  #batches: readonly ReadBatch[] = [];
  #rules: CompactionRules | undefined;
  #rewrite: SegmentRewrite | undefined;

  constructor(disk: Disk, run: CompactionRun) {
    this.#disk = disk;
    this.#run = run;
    // The pool's files are only read, so errors on close are ignored.
    this.#pool = new FilePool(disk, 1, () => {});
    this.#files = new LogFiles(disk, this.#pool, run.directory);
    this.#newest = new OffsetMap(run.mapBytesMax, run.secret);
    this.#aborted = new AbortedBatches(run.aborted);
    this.#commits = run.mergesCommits ? new CommitRuns() : undefined;
  }

  async read(baseOffset: number, from: ScanStart): Promise<SegmentScan> {
    const batches: ReadBatch[] = [];
    this.#batches = batches;
    const scan = await scanSegment(this.#files, baseOffset, from, (header, _, batch) => {
      batches.push({ header, batch });
      return 'stop';
    });
    for (const compression of new Set(batches.map(({ batch: read }) => compressionOf(read))))
      await loadCodec(compression);
    return scan;
  }

  async mapKeys(fromOffset: number): Promise<number | undefined> {
    for (const { header, batch } of this.#batches) {
      if (lastOffsetOf(header) < fromOffset) continue;
      if (isControl(header)) this.#commits?.add(header, readMarker(batch)?.isCommit === true);
      if (!mapKeys(this.#newest, header, batch, this.#aborted)) return header.baseOffset;
    }
    return undefined;
  }

  async decide({ producers, ...rules }: RunRules): Promise<void> {
    const byId = new Map(producers.map((producer) => [producer.producerId, producer]));
    const { aborted } = this.#run;
    this.#rules = {
      ...rules,
      aborted,
      newest: this.#newest,
      commits: this.#commits,
      producer: (id) => byId.get(id),
    };
  }

  async open(segment: NewSegment): Promise<void> {
    if (this.#rules === undefined)
      throw new Error('the compaction rules must be set before a segment is rewritten');
    this.#rewrite = await SegmentRewrite.begin(this.#disk, segment, this.#rules);
  }

  async rewrite(): Promise<number> {
    const used = new Set(this.#batches.map(({ batch }) => compressionOf(batch)));
    await Promise.allSettled([...used].map(loadCompressor));
    return (await this.#rewrite?.add(this.#batches)) ?? 0;
  }

  async close(): Promise<WrittenSegment> {
    const rewrite = this.#rewrite;
    if (rewrite === undefined) throw new Error('no segment is being rewritten');
    const written = await rewrite.finish();
    this.#rewrite = undefined;
    await rewrite.close();
    return written;
  }

  async end(): Promise<void> {
    await this.#rewrite?.close();
    await this.#pool.close();
  }
}
