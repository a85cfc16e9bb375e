import { registerTwin } from '../../platform/process/twin-classes.ts';
import { ERROR_CODE } from './errors.ts';

/**
 * A message is malformed, exceeds a limit or violates its schema. Both encoding and decoding throw this
 * error. Its wire code is `INVALID_REQUEST`.
 */
export class ProtocolError extends Error {
  override readonly name = 'ProtocolError';
  readonly code = 'INVALID_REQUEST';
  readonly errorCode = ERROR_CODE.INVALID_REQUEST;
  readonly retriable = false;
  readonly advice = 'Correct the value named in the error message.';
}
registerTwin('ProtocolError', ProtocolError);

/** The content of a message does not match its length. The checksum excludes the length, so the sender may be correct. */
export class FramingError extends ProtocolError {}
registerTwin('FramingError', FramingError);
