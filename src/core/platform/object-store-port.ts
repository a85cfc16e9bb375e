/** The port for object stores. `storage/object-store/` implements it, and `chaos/sim/` simulates it. */

/** Options of every object store request. */
export interface StoreRequestOptions {
  /** Cancels the request, which then fails as `unavailable`. */
  readonly signal?: AbortSignal | undefined;
}

/** Options of `ObjectStore.get`. */
export interface GetOptions extends StoreRequestOptions {
  /** The bytes to read. Defaults to the whole object. */
  readonly range?: { readonly position: number; readonly length: number } | undefined;
}

/** An entry of a listing. */
export interface ObjectInfo {
  readonly name: string;
  readonly sizeBytes: number;
  /** The time of the upload by the store's clock. For a multipart upload, S3 reports when it began. */
  readonly modifiedMs: number;
  /** True if the object is in an archive, such as S3 Glacier, from which it must be retrieved before a read. */
  readonly isArchived?: boolean;
}

/** The content of an object. Its bytes must not be modified until the upload has finished. */
export type ObjectBody = Uint8Array | AsyncIterable<Uint8Array>;

/** The operations that do not change a store. They fail with `ObjectStoreError`. */
export interface ReadableObjectStore {
  /** `s3://bucket/prefix` or an absolute path. It contains no credentials. */
  readonly location: string;
  /** Reads an object into a new buffer. A range that passes the end returns fewer bytes, possibly none. */
  get(name: string, options?: GetOptions): Promise<Uint8Array>;
  /**
   * Lists the objects whose names start with `prefix`, in any order. Objects that are created or deleted
   * meanwhile may or may not appear.
   */
  list(prefix: string, options?: StoreRequestOptions): AsyncIterable<ObjectInfo>;
  /** Closes the store's connections. */
  close(): void;
}

/** A bucket or a directory. A write that failed may still take effect, even after later requests. */
export interface ObjectStore extends ReadableObjectStore {
  /**
   * Creates or replaces an object atomically and durably. If the body throws, nothing is stored and its
   * error is rethrown.
   */
  put(name: string, body: ObjectBody, options?: StoreRequestOptions): Promise<void>;
  /** Deletes an object, if it exists. */
  delete(name: string, options?: StoreRequestOptions): Promise<void>;
  /** Discards the unfinished uploads under `prefix` that are older than `beforeMs`, and returns their number. */
  abortUploads(prefix: string, beforeMs: number, options?: StoreRequestOptions): Promise<number>;
}
