/** Finds matching records through the key index, and reads only those from the log. */

import { assert } from '../../../platform/assert.ts';
import { DiskError } from '../../../platform/ports.ts';
import {
  ATTRIBUTE,
  lastOffsetOf,
  RecordBatchError,
  type RecordBatchHeader,
  readBatchHeader,
  verifyBatch,
} from '../../../protocol/record-batch.ts';
import { VarintReader } from '../../../protocol/varint.ts';
import { isDiskFull } from '../file-helpers.ts';
import { Interrupted } from '../segment-walk.ts';
import { COMPRESSED, CorruptIndex, checksumOf, ENTRY, INDEX_KEY_BYTES_MAX, viewOf } from './block.ts';
import type { KeyIndex } from './key-index.ts';
import { type KeySelection, type Match, textOf } from './key-query.ts';
import { openBatch, type ScannedLog, type Search } from './key-scan.ts';
import { sizeAsBatch } from './page.ts';
import { type KeyRun, LEAF_BYTES_MAX, RunCursor } from './run.ts';
import { Visibility } from './visibility.ts';

export type SearchedIndex = Pick<KeyIndex, 'runAt' | 'isRemote' | 'read' | 'slabs' | 'discard' | 'yieldTurn'>;

/**
 * The most keys that one step visits. Every page visits all matching keys of a run again, so a run with more of them
 * is cheaper to scan.
 */
const KEYS_MAX = 50_000;
/** The most entries that one step visits. Only aborted records and long histories of many keys reach it. */
const VISITS_MAX = 400_000;
/** The costs of a filter probe, an entry, and a read from either tier, in the unit of `workBytes`. */
const COST_BYTES = { probe: 16, entry: 64, read: 512, download: 256 * 2 ** 10 };
/** The work after which other requests get a turn, and after which a step stops reading records. */
const TURN_BYTES = 2 ** 20;
const READ_BYTES_MAX = 4 * 2 ** 20;

/** Records that lie at most this far apart share a read, up to the size that needs no thread pool. */
const RANGE_GAP_BYTES_MAX = 1024;
const RANGE_BYTES_MAX = 32 * 2 ** 10;
/** A scan is cheaper than the index if at least this many keys match, and each stands for at most this much of the log. */
const DENSE = { keysMin: 2000, recordsPerKeyMax: 8, bytesPerKeyMax: 2048 };

