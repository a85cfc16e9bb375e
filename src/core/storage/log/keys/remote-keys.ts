/**
 * The key index of the records that only tiered storage holds. It stays on the local disk. Most of it is inherited from
 * the segments that local retention deletes, and the rest is built from the object store once a lookup needs it.
 * Uploaded records never change, so these runs are only ever dropped because the records expire.
 */

import { firstIndex } from '../../../platform/binary-search.ts';
import { readBatchHeader, splitBatches } from '../../../protocol/records/record-batch.ts';
import type { LogState } from '../log-state.ts';
import type { LogTiers } from '../tiers/log-tiers.ts';
import type { KeyIndexer } from './key-indexer.ts';
import type { KeyRun } from './run.ts';
import { MERGE_RATIO } from './run-merge.ts';
import { SegmentKeys, type SegmentKeysHost, STEP_BYTES } from './segment-keys.ts';

/**
 * A chain can only grow forward, but lookups go backward. A new chain therefore starts about this far before the
 * record that is needed.
 */
const CHAIN_BYTES = 256 * 2 ** 20;
/** Offsets in a run are relative to its chain, and 32 bits wide. */
const CHAIN_OFFSETS_MAX = 2 ** 30;

export interface RemoteKeysOptions {
  readonly state: LogState;
  readonly tiers: Pick<LogTiers, 'remote' | 'startOffset' | 'read'>;
  readonly host: SegmentKeysHost;
  readonly indexer: Pick<KeyIndexer, 'withBuffer' | 'indexedBytes'>;
  /** Makes the closing of the log wait for work on its files. */
  track<Result>(work: Promise<Result>): Promise<Result>;
}

export class RemoteKeys {
  /** In the order of their base offsets. A chain can overlap the next one by a batch. */
  chains: readonly SegmentKeys[] = [];
  readonly #options: RemoteKeysOptions;
  /** The chains whose runs may be due to be merged. */
  readonly #unmerged = new Set<SegmentKeys>();

  constructor(options: RemoteKeysOptions) {
    this.#options = options;
  }

