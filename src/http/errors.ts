/** Maps the errors of the lower layers to HTTP statuses. */

import { ClientError } from '../core/client/errors.ts';
import { registerTwin } from '../core/platform/process/twin-classes.ts';
import { type ErrorName, KafkaError } from '../core/protocol/errors/errors.ts';
import { RpcError } from '../core/transport/rpc/rpc-error.ts';
import { LostPosition } from '../mirrors/handlers/continued-positions.ts';
import { SchemaRegistryError } from '../schemas/serdes/registry-client.ts';
import { ValueError } from '../values/errors.ts';

export class HttpError extends Error {
  override readonly name = 'HttpError';
  readonly status: number;
  /** The name of a Kafka error where one fits. */
  readonly code: string;
  readonly headers: Readonly<Record<string, string>>;

  constructor(status: number, code: string, message: string, headers: HttpError['headers'] = {}) {
    super(message);
    this.status = status;
    this.code = code;
    this.headers = this.retriable ? { 'retry-after': '1', ...headers } : headers;
  }

  get retriable(): boolean {
    return this.status === 408 || this.status === 429 || this.status === 503;
  }

  toJSON(): object {
    return { code: this.code, message: this.message, retriable: this.retriable };
  }
}
registerTwin('HttpError', HttpError);

export const badRequest = (message: string): HttpError => new HttpError(400, 'INVALID_REQUEST', message);
export const invalidRecord = (message: string): HttpError => new HttpError(422, 'INVALID_RECORD', message);
export const tooLarge = (message: string): HttpError => new HttpError(413, 'MESSAGE_TOO_LARGE', message);
export const unavailable = (message: string): HttpError =>
  new HttpError(503, 'BROKER_NOT_AVAILABLE', message);
export const outOfRange = (cause: string): HttpError =>
  new HttpError(410, 'OFFSET_OUT_OF_RANGE', `${cause}; start again with the parameter from`);
export const throttled = (message: string, waitMs = 1000): HttpError =>
  new HttpError(429, 'THROTTLING_QUOTA_EXCEEDED', message, { 'retry-after': `${Math.ceil(waitMs / 1000)}` });

const STATUS: Partial<Record<ErrorName, number>> = {
  INVALID_REQUEST: 400,
  INVALID_TOPIC_EXCEPTION: 400,
  TOPIC_AUTHORIZATION_FAILED: 403,
  CLUSTER_AUTHORIZATION_FAILED: 403,
  GROUP_AUTHORIZATION_FAILED: 403,
  UNKNOWN_TOPIC_OR_PARTITION: 404,
  UNKNOWN_TOPIC_ID: 410,
  OFFSET_OUT_OF_RANGE: 410,
  MESSAGE_TOO_LARGE: 413,
  THROTTLING_QUOTA_EXCEEDED: 429,
  CORRUPT_MESSAGE: 500,
  UNKNOWN_SERVER_ERROR: 500,
  BROKER_NOT_AVAILABLE: 503,
  INVALID_REPLICATION_FACTOR: 503,
  REBALANCE_IN_PROGRESS: 503,
  INVALID_PRODUCER_EPOCH: 503,
};

/** Returns undefined for an unexpected error, which indicates a bug. */
export function httpErrorOf(error: unknown): HttpError | undefined {
  if (error instanceof HttpError) return error;
  if (error instanceof LostPosition) return new HttpError(410, 'LOG_TRUNCATED', error.message);
  if (error instanceof KafkaError)
    return new HttpError(STATUS[error.code] ?? (error.retriable ? 503 : 422), error.code, error.message);
  if (error instanceof RpcError) return unavailable(`another node did not respond (${error.code})`);
  if (error instanceof ValueError || error instanceof ClientError) return invalidRecord(error.message);
  if (!(error instanceof SchemaRegistryError)) return undefined;
  const status = Number(String(error.errorCode).slice(0, 3));
  const message = `schema registry: ${error.message}`;
  if (status === 401 || status === 403) return new HttpError(403, 'TOPIC_AUTHORIZATION_FAILED', message);
  if (status === 429) return throttled(message);
  return status === 0 || status >= 500 ? unavailable(message) : new HttpError(422, 'INVALID_SCHEMA', message);
}

/** Runs `fn`, and prefixes the message of its error with a position in the request, such as `line 3`. */
export function at<T>(position: string, fn: () => T): T {
  try {
    return fn();
  } catch (error) {
    const known = httpErrorOf(error);
    throw known ? new HttpError(known.status, known.code, `${position}: ${known.message}`) : error;
  }
}
