import { registerTwin } from '../../platform/process/twin-classes.ts';

/**
 * The codecs import this file, and browsers load them on demand. An import of the error table would therefore move it
 * into a chunk of its own, which compresses worse.
 */
const CORRUPT_MESSAGE = 2;

/**
 * A record batch is incomplete (`truncated`) or invalid (`corrupt`). The wire code of both is
 * `CORRUPT_MESSAGE`.
 */
export class RecordBatchError extends Error {
  override readonly name = 'RecordBatchError';
  readonly code: 'truncated' | 'corrupt';
  readonly errorCode = CORRUPT_MESSAGE;

  constructor(code: 'truncated' | 'corrupt', message: string, options?: ErrorOptions) {
    super(message, options);
    this.code = code;
  }
}
registerTwin('RecordBatchError', RecordBatchError);
