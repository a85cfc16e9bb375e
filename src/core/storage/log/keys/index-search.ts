/**
 * Finds matching records through the key index, and reads only those from the log. It is synchronous while its reads hit
 * the page cache. A key or a record that has to wait does not hold up the reads of the following ones.
 */

import { assert } from '../../../platform/assert.ts';
import { andThen, isPromise, type MaybePromise } from '../../../platform/maybe-promise.ts';
import { DiskError } from '../../../platform/ports.ts';
import { VarintReader } from '../../../protocol/bytes/varint.ts';
import {
  ATTRIBUTE,
  lastOffsetOf,
  RecordBatchError,
  type RecordBatchHeader,
  readBatchHeader,
  verifyBatch,
} from '../../../protocol/records/record-batch.ts';
import { isDiskFull } from '../files/file-helpers.ts';
import { Interrupted } from '../segments/segment-walk.ts';
import { COMPRESSED, CorruptIndex, checksumOf, ENTRY, INDEX_KEY_BYTES_MAX, viewOf } from './block.ts';
import type { KeyIndex } from './key-index.ts';
import { type IndexKey, type KeySelection, type Match, textOf } from './key-query.ts';
import { openBatch, type ScannedLog, type Search } from './key-scan.ts';
import { sizeAsBatch } from './page.ts';
import { type KeyRun, LEAF_BYTES_MAX, RunCursor } from './run.ts';
import { Visibility } from './visibility.ts';

export type SearchedIndex = Pick<
  KeyIndex,
  'runAt' | 'isRemote' | 'read' | 'leafBuffers' | 'discard' | 'yieldTurn'
>;

/**
 * The most keys that one step visits. Every page visits all matching keys of a run again, so a run with more of them
 * is cheaper to scan.
 */
const KEYS_MAX = 50_000;
/** The most entries that one step visits. Only aborted records and long histories of many keys reach it. */
const VISITS_MAX = 400_000;
/** The costs of a residue test, a filter probe, an entry, and a read from either tier, in the unit of `workBytes`. */
const COST_BYTES = { residue: 2, probe: 16, entry: 64, read: 512, download: 256 * 2 ** 10 };
/** The work after which other requests get a turn, and after which a step stops reading records. */
const TURN_BYTES = 2 ** 20;
const READ_BYTES_MAX = 4 * 2 ** 20;
/** The reads that one step has in flight, and the bytes of the records among them. */
const OVERLAP = { readsMax: 16, bytesMax: 2 ** 20 };
const FREE_LEAF_BUFFERS_MAX = 128;

/** Records that lie at most this far apart share a read, up to the size that needs no thread pool. */
const RANGE_GAP_BYTES_MAX = 1024;
const RANGE_BYTES_MAX = 32 * 2 ** 10;
/** A scan is cheaper than the index if at least this many keys match, and each stands for at most this much of the log. */
const DENSE = { keysMin: 2000, recordsPerKeyMax: 8, bytesPerKeyMax: 2048 };

/** An entry of the index, copied out of its leaf. */
interface Candidate {
  readonly run: KeyRun;
  /** Undefined if the entry matched a prefix. */
  readonly key: string | undefined;
  readonly offset: number;
  readonly timestamp: number;
  readonly position: number;
  readonly size: number;
  readonly crc: number;
}

/** The search for the versions of one key. */
interface Walk {
  readonly cursor: RunCursor;
  readonly key: Uint8Array;
  readonly text: string;
  readonly isExact: boolean;
  /** The versions that are still wanted. */
  left: number;
}

/** A part of a segment, which holds the candidates below the index `end` that no earlier range holds. */
interface Range {
  readonly position: number;
  readonly length: number;
  readonly end: number;
  bytes: Uint8Array | undefined;
}

type Outcome = number | 'scan' | 'retry';

interface OpenBatch {
  readonly header: RecordBatchHeader;
  /** The bytes after decompression. */
  readonly bytes: Uint8Array;
  /** The position of each record of an uncompressed batch, by offset. */
  readonly starts: ReadonlyMap<number, number>;
}

class TooManyEntries extends Error {}

