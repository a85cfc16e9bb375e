/**
 * One store as a log-structured merge tree with size-tiered runs (O'Neil et al., 1996). Its changelog is its
 * write-ahead log. A manifest names the runs, and replacing it is the only change that a later process can see.
 */

import type { CacheFiles } from '../../../core/platform/disk/cache-files.ts';
import { deflateText } from '../../../core/platform/text/deflated-text.ts';
import { hashOfKey } from './filter.ts';
import { type Cursor, headFor, isTombstone, keyIn, lineFor, merged, valueIn } from './lines.ts';
import type { ReadCaches } from './read-cache.ts';
import { Run, type RunInfo, RunWriter } from './run.ts';

export const FORMAT_VERSION = 1;
/** A run is merged with the newer ones once those have this many times its size. */
const TIER_RATIO = 2.5;
/** Smaller runs count as having this size, so that they do not form many tiers. */
const TIER_BYTES_MIN = 16_384;
/** A range must step over deleted rows, so tombstones bring the next full merge closer. */
const TOMBSTONE_WEIGHT = 4;

export interface Manifest {
  readonly version: number;
  readonly name: string;
  readonly note: string;
  /** The oldest comes first. */
  readonly runs: readonly RunInfo[];
}

export interface TableHost {
  readonly files: CacheFiles;
  readonly cache: ReadCaches;
  readonly blockLength: number;
  nextId(): number;
}

interface Merge {
  readonly inputs: readonly Run[];
  readonly next: Cursor;
  readonly writer: RunWriter;
  /** The length of the lines that it may still read in this step. */
  readonly credit: { length: number };
}

export const runFileOf = (id: number): string => `${id}.run`;

export class Table {
  /** It is written atomically with the rows. */
  note = 'null';
  readonly #host: TableHost;
  readonly #name: string;
  readonly #file: string;
  readonly #runs: Run[] = [];
  /** Each has neighbouring runs of its own, so small runs are merged while a large merge takes its time. */
  readonly #merges = new Set<Merge>();

  constructor(host: TableHost, name: string, file: string) {
    this.#host = host;
    this.#name = name;
    this.#file = file;
  }

  get bytes(): number {
    return this.#runs.reduce((sum, run) => sum + run.bytes, 0);
  }

  load({ note, runs }: Manifest): void {
    this.note = note;
    for (const info of runs) {
      const file = this.#host.files.open(runFileOf(info.id), 'read');
      try {
        this.#runs.push(new Run(info, file, this.#host.cache));
      } catch (error) {
        file.close();
        throw error;
      }
    }
  }

  get(key: string): string | undefined {
    const head = headFor(key);
    const hash = hashOfKey(head);
    for (let i = this.#runs.length - 1; i >= 0; i--) {
      const line = this.#runs[i].find(head, hash);
      if (line !== undefined) return valueIn(line);
    }
    return undefined;
  }

  /** The iterator does not outlast a write or a merge. */
  *entries(from: string, to: string | undefined): Generator<[key: string, value: string]> {
    const next = merged(this.#runs.map((run) => run.from(headFor(from))));
    const end = to === undefined ? undefined : headFor(to);
    for (let line = next(); line !== undefined && (end === undefined || line < end); line = next())
      if (!isTombstone(line)) yield [keyIn(line), valueIn(line) as string];
  }

  write(changes: ReadonlyMap<string, string | undefined>, note: string): void {
    if (changes.size > 0) {
      const writer = this.#newWriter();
      try {
        for (const key of [...changes.keys()].sort()) writer.add(lineFor(key, changes.get(key)));
        this.#runs.push(this.#finish(writer));
      } catch (error) {
        this.#discard(writer);
        throw error;
      }
    }
    this.note = note;
    this.#saveManifest();
  }

  /** Lets each merge read lines of about this total length. */
  merge(length: number): void {
    this.#startMerge();
    for (const merge of this.#merges) {
      const { inputs, next, writer, credit } = merge;
      // A tombstone is needed only while an older run may have its key.
      const keepsTombstones = inputs[0] !== this.#runs[0];
      let output: Run | undefined;
      try {
        for (credit.length = length; credit.length > 0 && !output;) {
          const line = next();
          if (line === undefined) output = this.#finish(writer);
          else if (keepsTombstones || !isTombstone(line)) writer.add(line);
        }
      } catch (error) {
        this.#cancelMerges();
        throw error;
      }
      if (!output) continue;
      this.#merges.delete(merge);
      this.#runs.splice(this.#runs.indexOf(inputs[0]), inputs.length, output);
      for (const { file } of inputs) file.close();
      this.#saveManifest();
      for (const { info } of inputs) this.#host.files.remove(runFileOf(info.id));
    }
  }

  /** Closes the table and deletes its files. */
  remove(): void {
    const names = [this.#file, ...this.#runs.map(({ info }) => runFileOf(info.id))];
    this.close();
    for (const name of names) this.#host.files.remove(name);
  }

  close(): void {
    for (const { file } of this.#runs.splice(0)) file.close();
    this.#cancelMerges();
  }

  #startMerge(): void {
    let start = this.#runs.length;
    let newerBytes = 0;
    let newerLines = 0;
    for (let i = this.#runs.length - 1; i >= 0 && !this.#isMerging(this.#runs[i]); i--) {
      const { info, bytes } = this.#runs[i];
      const tierBytes = Math.max(bytes, TIER_BYTES_MIN);
      // Each newer line may replace or delete one of the oldest run, so this bounds the dead space.
      const mayBeDead = i === 0 && newerLines > info.lines / 2;
      if (mayBeDead || newerBytes >= TIER_RATIO * tierBytes) start = i;
      newerBytes += tierBytes;
      newerLines += info.lines + TOMBSTONE_WEIGHT * info.tombstones;
    }
    const inputs = this.#runs.slice(start);
    if (inputs.length === 0) return;
    const credit = { length: 0 };
    const cursors = inputs.map((run): Cursor => {
      const next = run.from('');
      return () => {
        const line = next();
        credit.length -= line?.length ?? 0;
        return line;
      };
    });
    this.#merges.add({ inputs, credit, next: merged(cursors), writer: this.#newWriter() });
  }

  #isMerging(run: Run): boolean {
    for (const { inputs } of this.#merges) if (inputs.includes(run)) return true;
    return false;
  }

  #cancelMerges(): void {
    const merges = [...this.#merges];
    this.#merges.clear();
    for (const { writer } of merges) this.#discard(writer);
  }

  #newWriter(): RunWriter {
    const id = this.#host.nextId();
    return new RunWriter(id, this.#host.files.open(runFileOf(id), 'create'), this.#host.blockLength);
  }

  #finish(writer: RunWriter): Run {
    return new Run(writer.finish(), writer.file, this.#host.cache);
  }

  #discard({ id, file }: RunWriter): void {
    file.close();
    this.#host.files.remove(runFileOf(id));
  }

  #saveManifest(): void {
    const manifest: Manifest = {
      version: FORMAT_VERSION,
      name: this.#name,
      note: this.note,
      runs: this.#runs.map(({ info }) => info),
    };
    this.#host.files.replace(this.#file, deflateText(JSON.stringify(manifest)));
  }
}
