import {
  ATTRIBUTE,
  RECORD_BATCH_HEADER_BYTES,
  RecordBatchError,
  type RecordBatchHeader,
  readBatchHeader,
} from '../../src/core/protocol/records/record-batch.ts';
import type { SimDisk } from '../sim/disk.ts';
import type { DurableJournal } from './durable-journal.ts';
import { InvariantViolation } from './violation.ts';

const OFFSET_DIGITS = 20;
/** Replaces the CRC in the fingerprint of a batch with erased records, because each replica erases by itself. */
const ERASED = 'erased';

type DurableFile = ReturnType<SimDisk['peekDurable']>;

const epochIn = (fingerprint: string) => Number(fingerprint.split(' epoch ')[1]);
const isSame = (a: string, b: string) =>
  a === b || ((a.startsWith(ERASED) || b.startsWith(ERASED)) && epochIn(a) === epochIn(b));

/** The reference copy of a partition: every batch that any replica has had below its high watermark. */
export class CommittedLog {
  readonly name: string;
  readonly #batches = new Map<number, { readonly endOffset: number; readonly fingerprint: string }>();
  #end = 0;

  /** @param name The name of the log directory, `<topicId>-<partition>`. */
  constructor(name: string) {
    this.name = name;
  }

  /** Forgets the batches from `offset` on, which a committed rewind has made void. */
  rewind(offset: number): void {
    for (const baseOffset of this.#batches.keys()) if (baseOffset >= offset) this.#batches.delete(baseOffset);
    this.#end = Math.min(this.#end, offset);
  }

  /** True if a batch is the end of a longer one of the same epoch, as a log that starts inside that one has it. */
  isRestOfBatch(baseOffset: number, endOffset: number, epoch: number): boolean {
    return [...this.#batches].some(
      ([base, known]) =>
        base < baseOffset && known.endOffset === endOffset && known.fingerprint.endsWith(` epoch ${epoch}`),
    );
  }

  /** Records a replica's committed batch, and throws if it conflicts with that of another replica. */
  add(who: string, baseOffset: number, endOffset: number, fingerprint: string): void {
    const known = this.#batches.get(baseOffset);
    if (known?.endOffset === endOffset && isSame(known.fingerprint, fingerprint)) return;
    const conflict = this.#conflict(baseOffset, endOffset, epochIn(fingerprint));
    if (conflict !== undefined) {
      const ours = `${baseOffset}..${endOffset} ${fingerprint}`;
      throw new InvariantViolation(
        'committed logs differ',
        `${this.name}: ${who} has ${ours}, others ${conflict}`,
      );
    }
    this.#batches.set(baseOffset, { endOffset, fingerprint });
    this.#end = Math.max(this.#end, endOffset);
  }

  /**
   * Describes a known batch that rules out a new one. The copy has gaps, because a replica with `flush=os` can delete
   * a batch before it is known to be durable. A batch fits a gap if the leader epochs still never decrease (KIP-101).
   */
  #conflict(baseOffset: number, endOffset: number, epoch: number): string | undefined {
    if (baseOffset >= this.#end) return undefined;
    for (const [base, known] of this.#batches) {
      const fitsAfter = known.endOffset <= baseOffset && epochIn(known.fingerprint) <= epoch;
      const fitsBefore = endOffset <= base && epoch <= epochIn(known.fingerprint);
      if (!fitsAfter && !fitsBefore) return `${base}..${known.endOffset} ${known.fingerprint}`;
    }
    return undefined;
  }
}

/**
 * Reads a replica's committed batches directly from the durable image of its disk, which is the data that
 * would survive a power loss.
 */
export class DurableReader {
  readonly #disk: SimDisk;
  readonly #journal: DurableJournal;
  readonly #directory: string;
  readonly #who: string;
  readonly #committed: CommittedLog;
  /** Set under an erasure deadline. */
  readonly #onBatch: ((batch: Uint8Array) => void) | undefined;
  /** The files that have been read under an erasure deadline, by base offset. */
  readonly #files = new Map<number, DurableFile>();
  #offset = 0;
  #segment = -1;
  #position = 0;

  constructor(
    disk: SimDisk,
    journal: DurableJournal,
    directory: string,
    who: string,
    committed: CommittedLog,
    onBatch?: (batch: Uint8Array) => void,
  ) {
    this.#onBatch = onBatch;
    this.#disk = disk;
    this.#journal = journal;
    this.#directory = directory;
    this.#who = who;
    this.#committed = committed;
  }