  /** An estimate of the bytes of remote records that are not indexed. */
  get lagBytes(): number {
    let offsets = 0;
    for (const [from, to] of this.#gaps()) offsets += to - from;
    return Math.round(offsets * this.#bytesPerOffset);
  }

  /** The newest offset that is not indexed. */
  get lastMissing(): number | undefined {
    const [, to] = this.#gaps().at(-1) ?? [];
    return to === undefined ? undefined : to - 1;
  }

  runAt(offset: number): KeyRun | undefined {
    return this.#chainAt(offset)?.runAt(offset);
  }

  /** Returns the range of offsets around one that no run covers. */
  gapAround(offset: number): readonly [from: number, to: number] {
    const next = this.chains[this.#countUpTo(offset)];
    return [Math.min(offset, this.#chainAt(offset)?.endOffset ?? 0), next?.baseOffset ?? this.#endOffset];
  }

  /** Takes the chain of a segment that has left the local log, and drops the runs that no remote records match. */
  inherit(keys: SegmentKeys): void {
    keys.dropFrom((run) => !this.#isValid(run));
    if (keys.runs.length > 0) this.#insert(keys);
  }

  /** Takes a run that was found at startup, if it is valid and continues its chain. The runs come in offset order. */
  load(run: KeyRun): boolean {
    const { baseOffset, fromOffset } = run.footer;
    const known = this.#chainAt(baseOffset);
    const keys = known?.baseOffset === baseOffset ? known : new SegmentKeys(baseOffset, this.#options.host);
    if (!this.#isValid(run) || keys.endOffset !== fromOffset) return false;
    keys.runs = [...keys.runs, run];
    if (keys !== known) this.#insert(keys);
    return true;
  }

  /** Drops the chains whose records have all expired, and those with a key below `erasedOffset`. */
  trim(erasedOffset = 0): void {
    if (this.chains.length === 0) return;
    const { state, tiers } = this.#options;
    const isUsed = state.config.tiering && state.config.hasKeyIndex;
    // The bounds of the remote tier are unknown until the metadata has been applied.
    if (isUsed && !tiers.remote) return;
    const startOffset = isUsed ? tiers.startOffset : Number.POSITIVE_INFINITY;
    const isExpired = (keys: SegmentKeys) =>
      keys.baseOffset < startOffset && (keys.endOffset <= startOffset || keys.baseOffset < erasedOffset);
    for (const keys of this.chains.filter(isExpired)) {
      keys.dropFrom(() => true);
      this.#unmerged.delete(keys);
    }
    this.chains = this.chains.filter((keys) => keys.runs.length > 0 || keys.baseOffset >= startOffset);
  }

  /**
   * Downloads and indexes the next records on the way to an offset, and returns the bytes processed. Only one step
   * may run at a time.
   */
  async step(offset: number): Promise<number> {
    const { tiers, indexer, track } = this.#options;
    if (offset < tiers.startOffset || offset >= this.#endOffset || this.runAt(offset)) return 0;
    const keys = this.#chainFor(offset);
    const { endOffset } = keys;
    const [, toOffset] = this.gapAround(offset);
    const { records } = await tiers.read(endOffset, STEP_BYTES, this.#endOffset);
    const batches = records
      .flatMap(splitBatches)
      .filter((batch) => readBatchHeader(batch).baseOffset < toOffset);
    const bytes = await track(
      indexer.withBuffer(async (buffer) => {
        const isUnchanged = keys.endOffset === endOffset && this.chains.includes(keys);
        return isUnchanged && batches.length > 0 ? keys.add(batches, buffer) : 0;
      }),
    );
    indexer.indexedBytes.add(bytes);
    this.#unmerged.add(keys);
    return bytes;
  }

  /** Returns runs that are due to be merged or written to a file, and their chain. */
  mergeDue(): { readonly keys: SegmentKeys; readonly runs: readonly KeyRun[] } | undefined {
    for (const keys of this.#unmerged) {
      const isComplete = keys.endOffset >= this.#endOffset || this.runAt(keys.endOffset) !== undefined;
      const runs = keys.mergeDue(isComplete ? MERGE_RATIO.closed : MERGE_RATIO.busy) ?? keys.unwritten;
      if (runs) return { keys, runs };
      this.#unmerged.delete(keys);
    }
    return undefined;
  }

  /** The offset at which the local segments begin. */
  get #endOffset(): number {
    return this.#options.state.segments[0]?.baseOffset ?? 0;
  }

  get #bytesPerOffset(): number {
    const { sizeBytes = 0, startOffset = 0, endOffset = 0 } = this.#options.tiers.remote ?? {};
    return Math.max(1, sizeBytes) / Math.max(1, endOffset - startOffset);
  }

  /** Two logs with the same leader epoch at an offset have the same records up to it. */
  #isValid({ footer: { fromOffset, toOffset, lastBatch } }: KeyRun): boolean {
    const { config, epochs, gapFiles } = this.#options.state;
    // The run of a salvaged segment lacks records that may have been uploaded before they became corrupt.
    if (gapFiles.gap.some((gap) => gap.baseOffset < toOffset && gap.endOffset > fromOffset)) return false;
    const isUsed = config.tiering !== undefined && config.hasKeyIndex === true;
    return isUsed && toOffset <= this.#endOffset && epochs.epochAt(toOffset - 1) === lastBatch.leaderEpoch;
  }

  #gaps(): (readonly [from: number, to: number])[] {
    const gaps: (readonly [number, number])[] = [];
    let from = this.#options.tiers.startOffset;
    for (const { baseOffset, endOffset } of [...this.chains, { baseOffset: this.#endOffset, endOffset: 0 }]) {
      const to = Math.min(baseOffset, this.#endOffset);
      if (from < to) gaps.push([from, to]);
      // Only the last chain that begins at or before an offset is asked for it.
      from = Math.max(this.#options.tiers.startOffset, endOffset);
    }
    return gaps;
  }

  /** Returns the chain to extend, in order to reach an offset that is not indexed. */
  #chainFor(offset: number): SegmentKeys {
    const { startOffset } = this.#options.tiers;
    const offsets = Math.min(CHAIN_OFFSETS_MAX, Math.ceil(CHAIN_BYTES / this.#bytesPerOffset));
    const known = this.#chainAt(offset);
    const isNear =
      known !== undefined && known.endOffset >= startOffset && offset - known.endOffset < offsets;
    if (isNear && known.next.position < 4 * CHAIN_BYTES && offset - known.baseOffset < 2 * CHAIN_OFFSETS_MAX)
      return known;
    const baseOffset = Math.max(startOffset, known?.endOffset ?? 0, offset - offsets + 1);
    const keys = new SegmentKeys(baseOffset, this.#options.host);
    this.#insert(keys);
    return keys;
  }

  #insert(keys: SegmentKeys): void {
    this.chains = this.chains.toSpliced(this.#countUpTo(keys.baseOffset), 0, keys);
    this.#unmerged.add(keys);
  }

  #chainAt(offset: number): SegmentKeys | undefined {
    return this.chains[this.#countUpTo(offset) - 1];
  }

  #countUpTo(offset: number): number {
    return firstIndex(this.chains, ({ baseOffset }) => baseOffset > offset);
  }
}
