/**
 * `odradek log dump` prints partition segments as JSON lines. Each line has a `type`: `journal`, `partition`, `segment`,
 * `batch`, `record`, `skipped`, `damage` or `removed`, and with `verify` also `index`, `epochs` or
 * `producers`. The dump reports each corrupt range and continues after it.
 */

import { asError } from '../../core/platform/as-error.ts';
import type { Disk } from '../../core/platform/ports.ts';
import { COMPRESSION, loadCodec } from '../../core/protocol/codecs/compression.ts';
import { ATTRIBUTE, lastOffsetOf, type RecordBatchHeader } from '../../core/protocol/records/record-batch.ts';
import { BatchLimitError, iterateRecords } from '../../core/protocol/records/record-decoder.ts';
import type { ProducerSnapshot } from '../../core/storage/log/checkpoints/checkpoint-format.ts';
import type { LogFiles } from '../../core/storage/log/files/log-files.ts';
import type { Replay, ReplayedFile } from '../../core/storage/log/journal/replay.ts';
import { classifyCorruption } from '../../core/storage/log/recovery/batch-scan.ts';
import { type BytesFormat, contentMembers } from '../record-json.ts';
import type { JsonLines } from './json-lines.ts';
import { fileName, listPartition, type PartitionDirectory, withFiles } from './log-directory.ts';
import { type OffsetRange, overlaps } from './offset-range.ts';
import { isMissing } from './read-only-disk.ts';
import { type InvalidRange, type WalkedBatch, walkSegment } from './segment-walk.ts';
import { EpochVerifier, SegmentVerifier } from './verify-partition.ts';

export interface LogDumpOptions {
  readonly range: OffsetRange;
  readonly records: boolean;
  readonly verify: boolean;
  readonly formats: { readonly key: BytesFormat; readonly value: BytesFormat };
}

export class LogDump {
  readonly #disk: Disk;
  readonly #out: JsonLines;
  readonly #options: LogDumpOptions;
  readonly #pageCacheLost: boolean;
  /** The number of corruptions found: durable data that is unreadable, or files that contradict each other. */
  corruptions = 0;

  constructor(disk: Disk, out: JsonLines, pageCacheLost: boolean, options: LogDumpOptions) {
    this.#disk = disk;
    this.#out = out;
    this.#pageCacheLost = pageCacheLost;
    this.#options = options;
  }

  /** Describes the journal. Its batches are dumped as part of their segments. */
  async journal(path: string, { files, isMissing }: Replay): Promise<void> {
    if (isMissing)
      await this.#corruption({ type: 'damage', path, verdict: 'corrupt', reason: 'the journal is missing' });
    for (const file of files)
      if (file.bytes.length > 0 || file.lostRanges.length > 0) await this.#journalFile(file);
  }

