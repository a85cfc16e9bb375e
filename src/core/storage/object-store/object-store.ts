/** What all object stores share: the port, its errors, the rules for names, and a read-only view. */

import type { ReadableObjectStore } from '../../platform/object-store-port.ts';
import { registerTwin } from '../../platform/process/twin-classes.ts';

export type * from '../../platform/object-store-port.ts';

/**
 * `unavailable`: a retry may succeed. `not-found`: the store responded that the object does not exist.
 * `denied`: the credentials, the bucket or the settings are wrong. `corrupt`: the content is invalid.
 */
export type StoreErrorKind = 'unavailable' | 'not-found' | 'denied' | 'corrupt';

/** A request to an object store failed, or returned invalid content. */
export class ObjectStoreError extends Error {
  override readonly name = 'ObjectStoreError';
  readonly kind: StoreErrorKind;
  /** The object or the prefix of the request. */
  readonly objectName: string;

  constructor(kind: StoreErrorKind, objectName: string, message: string, options?: ErrorOptions) {
    super(message, options);
    this.kind = kind;
    this.objectName = objectName;
  }
}
registerTwin('ObjectStoreError', ObjectStoreError);

/** An object cannot be read until an operator retrieves it from an archive. */
export class ArchivedObjectError extends ObjectStoreError {
  constructor(location: string, name: string) {
    const remedy = 'retrieve it, for example with "aws s3api restore-object", and remove the lifecycle rule';
    super('denied', name, `the object ${name} in ${location} is archived; ${remedy}`);
  }
}
registerTwin('ArchivedObjectError', ArchivedObjectError);

/** Returns whether `error` is an `ObjectStoreError`, optionally of one kind. */
export function isStoreError(error: unknown, kind?: StoreErrorKind): error is ObjectStoreError {
  return error instanceof ObjectStoreError && (kind === undefined || error.kind === kind);
}

/** Returns the error for an object that does not exist. */
export function objectNotFound(location: string, name: string): ObjectStoreError {
  return new ObjectStoreError('not-found', name, `the object ${name} is missing from ${location}`);
}

/** Returns the error for an object with invalid content. */
export function corruptObject(name: string, problem: string): ObjectStoreError {
  return new ObjectStoreError('corrupt', name, `the object ${name} is corrupt: ${problem}`);
}

/** Fails a request whose signal is aborted. */
export function checkNotCancelled(name: string, signal: AbortSignal | undefined): void {
  if (signal?.aborted)
    throw new ObjectStoreError('unavailable', name, `the request for ${name} was cancelled`);
}

const NAME_PART = /^[\w=-][\w.=-]{0,254}$/;

/** Returns whether a name is valid in every store. Listings omit other objects, which are not Odradek's. */
export function isObjectName(name: string): boolean {
  return name.split('/').every((part) => NAME_PART.test(part));
}

/** Rejects an invalid name. Names also come from manifests, and must never lead out of the store. */
export function checkName(name: string): void {
  if (isObjectName(name)) return;
  const rule = 'its parts must consist of letters, digits and "._=-", and must not start with a dot';
  throw new ObjectStoreError('denied', name, `${JSON.stringify(name)} is not a valid object name: ${rule}`);
}

/** Rejects a prefix with which no valid name starts. */
export function checkPrefix(prefix: string): void {
  if (prefix !== '') checkName(prefix.replace(/\/$/, ''));
}

/** Returns a view that has no methods to change the store. */
export function readOnly(store: ReadableObjectStore): ReadableObjectStore {
  return {
    location: store.location,
    get: (name, options) => store.get(name, options),
    list: (prefix, options) => store.list(prefix, options),
    close: () => store.close(),
  };
}
