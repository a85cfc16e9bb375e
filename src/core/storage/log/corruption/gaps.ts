/**
 * The ranges of a log whose records are corrupt and that no other replica can supply. A read stops at such a gap
 * with an error until an operator accepts the loss, so that no consumer skips records unnoticed.
 */

import type { Disk } from '../../../platform/ports.ts';
import type { Gap } from '../../../protocol/errors/corrupt-records.ts';
import { KafkaError } from '../../../protocol/errors/errors.ts';
import { stampBatch } from '../../../protocol/records/record-batch.ts';
import { BatchPacker } from '../compaction/batch-packer.ts';
import { isDiskFull, writeAtomically } from '../files/file-helpers.ts';

/** The files that record gaps have no content. They are named `<baseOffset>-<endOffset>.<kind>`. */
export interface GapFiles {
  /** Local ranges that a salvage has replaced with empty batches, and whose loss is not accepted yet. */
  readonly gap: readonly Gap[];
  /** Ranges of the remote tier whose loss is accepted. Their objects are immutable, so reads substitute them. */
  readonly lost: readonly Gap[];
  /** The base offset of the oldest segment whose original is kept. */
  readonly originalOffset?: number;
}

type GapKind = 'gap' | 'lost';

/** The suffix of a segment as it was before a salvage. It is kept until the loss is accepted. */
export const ORIGINAL_SUFFIX = '.corrupt';
const REMOTE_GAPS_MAX = 1024;

/** Returns a batch without records that covers a range, like those that compaction leaves. */
export function emptyBatch({ baseOffset, endOffset }: Gap, leaderEpoch: number): Uint8Array {
  const batches: Uint8Array[] = [];
  new BatchPacker(baseOffset, 1024, (batch, indexed) => {
    stampBatch(batch, 0, indexed.baseOffset, leaderEpoch);
    batches.push(batch);
  }).coverTo(endOffset);
  // One batch covers at most 2^31 offsets.
  return new Uint8Array(batches.flatMap((batch) => [...batch]));
}

const nameOf = ({ baseOffset, endOffset }: Gap, kind: GapKind): string =>
  `${baseOffset}-${endOffset}.${kind}`;
const byOffset = (a: Gap, b: Gap): number => a.baseOffset - b.baseOffset;

/** Finds the gaps in the listing of a partition directory. */
export function gapsIn(names: readonly string[]): GapFiles {
  const of = (kind: GapKind): Gap[] =>
    names
      .filter((name) => name.endsWith(`.${kind}`) && /^\d+-\d+\.\w+$/.test(name))
      .map((name) => name.split(/[-.]/).map(Number))
      .map(([baseOffset = 0, endOffset = 0]) => ({ baseOffset, endOffset }))
      .sort(byOffset);
  const originals = names
    .filter((name) => name.endsWith(ORIGINAL_SUFFIX) && /^\d/.test(name))
    .map((name) => Number.parseInt(name, 10));
  return {
    gap: of('gap'),
    lost: of('lost'),
    ...(originals.length > 0 && { originalOffset: Math.min(...originals) }),
  };
}

/** Records a gap durably. */
export function writeGap(disk: Disk, directory: string, gap: Gap, kind: GapKind): Promise<void> {
  return writeAtomically(disk, directory, nameOf(gap, kind), new Uint8Array(0));
}

interface GapsOptions {
  readonly disk: Disk;
  readonly directory: string;
  readonly files: GapFiles;
  /** The first offset of either tier, and the first one that only the local log holds. */
  bounds(): { readonly startOffset: number; readonly localOnlyOffset: number };
}

/** The gaps of one open log. */
export class LogGaps {
  readonly #options: GapsOptions;
  #local: readonly Gap[];
  #lost: readonly Gap[];
  /** The corrupt ranges of the remote tier that reads have found, keyed by end offset. */
  #remote: Map<number, Gap> | undefined;

  constructor(options: GapsOptions) {
    this.#options = options;
    this.#local = options.files.gap;
    this.#lost = options.files.lost;
  }

  /** False for almost every log, which then reads without further checks. */
  get affectsReads(): boolean {
    return this.#local.length > 0 || this.#lost.length > 0;
  }