  async #journalFile({
    path: file,
    bytes,
    entries,
    lostRanges,
    corruptHeads,
    endPosition,
  }: ReplayedFile): Promise<void> {
    await this.#out.write({ type: 'journal', file, sizeBytes: bytes.length, entries: entries.length });
    const corrupt = { type: 'damage', file, verdict: 'corrupt' };
    for (const position of corruptHeads)
      await this.#corruption({
        ...corrupt,
        position,
        reason: 'one copy of the head of this frame is invalid',
      });
    for (const range of lostRanges)
      await this.#corruption({ ...corrupt, ...range, reason: 'the entries in this range are unreadable' });
    for (const { name, endOffset } of entries.filter(({ isCorrupt }) => isCorrupt))
      await this.#corruption({
        ...corrupt,
        reason: `the entry of ${name} that ends at offset ${endOffset} is invalid`,
      });
    if (endPosition === bytes.length) return;
    const tail = { position: endPosition, endPosition: bytes.length };
    await this.#out.write({
      type: 'damage',
      file,
      ...tail,
      verdict: 'torn',
      reason: 'the last write is incomplete',
    });
  }

  /**
   * Dumps one partition. If the node deletes it during the dump, this prints a `removed` line instead of
   * failing.
   */
  async dump(directory: PartitionDirectory, topic: string | null): Promise<void> {
    const { topicId, partition, path, checkpoint } = directory;
    const { recoveryPoint, highWatermark, logStartOffset, flush } = checkpoint ?? {};
    const known = checkpoint && { logStartOffset, highWatermark, recoveryPoint, flush };
    await this.#out.write({ type: 'partition', topic, topicId, partition, path, checkpoint: known ?? null });
    try {
      await withFiles(this.#disk, directory, (files) => this.#partition(directory, files));
    } catch (error) {
      if (!isMissing(error)) throw error;
      await this.#out.write({ type: 'removed', path, reason: 'removed while it was read' });
    }
  }

  async #partition(directory: PartitionDirectory, files: LogFiles): Promise<void> {
    const { path, checkpoint } = directory;
    const { segments, snapshots } = await listPartition(this.#disk, path);
    const epochs = new EpochVerifier();
    let endOffset = segments[0] ?? checkpoint?.logStartOffset ?? 0;
    for (const [i, base] of segments.entries()) {
      const next = segments[i + 1];
      if (!this.#options.verify && base >= this.#options.range.to) return;
      if (base !== endOffset) await this.#gap(path, endOffset, base);
      if (next !== undefined && next <= this.#options.range.from && !this.#options.verify) endOffset = next;
      else endOffset = await this.#segment(directory, files, base, next, epochs);
    }
    const recoveryPoint = durableOffsetOf(directory);
    if (endOffset < recoveryPoint) {
      const reason = `the log ends at offset ${endOffset}, below its synced checkpoint ${recoveryPoint}`;
      await this.#corruption({ type: 'damage', path, verdict: 'corrupt', reason });
    }
    if (this.#options.verify) await this.#verify(directory, files, { segments, snapshots }, epochs);
  }

  /** Dumps one segment and returns the offset at which the next one has to begin. */
  async #segment(
    directory: PartitionDirectory,
    files: LogFiles,
    base: number,
    nextBase: number | undefined,
    epochs: EpochVerifier,
  ): Promise<number> {
    const { path, checkpoint } = directory;
    const file = `${path}/${fileName(base, '.log')}`;
    const sizeBytes = await files.sizeOf(base);
    await this.#out.write({ type: 'segment', file, baseOffset: base, sizeBytes });
    const verifier = this.#options.verify ? new SegmentVerifier(base) : undefined;
    let endOffset = base;
    let isCorrupt = false;
    for await (const { batches, invalidRange } of walkSegment(files, base, sizeBytes)) {
      for (const batch of batches) {
        endOffset = lastOffsetOf(batch.header) + 1;
        if (verifier) epochs.add(batch.header);
        verifier?.add(batch.header, batch.position);
        await this.#batch(batch);
      }
      if (invalidRange) {
        const recoveryPoint = durableOffsetOf(directory);
        const context = { recoveryPoint, flush: checkpoint?.flush ?? 'sync', nextBase } as const;
        if (await this.#invalidRange(file, invalidRange, context)) isCorrupt = true;
      }
    }
    if (verifier && !isCorrupt) {
      const verdict = await verifier.verifyIndex(this.#disk, path);
      const row = { type: 'index', file: file.replace(/\.log$/, '.index'), ...verdict };
      if (verdict.problem === undefined) await this.#out.write(row);
      else await this.#corruption(row);
    }
    // In a corrupt segment, the last batches may be unreadable, so the true end offset is unknown. Assume
    // that the segment ends where the next one begins.
    return isCorrupt ? (nextBase ?? endOffset) : endOffset;
  }

  async #batch({ header, position, bytes }: WalkedBatch): Promise<void> {
    const { range, records, formats } = this.#options;
    if (!overlaps(range, header.baseOffset, lastOffsetOf(header))) return;
    await this.#out.write({ type: 'batch', position, ...batchRow(header) });
    if (!records || (header.attributes & ATTRIBUTE.control) !== 0) return;
    try {
      await loadCodec(header.attributes & ATTRIBUTE.compressionMask);
      for (const record of iterateRecords(bytes)) {
        const { offset, timestamp } = record;
        if (offset < range.from || offset >= range.to) continue;
        await this.#out.writeJson(
          `{"type":"record","offset":${offset},"timestamp":${timestamp},${contentMembers(record, formats)}}`,
        );
      }
    } catch (error) {
      if (error instanceof BatchLimitError)
        return this.#out.write({
          type: 'skipped',
          position,
          offset: header.baseOffset,
          reason: error.message,
        });
      const reason = `its records cannot be read: ${asError(error).message}`;
      await this.#corruption({ type: 'damage', position, offset: header.baseOffset, reason });
    }
  }

  /** Classifies and reports an invalid byte range. Returns false if the range is only padding. */
  async #invalidRange(
    file: string,
    invalidRange: InvalidRange,
    log: { recoveryPoint: number; flush: 'sync' | 'os'; nextBase: number | undefined },
  ): Promise<boolean> {
    const { position, endPosition, offset, problem } = invalidRange;
    const hasNext = log.nextBase !== undefined;
    const { verdict, reason } = classifyCorruption({
      offset,
      recoveryPoint: log.recoveryPoint,
      validAfter: invalidRange.validAfter || hasNext,
      unwrittenSector: invalidRange.unwrittenSector && !hasNext,
      isIncomplete: invalidRange.isIncomplete,
      isPadding: invalidRange.isPadding,
      pageCacheLost: this.#pageCacheLost,
      flush: log.flush,
    });
    if (verdict === 'padding') return false;
    const row = { type: 'damage', file, position, endPosition, offset, verdict, reason, problem };
    if (verdict === 'corrupt') await this.#corruption(row);
    else await this.#out.write(row);
    return true;
  }

  async #gap(path: string, endOffset: number, base: number): Promise<void> {
    const reason = `the next segment begins at offset ${base}, but ${endOffset} was expected`;
    await this.#corruption({ type: 'damage', path, offset: endOffset, verdict: 'corrupt', reason });
  }

  async #verify(
    { path, checkpoint }: PartitionDirectory,
    files: LogFiles,
    { segments, snapshots }: { readonly segments: readonly number[]; readonly snapshots: readonly number[] },
    epochs: EpochVerifier,
  ): Promise<void> {
    const entries = await files.readEpochs();
    const problem = epochs.problemOf(entries, segments, checkpoint);
    const file = `${path}/leader-epoch-checkpoint`;
    const row = { type: 'epochs', file, status: problem ? 'wrong' : 'matches', problem, entries };
    await (problem ? this.#corruption(row) : this.#out.write(row));
    for (const offset of snapshots) {
      const content = await files.readSnapshot(offset);
      const row = { type: 'producers', file: `${path}/${fileName(offset, '.snapshot')}`, offset };
      // Report an unreadable producer state snapshot, but do not count it as corruption: log recovery ignores
      // it and rebuilds the state by scanning more of the log.
      if (content === undefined) await this.#out.write({ ...row, status: 'damaged' });
      else await this.#out.write({ ...row, status: 'matches', ...countsOf(content) });
    }
  }

  async #corruption(row: object): Promise<void> {
    this.corruptions += 1;
    await this.#out.write(row);
  }
}