  /** Compares the batches from the previous position up to `endOffset` with the reference copy. */
  readTo(endOffset: number, logStartOffset: number): void {
    // A log that was reset is empty, even if its old files have not been deleted yet.
    if (logStartOffset >= endOffset) {
      this.#offset = Math.max(this.#offset, logStartOffset);
      this.#segment = -1;
      return;
    }
    this.#returnToRewritten(logStartOffset);
    if (logStartOffset > this.#offset) this.#goTo(logStartOffset);
    else if (this.#offset < endOffset && this.#isTrimmed(logStartOffset)) this.#goTo(this.#offset);
    while (this.#offset < endOffset) this.#next(endOffset, logStartOffset);
  }

  /** An erasure replaces a segment by a file of the same name, in which the batches have other positions. */
  #returnToRewritten(logStartOffset: number): void {
    for (const [segment, known] of this.#files) {
      const file = this.#file(segment);
      if (file === known) continue;
      this.#files.delete(segment);
      if (file && segment <= this.#offset) this.#goTo(Math.max(segment, logStartOffset));
    }
  }

  /** During a swap, a segment is durable under the name from which recovery completes it. */
  #file(segment: number): DurableFile {
    const file = this.#disk.peekDurable(this.#path(segment));
    if (file || !this.#onBatch) return file;
    const swap = this.#disk
      .peekDurableNames(this.#directory)
      .find((name) => name.startsWith(`${segment}-`) && name.endsWith('.swap'));
    return swap === undefined ? undefined : this.#disk.peekDurable(`${this.#directory}/${swap}`);
  }

  /** True if retention has replaced the current segment with its tail, which has another name. */
  #isTrimmed(logStartOffset: number): boolean {
    const segment = this.#segment;
    return segment >= 0 && segment < logStartOffset && !this.#file(segment);
  }

  #next(endOffset: number, logStartOffset: number): void {
    if (this.#segment < 0) this.#goTo(this.#offset);
    const file = this.#file(this.#segment);
    if (this.#onBatch) this.#files.set(this.#segment, file);
    const journaled = file && this.#journal.bytesAt(this.#committed.name, this.#segment, this.#position);
    const head =
      journaled?.subarray(0, RECORD_BATCH_HEADER_BYTES) ??
      file?.read(this.#position, RECORD_BATCH_HEADER_BYTES);
    if (head?.length !== RECORD_BATCH_HEADER_BYTES) {
      // The end of a segment: the next one is named by the offset that follows.
      if (this.#segment === this.#offset || !this.#file(this.#offset)) this.#missing(endOffset);
      this.#segment = this.#offset;
      this.#position = 0;
      return;
    }
    const { baseOffset, lastOffsetDelta, sizeBytes, crc, partitionLeaderEpoch, attributes } =
      headerIn(head) ?? this.#missing(endOffset);
    const batchEnd = baseOffset + lastOffsetDelta + 1;
    if (baseOffset > this.#offset || batchEnd <= baseOffset) this.#missing(endOffset);
    const isFirst = this.#position === 0 && baseOffset <= logStartOffset;
    const content = this.#onBatch && attributes & ATTRIBUTE.erased ? ERASED : `crc ${crc}`;
    if (!isFirst || !this.#committed.isRestOfBatch(baseOffset, batchEnd, partitionLeaderEpoch))
      this.#committed.add(this.#who, baseOffset, batchEnd, `${content} epoch ${partitionLeaderEpoch}`);
    this.#onBatch?.(
      journaled?.subarray(0, sizeBytes) ?? file?.read(this.#position, sizeBytes) ?? this.#missing(endOffset),
    );
    this.#position += sizeBytes;
    this.#offset = Math.max(this.#offset, batchEnd);
  }

  /** Seeks to the start of the segment that contains `offset`. */
  #goTo(offset: number): void {
    const segments = this.#disk
      .peekDurableNames(this.#directory)
      .filter((name) => name.endsWith('.log') || (this.#onBatch && name.endsWith('.swap')))
      .map((name) => Number.parseInt(name, 10))
      .sort((a, b) => a - b);
    const segment = segments.filter((base) => base <= offset).at(-1);
    if (segment === undefined) this.#missing(offset);
    this.#segment = segment;
    this.#position = 0;
    this.#offset = segment;
  }

  #path(segment: number): string {
    return `${this.#directory}/${String(segment).padStart(OFFSET_DIGITS, '0')}.log`;
  }

  #missing(endOffset: number): never {
    const { name } = this.#committed;
    const where = `offset ${this.#offset} (segment ${this.#segment} at ${this.#position}) of ${endOffset}`;
    throw new InvariantViolation('synced record not durable', `${name}, ${this.#who}: ${where}`);
  }
}

/** Returns undefined if the bytes are not a batch header, as in a sector that was never written. */
function headerIn(bytes: Uint8Array): RecordBatchHeader | undefined {
  try {
    return readBatchHeader(bytes);
  } catch (error) {
    if (error instanceof RecordBatchError) return undefined;
    throw error;
  }
}
