/** `KafkaError` and lookups by error code. The codes are defined in `error-table.ts`. */

import { registerTwin } from '../../platform/process/twin-classes.ts';
import { adviceFor } from './error-advice.ts';
import { ERROR_TABLE, type ErrorAction, type ErrorName, type ErrorRow } from './error-table.ts';

export type { ErrorName } from './error-table.ts';

export interface ErrorDefinition extends ErrorRow {
  readonly name: ErrorName;
}

/** All error definitions, sorted by numeric code. */
export const ERRORS: readonly ErrorDefinition[] = Object.entries(ERROR_TABLE).map(([name, row]) => ({
  name: name as ErrorName,
  ...row,
}));

/** Maps error names to numeric codes: `ERROR_CODE.NOT_CONTROLLER === 41`. */
export const ERROR_CODE = Object.fromEntries(ERRORS.map(({ name, code }) => [name, code])) as Readonly<
  Record<ErrorName, number>
>;

const BY_CODE: ReadonlyMap<number, ErrorDefinition> = new Map(ERRORS.map((error) => [error.code, error]));

/**
 * An error defined by the Kafka protocol. `code` is its Kafka name, and `retriable` indicates whether the
 * same request may succeed later. `action` is the client's automatic reaction, `advice` suggests a remedy,
 * and `cause` is the underlying error, if any.
 */
export class KafkaError extends Error {
  /** The name of the error class. */
  override readonly name = 'KafkaError';
  /** The Kafka error name, such as `NOT_CONTROLLER`. Match on this rather than on the message. */
  readonly code: ErrorName;
  /** The numeric Kafka error code. */
  readonly errorCode: number;
  /** True if the same request may succeed later. */
  readonly retriable: boolean;
  /** The client's recovery strategy for this code, such as a retry or a metadata refresh. */
  readonly action: ErrorAction;
  /**
   * A suggested remedy, in a sentence or two. It is an own property, so Node.js prints it for uncaught
   * errors.
   */
  readonly advice: string;

  constructor(code: ErrorName, message?: string, options?: ErrorOptions) {
    const row = ERROR_TABLE[code];
    super(message ?? row.message, options);
    this.code = code;
    this.errorCode = row.code;
    this.retriable = row.retriable;
    this.action = row.action;
    this.advice = adviceFor(code, row.action);
  }
}
registerTwin('KafkaError', KafkaError);

/** Looks up a numeric error code. Unknown codes map to `UNKNOWN_SERVER_ERROR`. */
export function errorDefinition(errorCode: number): ErrorDefinition {
  return BY_CODE.get(errorCode) ?? { name: 'UNKNOWN_SERVER_ERROR', ...ERROR_TABLE.UNKNOWN_SERVER_ERROR };
}

/** Creates a `KafkaError` from the error code and optional message in a response. */
export function errorFor(errorCode: number, message?: string | null): KafkaError {
  const known = BY_CODE.get(errorCode);
  if (known) return new KafkaError(known.name, message ?? undefined);
  return new KafkaError(
    'UNKNOWN_SERVER_ERROR',
    message ?? `the server responded with an unknown error code, ${errorCode}`,
  );
}

/** Returns the `errorCode` of a thrown value, or `UNKNOWN_SERVER_ERROR` if it has no known code. */
export function codeOf(error: unknown): number {
  if (error instanceof Error && 'errorCode' in error && typeof error.errorCode === 'number') {
    if (BY_CODE.has(error.errorCode)) return error.errorCode;
  }
  return ERROR_CODE.UNKNOWN_SERVER_ERROR;
}