/** An entry of the index, copied out of its leaf. */
interface Candidate {
  readonly run: KeyRun;
  readonly offset: number;
  readonly timestamp: number;
  readonly position: number;
  readonly size: number;
  readonly crc: number;
}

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
  #visibility: Visibility | undefined;
  #leafBuffer: Uint8Array | undefined;
  #visits = 0;
  #workBytes = 0;
  #turnAtBytes = TURN_BYTES;
  /** The run that is being read, which is the suspect if a read fails. */
  #run: KeyRun;
  /** The part of a segment and the batch that were read last. */
  #range: { readonly run: KeyRun; readonly position: number; readonly bytes: Uint8Array } | undefined;
  #batch: OpenBatch | undefined;

  constructor(log: ScannedLog, index: SearchedIndex, search: Search, run: KeyRun, from: number, to: number) {
    this.#log = log;
    this.#index = index;
    this.#search = search;
    assert(search.query.filter, 'only a lookup with a filter uses the index');
    this.#selection = search.query.filter;
    this.#run = run;
    this.#from = from;
    this.#to = to;
    this.#end = to;
  }

  /** True if the cached filters show that a run has none of the keys that a lookup still needs. */
  static canSkip(run: KeyRun, { query: { filter }, page, budget }: Search): boolean {
    if (filter === undefined || filter.prefixes.size > 0) return false;
    for (const { text, bytes, hash } of filter.indexKeys) {
      if (page.isReplaced(text)) continue;
      budget.workBytes -= COST_BYTES.probe;
      if (run.mayContain(bytes, hash) !== false) return false;
    }
    return true;
  }

  /**
   * Adds the matches at the start of the range, or at its end if going backward, to the page. Returns the offset
   * reached, `scan` if the first run cannot help, or `retry` if the index has changed.
   */
  async step(): Promise<number | 'scan' | 'retry'> {
    try {
      const { isBackward, newestOnly } = this.#search.query;
      const isOneRun = (isBackward || !newestOnly) && this.#selection.prefixes.size === 0;
      const runs = isOneRun ? [this.#run] : await this.#chooseRuns();
      if (runs.length === 0) return 'scan';
      this.#from = Math.max(this.#from, (runs[0] as KeyRun).footer.fromOffset);
      this.#to = Math.min(this.#to, (runs.at(-1) as KeyRun).footer.toOffset);
      this.#end = this.#to;
      if (runs.length > 1) this.#newest = new Set();
      for (const run of runs.reverse()) await this.#collect(run);
      return await this.#readRecords();
    } catch (error) {
      if (error instanceof TooManyEntries) return 'scan';
      if (error instanceof Interrupted) return 'retry';
      if (!(error instanceof CorruptIndex || error instanceof DiskError || error instanceof RecordBatchError))
        throw error;
      if (isDiskFull(error)) return 'scan';
      this.#index.discard(this.#run, error);
      return 'retry';
    } finally {
      if (this.#leafBuffer) this.#index.slabs.release(this.#leafBuffer);
      this.#search.budget.workBytes -= this.#workBytes;
    }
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

  async #collect(run: KeyRun): Promise<void> {
    if (run.footer.leafCount === 0) return;
    this.#run = run;
    this.#visibility = undefined;
    const cursor = new RunCursor(run, () => {
      this.#workBytes += LEAF_BYTES_MAX;
      this.#leafBuffer ??= this.#index.slabs.acquire(LEAF_BYTES_MAX);
      return this.#leafBuffer;
    });
    for (const { text, bytes, hash } of this.#selection.indexKeys) {
      if (this.#search.page.isReplaced(text)) continue;
      this.#workBytes += COST_BYTES.probe;
      if (run.mayContain(bytes, hash) !== false) await this.#collectKey(cursor, bytes, text);
    }
    for (const prefix of this.#selection.indexPrefixes) {
      await cursor.seek(prefix, 0);
      while ((await cursor.next()) && cursor.leaf.hasPrefix(cursor.index, prefix)) {
        const key = cursor.leaf.copyOfKey(cursor.index);
        await this.#collectKey(cursor, key, this.#search.query.newestOnly ? textOf(key) : '');
        await cursor.seek(key, Number.POSITIVE_INFINITY);
      }
    }
  }

  /** Collects the visible versions of a key. Seeking skips all others, however many there are. */
  async #collectKey(cursor: RunCursor, key: Uint8Array, text: string): Promise<void> {
    const { query, page } = this.#search;
    if (this.#newest?.has(text) || page.isReplaced(text)) return;
    const isDescending = query.isBackward || query.newestOnly;
    const { baseOffset } = this.#run.footer;
    // A forward lookup needs the newest version even if it lies beyond this page, since it replaces the others.
    await cursor.seek(key, isDescending ? (query.isBackward ? this.#to : this.#end) : this.#from);
    // One version more than the page has room for shows `#trim` that the range is not complete.
    for (let left = query.newestOnly ? 1 : page.room + 1; left > 0; ) {
      if (++this.#visits > VISITS_MAX) throw new TooManyEntries();
      this.#workBytes += COST_BYTES.entry;
      if (this.#workBytes >= this.#turnAtBytes) await this.#yieldTurn();
      if (!(await (isDescending ? cursor.previous() : cursor.next()))) return;
      const { leaf, index } = cursor;
      const offset = baseOffset + leaf.uint32(index, ENTRY.offset);
      if (leaf.compareKey(index, key) !== 0 || (isDescending ? offset < this.#from : offset >= this.#to))
        return;
      const producerId = leaf.float64(index, ENTRY.producerId);
      if (producerId >= 0 && query.isReadCommitted) {
        const { fromOffset, toOffset } = this.#run.footer;
        const [from, to] = [Math.max(this.#from, fromOffset), Math.min(this.#end, toOffset)];
        this.#visibility ??= await Visibility.of(this.#log, from, to, this.#search.skipped);
        if (!this.#visibility.isCommitted(producerId, offset)) continue;
      }
      left--;
      this.#newest?.add(text);
      if (offset >= this.#to) continue;
      this.#candidates.push({
        run: this.#run,
        offset,
        timestamp: leaf.float64(index, ENTRY.timestamp),
        position: leaf.uint32(index, ENTRY.position),
        size: leaf.uint32(index, ENTRY.size),
        crc: leaf.uint32(index, ENTRY.crc),
      });
      if (this.#candidates.length > 2 * page.room) this.#trim();
    }
  }

  /** Sorts the candidates, keeps those for which the page has room, and narrows the range to them. */
  #trim(): void {
    const { query, page } = this.#search;
    const direction = query.isBackward ? -1 : 1;
    this.#candidates.sort((a, b) => direction * (a.offset - b.offset));
    if (this.#candidates.length <= page.room) return;
    this.#candidates.length = page.room;
    const { offset } = this.#candidates.at(-1) as Candidate;
    if (query.isBackward) this.#from = offset;
    else this.#to = offset + 1;
  }

  async #readRecords(): Promise<number> {
    const { query, page } = this.#search;
    const workBytesMax = this.#workBytes + READ_BYTES_MAX;
    this.#trim();
    const found: [string, Match][] = [];
    let room = this.#search.budget.responseBytes;
    let reached = query.isBackward ? this.#from : this.#to;
    for (const [index, { offset, timestamp }] of this.#candidates.entries()) {
      const reading = this.#fieldsOf(index);
      const fields = reading instanceof Promise ? await reading : reading;
      this.#workBytes += COST_BYTES.entry;
      const key = keyIn(fields);
      // The index knows only the start of a long prefix.
      if (this.#selection.has(key)) found.push([key, { offset, timestamp, fields }]);
      room -= sizeAsBatch({ offset, timestamp, fields });
      if (this.#workBytes >= this.#turnAtBytes) await this.#yieldTurn();
      if (room > 0 && this.#workBytes < workBytesMax) continue;
      reached = query.isBackward ? offset : offset + 1;
      break;
    }
    // The page changes only now, so that a step that fails halfway can be repeated.
    for (const [key, match] of found) page.add(key, match);
    return reached;
  }

  /** Returns the fields of a candidate's record, which are often in the bytes that were read for the previous one. */
  #fieldsOf(index: number): Uint8Array | Promise<Uint8Array> {
    const candidate = this.#candidates[index] as Candidate;
    const { run, position, size, crc, offset } = candidate;
    this.#run = run;
    const [range, batch] = [this.#range, this.#batch];
    if (range?.run === run && size < COMPRESSED) {
      const start = position - range.position;
      if (start >= 0 && start + size <= range.bytes.length)
        return verified(range.bytes.subarray(start, start + size), candidate);
    }
    if (batch && offset >= batch.header.baseOffset && offset <= lastOffsetOf(batch.header)) {
      const fields = fieldsAt(batch, size >= COMPRESSED ? crc : batch.starts.get(offset), offset);
      return size >= COMPRESSED ? fields : verified(fields, candidate);
    }
    return this.#readFor(index).then(() => this.#fieldsOf(index));
  }

  async #readFor(index: number): Promise<void> {
    const { run, position, size, offset } = this.#candidates[index] as Candidate;
    if (this.#index.isRemote(run.footer.baseOffset)) {
      // Objects do not have the boundaries of segments, so the batch is found by its offset.
      const [batch] = (await this.#log.read(offset, 1, this.#log.logEndOffset)).records;
      if (batch === undefined) throw new Interrupted();
      this.#workBytes += COST_BYTES.download;
      await this.#open(batch, offset);
    } else if (size >= COMPRESSED) {
      const batch = await this.#index.read(run, position, size - COMPRESSED);
      verifyBatch(batch);
      await this.#open(batch, offset);
    } else {
      const [from, to] = this.#rangeFrom(index);
      this.#workBytes += COST_BYTES.read + to - from;
      const bytes = await this.#index.read(run, from, to - from);
      if (bytes.length < to - from)
        throw new CorruptIndex(`the segment ends before the record at offset ${offset}`);
      this.#range = { run, position: from, bytes };
    }
  }

  /** Returns the part of the segment that holds a candidate and the following ones that lie close to it. */
  #rangeFrom(index: number): readonly [from: number, to: number] {
    const first = this.#candidates[index] as Candidate;
    let [from, to] = [first.position, first.position + first.size];
    for (let i = index + 1; i < this.#candidates.length; i++) {
      const { run, position, size } = this.#candidates[i] as Candidate;
      const length = Math.max(to, position + size) - Math.min(from, position);
      const isClose = length <= RANGE_BYTES_MAX && length - (to - from) - size <= RANGE_GAP_BYTES_MAX;
      if (run !== first.run || size >= COMPRESSED || !isClose) break;
      [from, to] = [Math.min(from, position), Math.max(to, position + size)];
    }
    return [from, to];
  }

  async #open(batch: Uint8Array, offset: number): Promise<void> {
    const header = readBatchHeader(batch);
    if (offset < header.baseOffset || offset > lastOffsetOf(header))
      throw new CorruptIndex(`the batch at offset ${header.baseOffset} does not hold offset ${offset}`);
    const budget = { workBytes: -COST_BYTES.read - header.sizeBytes };
    const cursor = await openBatch(batch, header, budget);
    this.#workBytes -= budget.workBytes;
    const starts = new Map<number, number>();
    if ((header.attributes & ATTRIBUTE.compressionMask) === 0)
      for (let start = cursor.end; cursor.next(); start = cursor.end) starts.set(cursor.offset, start);
    this.#batch = { header, bytes: cursor.bytes, starts };
  }

  async #yieldTurn(): Promise<void> {
    this.#turnAtBytes = this.#workBytes + TURN_BYTES;
    await this.#index.yieldTurn();
  }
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