function durableOffsetOf({ checkpoint, journaled }: PartitionDirectory): number {
  return Math.max(checkpoint?.recoveryPoint ?? 0, journaled?.endOffset ?? 0);
}

function countsOf({ producers, aborted }: ProducerSnapshot): object {
  const openTransactions = producers.filter(({ txnStartOffset }) => txnStartOffset >= 0).length;
  return { producers: producers.length, openTransactions, abortedTransactions: aborted.length };
}

function batchRow(header: RecordBatchHeader): object {
  const { attributes } = header;
  const compression = Object.entries(COMPRESSION).find(
    ([, id]) => id === (attributes & ATTRIBUTE.compressionMask),
  )?.[0];
  return {
    baseOffset: header.baseOffset,
    lastOffset: lastOffsetOf(header),
    records: header.recordCount,
    sizeBytes: header.sizeBytes,
    leaderEpoch: header.partitionLeaderEpoch,
    compression: compression ?? attributes & ATTRIBUTE.compressionMask,
    timestampType: (attributes & ATTRIBUTE.logAppendTime) === 0 ? 'CreateTime' : 'LogAppendTime',
    baseTimestamp: header.baseTimestamp,
    maxTimestamp: header.maxTimestamp,
    producerId: header.producerId,
    producerEpoch: header.producerEpoch,
    baseSequence: header.baseSequence,
    isTransactional: (attributes & ATTRIBUTE.transactional) !== 0,
    isControl: (attributes & ATTRIBUTE.control) !== 0,
    crc: header.crc.toString(16).padStart(8, '0'),
  };
}
