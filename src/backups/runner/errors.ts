/** The errors of backup operations. The object store reports its own failures as `ObjectStoreError`. */

import { registerTwin } from '../../core/platform/process/twin-classes.ts';

/**
 * `NOT_FOUND`: the store has no such complete backup. `UNSUPPORTED`: a newer release wrote it.
 * `INVALIDATED`: something that the operation relied on has changed, so it must start again.
 * `CONFLICT`: the operation could destroy data that another backup needs.
 * `CORRUPT`: the cluster cannot read some of its records, or the newest backup has no readable manifest.
 */
type BackupErrorCode = 'NOT_FOUND' | 'UNSUPPORTED' | 'INVALIDATED' | 'CONFLICT' | 'CORRUPT';

/** A backup could not be created, read or pruned. */
export class BackupError extends Error {
  override readonly name = 'BackupError';
  readonly code: BackupErrorCode;

  constructor(code: BackupErrorCode, message: string, options?: ErrorOptions) {
    super(message, options);
    this.code = code;
  }
}
registerTwin('BackupError', BackupError);
