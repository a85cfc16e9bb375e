/** The error of declared applications. */

import { registerTwin } from '../core/platform/process/twin-classes.ts';

/** A declaration is invalid, rejects a value, or cannot run. The message gives the cause and the remedy. */
export class AppError extends Error {
  /** The name of the error class. */
  override readonly name = 'AppError';
  /** The kind of failure. `INVALID_SCHEMA` means that a schema is asynchronous, or does not suit JSON. */
  readonly code: 'INVALID_CONFIG' | 'INVALID_VALUE' | 'INVALID_SCHEMA' | 'NOT_APPLIED' | 'PART_FAILED';

  /** Creates the error. Applications normally only catch it. */
  constructor(code: AppError['code'], message: string, options?: ErrorOptions) {
    super(message, options);
    this.code = code;
  }
}
registerTwin('AppError', AppError);