  /** The ranges that the local segments cover with empty batches, in order. The remote tier may hold their records. */
  get salvaged(): readonly Gap[] {
    return this.#local;
  }

  /** The first offset in the originals of salvaged segments, while they are kept. */
  get originalOffset(): number | undefined {
    return this.#local.length > 0 ? this.#options.files.originalOffset : undefined;
  }

  /** The local ranges whose records exist in neither tier. */
  get local(): Gap[] {
    return this.#local.length === 0 ? [] : from(this.#local, this.#options.bounds().localOnlyOffset);
  }

  /** The known ranges at which reads fail, in order. */
  get pending(): Gap[] {
    const remote = this.#remote ? from([...this.#remote.values()], this.#options.bounds().startOffset) : [];
    return [...remote, ...this.local].sort(byOffset);
  }

  /** Returns the first range that ends after `offset` and that the local segments cannot serve. */
  next(offset: number): (Gap & { readonly isLost: boolean }) | undefined {
    const local = this.#local.map((gap) => ({ ...gap, isLost: false }));
    const lost = this.#lost.map((gap) => ({ ...gap, isLost: true }));
    return [...lost, ...local].sort(byOffset).find(({ endOffset }) => endOffset > offset);
  }

  /** Notes the result of a remote read. An operator may have repaired an object that was corrupt. */
  onRemoteRead(offset: number, corrupt?: Gap): void {
    for (const { baseOffset, endOffset } of this.#remote?.values() ?? [])
      if (baseOffset <= offset && offset < endOffset) this.#remote?.delete(endOffset);
    if (!corrupt || (this.#remote?.size ?? 0) >= REMOTE_GAPS_MAX) return;
    this.#remote ??= new Map();
    this.#remote.set(corrupt.endOffset, { baseOffset: corrupt.baseOffset, endOffset: corrupt.endOffset });
  }

  /** Durably accepts the loss of the pending ranges, and returns them. Reads then skip them. */
  async accept(): Promise<Gap[]> {
    const { disk, directory } = this.#options;
    const { pending, local } = this;
    for (const gap of [...(this.#remote?.values() ?? [])]) {
      await writeGap(disk, directory, gap, 'lost').catch((cause: unknown) => {
        throw isDiskFull(cause)
          ? new KafkaError('KAFKA_STORAGE_ERROR', 'the disk is full', { cause })
          : cause;
      });
      this.#lost = [...this.#lost, gap];
      this.#remote?.delete(gap.endOffset);
    }
    await this.#remove((gap) => local.some(({ endOffset }) => endOffset === gap.endOffset));
    return pending;
  }

  /** Deletes the files of the ranges below `localStartOffset` and the start of the log. */
  async dropExpired(localStartOffset: number): Promise<void> {
    const { disk, directory, bounds } = this.#options;
    await this.#remove(({ endOffset }) => endOffset <= localStartOffset);
    for (const gap of this.#lost.filter(({ endOffset }) => endOffset <= bounds().startOffset)) {
      await disk.remove(`${directory}/${nameOf(gap, 'lost')}`);
      this.#lost = this.#lost.filter((each) => each !== gap);
    }
  }

  async #remove(isRemoved: (gap: Gap) => boolean): Promise<void> {
    const { disk, directory } = this.#options;
    const removed = this.#local.filter(isRemoved);
    if (removed.length === 0) return;
    // The originals go first, because nothing would delete them once the last gap is gone.
    if (removed.length === this.#local.length)
      for (const name of await disk.readDir(directory))
        if (name.endsWith(ORIGINAL_SUFFIX)) await disk.remove(`${directory}/${name}`);
    for (const gap of removed) await disk.remove(`${directory}/${nameOf(gap, 'gap')}`);
    await disk.syncDir(directory);
    this.#local = this.#local.filter((gap) => !removed.includes(gap));
  }
}

/** Returns the parts of the gaps from `offset` on. */
const from = (gaps: readonly Gap[], offset: number): Gap[] =>
  gaps
    .filter(({ endOffset }) => endOffset > offset)
    .map(({ baseOffset, endOffset }) => ({ baseOffset: Math.max(baseOffset, offset), endOffset }));
