/** The interface that S3, Google Cloud Storage and HDFS implement for the file sinks. */

import { registerTwin } from '../../../core/platform/process/twin-classes.ts';
import { SinkError } from '../errors.ts';
import type { ScratchFile } from './scratch-file.ts';

export type Metadata = Readonly<Record<string, string>>;

/** Unlike the `ObjectStore` of backups and tiers, it never overwrites a file, which fences a stalled sink. */
export interface WriteOnceStore {
  /** Creates a file atomically. Returns false, and changes nothing, if the name already exists. */
  create(name: string, content: ScratchFile, metadata: Metadata): Promise<boolean>;
  /** Returns the metadata of a file, or undefined if the file does not exist. */
  metadata(name: string): Promise<Metadata | undefined>;
  /** Reads the last `length` bytes of a file. */
  tail(name: string, length: number): Promise<Buffer>;
  /** Lists the files under a directory, recursively and lazily. `directory` must end with a slash. */
  list(directory: string): AsyncIterable<string>;
  /** Removes a file, if it exists. */
  remove(name: string): Promise<void>;
  close(): Promise<void>;
}

/** Thrown when the object store denies the sink access to a path. */
export class AccessDenied extends SinkError {
  constructor(message: string, options?: ErrorOptions) {
    super('STORE_REFUSES', message, options);
  }
}
registerTwin('AccessDenied', AccessDenied);
