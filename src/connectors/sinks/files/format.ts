/** The interface that each file format (JSON Lines, Parquet) implements. */

import type { CommonSettings } from '../settings.ts';
import type { SinkRecord } from '../store.ts';
import type { ScratchFile } from './scratch-file.ts';

export interface Content {
  readonly keys: CommonSettings['keys'];
  readonly values: CommonSettings['values'];
  /** Whether to write only the value, or also the key, partition, offset, timestamp and headers. */
  readonly content: 'value' | 'record';
}

export interface Format<Row = unknown> {
  /** Loads any schemas that `rowOf` needs to convert these records. */
  prepare?(records: readonly SinkRecord[]): Promise<void>;
  /**
   * Converts a record to a row of the file.
   * @throws ValueError if the format cannot hold the record exactly
   */
  rowOf(record: SinkRecord): Row;
  begin(): Promise<FileWriter<Row>>;
}

/** Writes rows to one unfinished file. The caller must await each call before making the next. */
export interface FileWriter<Row = unknown> {
  /** The approximate size of the data appended so far, in bytes. */
  readonly bytes: number;
  /**
   * Appends rows and returns how many were accepted. The remaining rows belong in the next file. An empty
   * file accepts at least one row.
   */
  append(rows: readonly Row[]): Promise<number>;
  /** Finishes the file and returns it, or returns undefined if it is empty. */
  end(): Promise<ScratchFile | undefined>;
  /** Discards the unfinished file. */
  drop(): Promise<void>;
}

/** The format settings for the files in one topic's directory. */
export interface Directory {
  readonly format: Format;
  /** The file name extension, such as `.jsonl.gz`. */
  readonly extension: string;
  readonly valueTypes: 'logical' | 'legacy';
}
