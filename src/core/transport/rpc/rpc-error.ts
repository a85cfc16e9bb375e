import type { CloseReason } from '../../platform/ports.ts';
import { registerTwin } from '../../platform/process/twin-classes.ts';
import { api } from '../../protocol/api.ts';
import { int16, string, struct } from '../../protocol/schema.ts';

/**
 * The reason why a call received no response:
 * - `disconnected`: the connection failed or was closed;
 * - `timeout`: no response arrived in time;
 * - `unsupported-version`: the client and server have no version of the API in common;
 * - `overloaded`: the request queue has reached `queuedRequestsMax`;
 * - `closed`: this client was closed;
 * - `abandoned`: the caller gave up while the request was queued, so it was not sent.
 */
export type RpcErrorCode =
  'disconnected' | 'timeout' | 'unsupported-version' | 'overloaded' | 'closed' | 'abandoned';

/** A transport-level failure of a call. Errors returned by the server are `KafkaError`s instead. */
export class RpcError extends Error {
  override readonly name = 'RpcError';
  readonly code: RpcErrorCode;
  /** True if the server may have executed the request. */
  readonly maybeExecuted: boolean;
  /** The reason why the connection closed, if `code` is `disconnected`. */
  readonly reason: CloseReason | undefined;

  constructor(code: RpcErrorCode, message: string, maybeExecuted = false, reason?: CloseReason) {
    super(message);
    this.code = code;
    this.maybeExecuted = maybeExecuted;
    this.reason = reason;
  }

  /** True if a retry, on this node or another, may succeed. */
  get retriable(): boolean {
    return this.code === 'disconnected' || this.code === 'timeout' || this.code === 'overloaded';
  }
}
registerTwin('RpcError', RpcError);

/**
 * The generic error response, sent if the API or version is unsupported, the body is malformed, or the
 * handler throws. Its correlation id is the bitwise complement of the request's, so it is negative.
 */
export const RpcFailure = api({
  key: -1,
  name: 'RpcFailure',
  minVersion: 0,
  maxVersion: 0,
  access: 'everybody',
  request: struct({}),
  response: struct({ errorCode: int16(), errorMessage: string().nullable() }),
});