/** One step of a lookup, over one run or, for a table, several. */
export class IndexSearch {
  readonly #log: ScannedLog;
  readonly #index: SearchedIndex;
  readonly #search: Search;
  readonly #selection: KeySelection;
  /** The range in which candidates are still wanted. It shrinks once there are more than the page has room for. */
  #from: number;
  #to: number;
  /** The end of the step's runs within the lookup's range. */
  #end: number;
  #candidates: Candidate[] = [];
  /** The keys whose newest record has been found, if the step has several runs. */
  #newest: Set<string> | undefined;
  #visibility: MaybePromise<Visibility> | undefined;
  readonly #leafBuffers: Uint8Array[] = [];
  /** The records for which the page had room at the start. */
  readonly #room: number;
  #visits = 0;
  /** The work since the last turn of other requests, and the turn in progress. */
  #turnBytes = 0;
  #turn: Promise<void> | undefined;
  /** The run that is being read, which is the suspect if a read fails. */
  #run: KeyRun;
  /** The ranges that have been read and are still needed, in the order of the candidates. */
  #ranges: Range[] = [];
  #batch: OpenBatch | undefined;
  readonly #found: (readonly [string, Match])[] = [];
  /** The part of `budget.responseBytes` that `#found` holds, so that other partitions do not spend it. */
  #reservedBytes = 0;

  constructor(log: ScannedLog, index: SearchedIndex, search: Search, run: KeyRun, from: number, to: number) {
    this.#log = log;
    this.#index = index;
    this.#search = search;
    assert(search.query.filter, 'only a lookup with a filter uses the index');
    this.#selection = search.query.filter;
    this.#room = search.page.room;
    this.#run = run;
    this.#from = from;
    this.#to = to;
    this.#end = to;
  }

  /** True if a run admits none of the keys that a lookup still needs. */
  static canSkip(run: KeyRun, { query: { filter }, page, budget }: Search): boolean {
    if (filter === undefined || filter.prefixes.size > 0) return false;
    budget.workBytes -= filter.keys.size * COST_BYTES.residue;
    for (const key of filter.indexKeys) if (run.admits(key) && !page.isReplaced(key.text)) return false;
    return true;
  }

  /**
   * Adds the matches at the start of the range, or at its end if going backward, to the page. Returns the offset
   * reached, `scan` if the first run cannot help, or `retry` if the index has changed.
   */
  step(): MaybePromise<Outcome> {
    try {
      const { isBackward, newestOnly } = this.#search.query;
      const isOneRun = (isBackward || !newestOnly) && this.#selection.prefixes.size === 0;
      const outcome = isOneRun ? this.#searchOneRun() : this.#searchRuns();
      return isPromise(outcome) ? outcome.catch((error) => this.#onFailure(error)) : outcome;
    } catch (error) {
      return this.#onFailure(error);
    }
  }

  #onFailure(error: unknown): Outcome {
    this.#search.budget.responseBytes += this.#reservedBytes;
    if (error instanceof TooManyEntries) return 'scan';
    if (error instanceof Interrupted) return 'retry';
    if (!(error instanceof CorruptIndex || error instanceof DiskError || error instanceof RecordBatchError))
      throw error;
    if (isDiskFull(error)) return 'scan';
    this.#index.discard(this.#run, error);
    return 'retry';
  }

  #searchOneRun(): MaybePromise<number> {
    this.#narrowTo(this.#run, this.#run);
    return andThen(this.#collectKeys(0), () => this.#startReading());
  }

