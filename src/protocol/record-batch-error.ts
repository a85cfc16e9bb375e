import { ERROR_CODE } from './errors.ts';

/**
 * A record batch is incomplete (`truncated`) or invalid (`corrupt`). The wire code of both is
 * `CORRUPT_MESSAGE`.
 */
export class RecordBatchError extends Error {
  override readonly name = 'RecordBatchError';
  readonly code: 'truncated' | 'corrupt';
  readonly errorCode = ERROR_CODE.CORRUPT_MESSAGE;

  constructor(code: 'truncated' | 'corrupt', message: string, options?: ErrorOptions) {
    super(message, options);
    this.code = code;
  }
}
