/** The part that each file format brings: JSON lines, Parquet. */

import type { CommonSettings } from '../settings.ts';
import type { SinkRecord } from '../store.ts';
import type { ScratchFile } from './scratch-file.ts';

export interface Content {
  readonly keys: CommonSettings['keys'];
  readonly values: CommonSettings['values'];
  /** The value alone, or the record around it as well. */
  readonly content: 'value' | 'record';
}

export interface Format<Row = unknown> {
  /** Loads what `rowOf` needs for these records. */
  prepare?(records: readonly SinkRecord[]): Promise<void>;
  /** @throws ValueError if the format cannot hold the record exactly */
  rowOf(record: SinkRecord): Row;
  begin(): Promise<FileWriter<Row>>;
}

/** A file that is being filled. Calls do not overlap. */
export interface FileWriter<Row = unknown> {
  /** The size so far, roughly. */
  readonly bytes: number;
  /** Returns how many rows it took. The others belong in the next file. An empty file takes at least one. */
  append(rows: readonly Row[]): Promise<number>;
  /** The whole file; undefined where none of the records left anything in it. */
  end(): Promise<ScratchFile | undefined>;
  /** Lets go of it before its end. */
  drop(): Promise<void>;
}

/** How the files in the directory of one topic are written. */
export interface Directory {
  readonly format: Format;
  /** The end of the names, such as `.jsonl.gz`. */
  readonly ending: string;
  readonly valueTypes: 'logical' | 'legacy';
}