  async #searchRuns(): Promise<Outcome> {
    const runs = await this.#chooseRuns();
    if (runs.length === 0) return 'scan';
    this.#narrowTo(runs[0] as KeyRun, runs.at(-1) as KeyRun);
    if (runs.length > 1) this.#newest = new Set();
    for (const run of runs.reverse()) {
      if (run.footer.leafCount === 0) continue;
      this.#run = run;
      this.#visibility = undefined;
      await this.#collectKeys(0);
      await this.#collectPrefixes();
    }
    return this.#startReading();
  }

  #narrowTo(first: KeyRun, last: KeyRun): void {
    this.#from = Math.max(this.#from, first.footer.fromOffset);
    this.#to = Math.min(this.#to, last.footer.toOffset);
    this.#end = this.#to;
  }

  /** A forward lookup of the newest records takes all runs that it can, to omit what a later run replaces. */
  async #chooseRuns(): Promise<KeyRun[]> {
    const { newestOnly, isBackward } = this.#search.query;
    const { indexKeys, indexPrefixes } = this.#selection;
    const runs: KeyRun[] = [];
    let keys = 0;
    for (let run: KeyRun | undefined = this.#run; run; run = this.#index.runAt(run.footer.toOffset)) {
      this.#run = run;
      for (const prefix of run.footer.leafCount > 1 ? indexPrefixes : []) {
        const end = new Uint8Array(INDEX_KEY_BYTES_MAX + 1).fill(0xff);
        end.set(prefix);
        keys +=
          (await run.keysBefore(await run.locate(end, 0))) -
          (await run.keysBefore(await run.locate(prefix, 0)));
      }
      if (keys > KEYS_MAX || (runs.length === 0 && isDense(run, keys))) break;
      runs.push(run);
      keys += indexKeys.length + indexPrefixes.length;
      if (isBackward || !newestOnly || run.footer.toOffset >= this.#to) break;
    }
    return runs;
  }

  /** Collects the versions of the exact keys from the one at `first` on. */
  #collectKeys(first: number): MaybePromise<void> {
    const run = this.#run;
    const keys = this.#selection.indexKeys;
    const waiting: Promise<void>[] = [];
    this.#releaseLeafBuffers();
    let cursor: RunCursor | undefined;
    let next = first;
    try {
      while (next < keys.length && waiting.length < OVERLAP.readsMax) {
        const key = keys[next++] as IndexKey;
        if (!run.admits(key) || this.#search.page.isReplaced(key.text)) continue;
        this.#charge(COST_BYTES.probe);
        const mayContain = run.mayContain(key);
        if (mayContain === false) continue;
        cursor ??= this.#cursor();
        const collecting =
          mayContain === true
            ? this.#collectKey(cursor, key.bytes, key.text, true)
            : this.#collectIf(mayContain, cursor, key);
        if (!isPromise(collecting)) continue;
        waiting.push(collecting);
        // A key that waits keeps its cursor.
        cursor = undefined;
      }
    } catch (error) {
      waiting.push(Promise.reject(error));
    }
    if (waiting.length > 0) return allDone(waiting).then(() => this.#collectKeys(next));
  }

  async #collectIf(mayContain: Promise<boolean>, cursor: RunCursor, key: IndexKey): Promise<void> {
    if (await mayContain) await this.#collectKey(cursor, key.bytes, key.text, true);
  }

  async #collectPrefixes(): Promise<void> {
    const cursor = this.#cursor();
    for (const prefix of this.#selection.indexPrefixes) {
      await cursor.seek(prefix, 0);
      while ((await cursor.next()) && cursor.leaf.hasPrefix(cursor.index, prefix)) {
        const key = cursor.leaf.copyOfKey(cursor.index);
        await this.#collectKey(cursor, key, this.#search.query.newestOnly ? textOf(key) : '', false);
        await cursor.seek(key, Number.POSITIVE_INFINITY);
      }
    }
  }

  #cursor(): RunCursor {
    return new RunCursor(this.#run, (previous) => {
      this.#charge(LEAF_BYTES_MAX);
      if (previous) return previous;
      const buffer = this.#index.leafBuffers.pop() ?? new Uint8Array(LEAF_BYTES_MAX);
      this.#leafBuffers.push(buffer);
      return buffer;
    });
  }

  /** No cursor may be used afterwards. */
  #releaseLeafBuffers(): void {
    const free = this.#index.leafBuffers;
    for (let buffer = this.#leafBuffers.pop(); buffer; buffer = this.#leafBuffers.pop())
      if (free.length < FREE_LEAF_BUFFERS_MAX) free.push(buffer);
  }

  /** Collects the visible versions of a key. Seeking skips all others, however many there are. */
  #collectKey(cursor: RunCursor, key: Uint8Array, text: string, isExact: boolean): MaybePromise<void> {
    const { query, page } = this.#search;
    if (this.#newest?.has(text) || page.isReplaced(text)) return;
    // One version more than the page has room for shows `#trim` that the range is not complete.
    const walk = { cursor, key, text, isExact, left: query.newestOnly ? 1 : this.#room + 1 };
    // A forward lookup needs the newest version even if it lies beyond this page, since it replaces the others.
    const start = query.isBackward ? this.#to : query.newestOnly ? this.#end : this.#from;
    return andThen(cursor.seek(key, start), () => this.#walk(walk, false));
  }

  /** @param isAtEntry true if the cursor has passed an entry that is still to be examined */
  #walk(walk: Walk, isAtEntry: boolean): MaybePromise<void> {
    const { query } = this.#search;
    const { cursor, key, text } = walk;
    const isDescending = query.isBackward || query.newestOnly;
    for (let mustMove = !isAtEntry; walk.left > 0; mustMove = true) {
      if (mustMove) {
        if (this.#turnBytes >= TURN_BYTES) return this.#yieldTurn().then(() => this.#walk(walk, false));
        if (++this.#visits > VISITS_MAX) throw new TooManyEntries();
        this.#charge(COST_BYTES.entry);
        const hasMoved = isDescending ? cursor.previous() : cursor.next();
        if (isPromise(hasMoved)) return hasMoved.then(() => this.#walk(walk, true));
        if (!hasMoved) return;
      }
      const { leaf, index } = cursor;
      const offset = this.#run.footer.baseOffset + leaf.uint32(index, ENTRY.offset);
      if (leaf.compareKey(index, key) !== 0 || (isDescending ? offset < this.#from : offset >= this.#to))
        return;
      const producerId = leaf.float64(index, ENTRY.producerId);
      if (producerId >= 0 && query.isReadCommitted) {
        this.#visibility ??= this.#loadVisibility();
        if (isPromise(this.#visibility)) return this.#visibility.then(() => this.#walk(walk, true));
        if (!this.#visibility.isCommitted(producerId, offset)) continue;
      }
      walk.left--;
      this.#newest?.add(text);
      if (offset >= this.#to) continue;
      this.#candidates.push({
        run: this.#run,
        key: walk.isExact ? text : undefined,
        offset,
        timestamp: leaf.float64(index, ENTRY.timestamp),
        position: leaf.uint32(index, ENTRY.position),
        size: leaf.uint32(index, ENTRY.size),
        crc: leaf.uint32(index, ENTRY.crc),
      });
      if (this.#candidates.length > 2 * this.#room) this.#trim();
    }
  }

  async #loadVisibility(): Promise<Visibility> {
    const { fromOffset, toOffset } = this.#run.footer;
    const [from, to] = [Math.max(this.#from, fromOffset), Math.min(this.#end, toOffset)];
    const visibility = await Visibility.of(this.#log, from, to, this.#search.skipped);
    this.#visibility = visibility;
    return visibility;
  }

  /** Sorts the candidates, keeps those for which the page has room, and narrows the range to them. */
  #trim(): void {
    const { isBackward } = this.#search.query;
    if (this.#candidates.length > 1) this.#candidates.sort(isBackward ? descending : ascending);
    if (this.#candidates.length <= this.#room) return;
    this.#candidates.length = this.#room;
    const { offset } = this.#candidates.at(-1) as Candidate;
    if (isBackward) this.#from = offset;
    else this.#to = offset + 1;
  }

  #startReading(): MaybePromise<number> {
    this.#releaseLeafBuffers();
    this.#trim();
    return this.#readRecords(0, this.#search.budget.workBytes - READ_BYTES_MAX);
  }

  /** Reads the candidates from the one at `first` on, while the request's `workBytes` stay above a floor. */
  #readRecords(first: number, workBytesMin: number): MaybePromise<number> {
    const { budget } = this.#search;
    for (let index = first; index < this.#candidates.length; index++) {
      if (budget.responseBytes <= 0) return this.#finish(index);
      const fields = this.#turnBytes < TURN_BYTES ? this.#fieldsOf(index) : this.#yieldTurn();
      if (isPromise(fields)) return fields.then(() => this.#readRecords(index, workBytesMin));
      this.#charge(COST_BYTES.entry);
      const { offset, timestamp, key: exactKey } = this.#candidates[index] as Candidate;
      const match = { offset, timestamp, fields };
      const key = exactKey ?? keyIn(fields);
      // The index knows only the start of a long prefix.
      if (exactKey !== undefined || this.#selection.has(key)) this.#found.push([key, match]);
      const sizeBytes = sizeAsBatch(match);
      this.#reservedBytes += sizeBytes;
      budget.responseBytes -= sizeBytes;
      if (budget.workBytes <= workBytesMin) return this.#finish(index + 1);
    }
    return this.#finish(this.#candidates.length);
  }

  /** Ends the step after `count` candidates, and returns the offset reached. */
  #finish(count: number): number {
    const { query, page, budget } = this.#search;
    budget.responseBytes += this.#reservedBytes;
    // The page changes only now, so that a step that fails halfway can be repeated.
    for (const [key, match] of this.#found) page.add(key, match);
    if (count === this.#candidates.length) return query.isBackward ? this.#from : this.#to;
    const last = this.#candidates[count - 1];
    if (last === undefined) return query.isBackward ? this.#to : this.#from;
    return query.isBackward ? last.offset : last.offset + 1;
  }

  /**
   * Returns the fields of a candidate's record, which are often in the bytes that were read for the previous one.
   * If it returns a promise, call it again afterwards.
   */
  #fieldsOf(index: number): Uint8Array | Promise<unknown> {
    const candidate = this.#candidates[index] as Candidate;
    const { run, position, size, crc, offset } = candidate;
    this.#run = run;
    const batch = this.#batch;
    if (batch && offset >= batch.header.baseOffset && offset <= lastOffsetOf(batch.header)) {
      const fields = fieldsAt(batch, size >= COMPRESSED ? crc : batch.starts.get(offset), offset);
      return size >= COMPRESSED ? fields : verified(fields, candidate);
    }
    if (this.#index.isRemote(run.footer.baseOffset)) return this.#download(offset);
    while ((this.#ranges[0]?.end ?? Number.POSITIVE_INFINITY) <= index) this.#ranges.shift();
    const reading = this.#ranges.length === 0 && this.#readFrom(index);
    if (reading) return reading;
    const { bytes, position: rangePosition, length } = this.#ranges[0] as Range;
    if (bytes === undefined || bytes.length < length)
      throw new CorruptIndex(`the segment ends before the record at offset ${offset}`);
    if (size >= COMPRESSED) {
      verifyBatch(bytes);
      return this.#open(bytes, offset);
    }
    const start = position - rangePosition;
    return verified(size === length ? bytes : bytes.subarray(start, start + size), candidate);
  }

  /** Reads the range of a candidate. If that has to wait, the following ranges of the run are read meanwhile. */
  #readFrom(first: number): Promise<void> | undefined {
    const run = this.#run;
    const reading = this.#readRange(first);
    if (!isPromise(reading)) return undefined;
    const waiting = [reading];
    let bytesLeft = Math.min(OVERLAP.bytesMax, this.#search.budget.responseBytes);
    try {
      while (waiting.length < OVERLAP.readsMax) {
        const { end, length } = this.#ranges.at(-1) as Range;
        bytesLeft -= length;
        if (bytesLeft <= 0 || this.#candidates[end]?.run !== run) break;
        const next = this.#readRange(end);
        if (isPromise(next)) waiting.push(next);
      }
    } catch (error) {
      waiting.push(Promise.reject(error));
    }
    return allDone(waiting);
  }

  #readRange(index: number): MaybePromise<void> {
    const range = this.#rangeFrom(index);
    this.#ranges.push(range);
    this.#charge(COST_BYTES.read + range.length);
    return andThen(this.#index.read(this.#run, range.position, range.length), (bytes) => {
      range.bytes = bytes;
    });
  }

  /** Returns the compressed batch of a candidate, or else its record and the following ones that lie close to it. */
  #rangeFrom(index: number): Range {
    const first = this.#candidates[index] as Candidate;
    let from = first.position;
    let to = from + (first.size % COMPRESSED);
    let end = index + 1;
    for (; end < this.#candidates.length; end++) {
      const { run, position, size } = this.#candidates[end] as Candidate;
      if (run !== first.run) break;
      if (position === first.position) continue;
      const length = Math.max(to, position + size) - Math.min(from, position);
      const isClose = length <= RANGE_BYTES_MAX && length - (to - from) - size <= RANGE_GAP_BYTES_MAX;
      if (first.size >= COMPRESSED || size >= COMPRESSED || !isClose) break;
      from = Math.min(from, position);
      to = Math.max(to, position + size);
    }
    return { position: from, length: to - from, end, bytes: undefined };
  }

  /** Objects do not have the boundaries of segments, so the batch is found by its offset. */
  async #download(offset: number): Promise<void> {
    const [batch] = (await this.#log.read(offset, 1, this.#log.logEndOffset)).records;
    if (batch === undefined) throw new Interrupted();
    this.#charge(COST_BYTES.download + batch.length);
    await this.#open(batch, offset);
  }

  async #open(batch: Uint8Array, offset: number): Promise<void> {
    const header = readBatchHeader(batch);
    if (offset < header.baseOffset || offset > lastOffsetOf(header))
      throw new CorruptIndex(`the batch at offset ${header.baseOffset} does not hold offset ${offset}`);
    const cost = { workBytes: 0 };
    const cursor = await openBatch(batch, header, cost);
    this.#charge(-cost.workBytes);
    const starts = new Map<number, number>();
    if ((header.attributes & ATTRIBUTE.compressionMask) === 0)
      for (let start = cursor.end; cursor.next(); start = cursor.end) starts.set(cursor.offset, start);
    this.#batch = { header, bytes: cursor.bytes, starts };
  }

  #charge(bytes: number): void {
    this.#search.budget.workBytes -= bytes;
    this.#turnBytes += bytes;
  }

  #yieldTurn(): Promise<void> {
    this.#turn ??= this.#index.yieldTurn().then(() => {
      this.#turn = undefined;
      this.#turnBytes = 0;
    });
    return this.#turn;
  }
}

const ascending = (a: Candidate, b: Candidate): number => a.offset - b.offset;
const descending = (a: Candidate, b: Candidate): number => b.offset - a.offset;

/** Like `Promise.all`, but it fails only when all have ended, so that no part of a step outlives the step. */
async function allDone(parts: readonly Promise<void>[]): Promise<void> {
  for (const result of await Promise.allSettled(parts)) if (result.status === 'rejected') throw result.reason;
}

function isDense({ footer }: KeyRun, keys: number): boolean {
  const { fromOffset, toOffset, fromPosition, lastBatch } = footer;
  if (keys < DENSE.keysMin) return false;
  const logBytes = lastBatch.position + lastBatch.sizeBytes - fromPosition;
  return toOffset - fromOffset <= keys * DENSE.recordsPerKeyMax && logBytes <= keys * DENSE.bytesPerKeyMax;
}

function verified(fields: Uint8Array, { size, crc, offset }: Candidate): Uint8Array {
  if (fields.length === size && checksumOf(viewOf(fields), 0, size) === crc) return fields;
  throw new CorruptIndex(`the record at offset ${offset} differs`);
}

/** Returns the fields of the record at a position in a batch, without parsing the records before it. */
function fieldsAt({ header, bytes }: OpenBatch, position: number | undefined, offset: number): Uint8Array {
  if (position !== undefined && position < bytes.length) {
    const reader = new VarintReader(bytes, position, bytes.length);
    const end = reader.varint() + reader.position;
    reader.byte(); // Attributes.
    reader.varlong(); // Timestamp delta.
    if (header.baseOffset + reader.varint() === offset && end > reader.position && end <= bytes.length)
      return bytes.subarray(reader.position, end);
  }
  throw new CorruptIndex(`the batch lacks the record at offset ${offset}`);
}

function keyIn(fields: Uint8Array): string {
  const reader = new VarintReader(fields, 0, fields.length);
  const length = reader.varint();
  return textOf(fields.subarray(reader.position, reader.position + length));
}
