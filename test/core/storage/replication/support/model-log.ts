import type { EpochEnd, LogView } from '../../../../../src/core/storage/replication/types.ts';

export interface ModelRecord {
  readonly epoch: number;
  readonly value: number;
}

/** A minimal model of a log. It stores records in an array and finds epochs by a linear scan. */
export class ModelLog implements LogView {
  logStartOffset = 0;
  highWatermark = 0;
  syncedOffset = 0;
  records: ModelRecord[] = [];
  /** The epoch of the last record below the log start, or -1 if unknown. */
  epochBefore = -1;

  get logEndOffset(): number {
    return this.logStartOffset + this.records.length;
  }

  get localLogStartOffset(): number {
    return this.logStartOffset;
  }

  get latestEpoch(): number {
    return this.records.at(-1)?.epoch ?? this.epochBefore;
  }

  endOffsetForEpoch(epoch: number): EpochEnd {
    if (epoch < 0 || epoch > this.latestEpoch) return { epoch: -1, endOffset: -1 };
    if (epoch < this.epochBefore) return { epoch, endOffset: this.logStartOffset - 1 };
    const next = this.records.findIndex((record) => record.epoch > epoch);
    const endOffset = next < 0 ? this.logEndOffset : this.logStartOffset + next;
    const floor = this.epochAt(endOffset - 1);
    return { epoch: floor < 0 ? epoch : floor, endOffset };
  }

  epochAt(offset: number): number {
    return offset === this.logStartOffset - 1 ? this.epochBefore : (this.at(offset)?.epoch ?? -1);
  }

  at(offset: number): ModelRecord | undefined {
    return this.records[offset - this.logStartOffset];
  }

  from(offset: number): ModelRecord[] {
    return this.records.slice(offset - this.logStartOffset);
  }

  append(...records: ModelRecord[]): void {
    this.records.push(...records);
  }

  /** Appends and syncs one record of `epoch` per value. */
  write(epoch: number, ...values: number[]): this {
    this.append(...values.map((value) => ({ epoch, value })));
    this.sync();
    return this;
  }

  sync(offset = this.logEndOffset): void {
    this.syncedOffset = Math.max(this.syncedOffset, offset);
  }

  truncateTo(offset: number): void {
    this.records.length = Math.max(0, offset - this.logStartOffset);
    this.highWatermark = Math.min(this.highWatermark, this.logEndOffset);
    this.syncedOffset = Math.min(this.syncedOffset, this.logEndOffset);
  }

  deleteBefore(offset: number): void {
    this.epochBefore = this.epochAt(offset - 1);
    this.records = this.from(offset);
    this.logStartOffset = offset;
  }

  resetTo(offset: number, epochBefore = -1): void {
    this.epochBefore = epochBefore;
    this.records = [];
    this.logStartOffset = offset;
    this.highWatermark = offset;
    this.syncedOffset = offset;
  }

  /** Simulates a power loss, which discards unsynced records. */
  crash(): void {
    this.truncateTo(this.syncedOffset);
  }
}
