/** The part that each kind of place for files brings: S3, Google Cloud Storage, HDFS. */

import { SinkError } from '../errors.ts';
import type { ScratchFile } from './scratch-file.ts';

export type Metadata = Readonly<Record<string, string>>;

export interface Place {
  /**
   * Creates a file with this content, whole or not at all. Returns false, and leaves everything as it is, where there is one of
   * that name.
   */
  create(name: string, content: ScratchFile, metadata: Metadata): Promise<boolean>;
  /** The metadata of a file; undefined where there is none of that name. */
  metadata(name: string): Promise<Metadata | undefined>;
  /** The last bytes of a file. */
  tail(name: string, length: number): Promise<Buffer>;
  /** The names of the files below a directory, whose name ends with a slash. They are fetched as they are consumed. */
  list(directory: string): AsyncIterable<string>;
  /** Removes a file, if it exists. */
  remove(name: string): Promise<void>;
  close(): Promise<void>;
}

/** The principal lacks the permission for this path. */
export class AccessDenied extends SinkError {
  constructor(message: string, options?: ErrorOptions) {
    super('STORE_REFUSES', message, options);
  }
}
