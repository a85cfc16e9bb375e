/** Converts what a Nest handler throws to the error that a queue expects. It does no I/O. */

import { errorText } from '../../core/client/error-report.ts';
import { isUnrecoverable, UnrecoverableError } from '../../core/client/errors.ts';

/** Returns the error that decides about a retry. A pattern can have several handlers, and any of them can ask for one. */
export function failureOf(thrown: readonly unknown[]): Error {
  const errors = thrown.map(errorOf);
  return errors.find((error) => !isUnrecoverable(error)) ?? (errors[0] as Error);
}

function errorOf(thrown: unknown): Error {
  const inner = unwrapped(thrown, 'getError');
  const violations = violationsIn(unwrapped(inner, 'getResponse'));
  if (violations !== undefined) return new UnrecoverableError(violations);
  if (inner instanceof Error) return inner;
  const error = new Error(errorText(inner));
  // An `RpcException` has the frames of the handler, but loses a payload that has no message.
  error.stack = thrown instanceof Error ? (thrown.stack ?? '') : '';
  return error;
}

/** Returns the payload of an `RpcException` or an `HttpException`. */
function unwrapped(exception: unknown, method: 'getError' | 'getResponse'): unknown {
  const get = Object(exception)[method];
  try {
    return typeof get === 'function' ? get.call(exception) : exception;
  } catch {
    // Another library's error has a method of the same name.
    return exception;
  }
}

/**
 * Recognizes the responses of Nest's pipes, and the errors of class-validator that an `exceptionFactory` wraps. A
 * `BadRequestException` with any other message may depend on state that changes, so it is retried.
 */
function violationsIn(response: unknown): string | undefined {
  if (Array.isArray(response)) {
    const isViolation = (each: unknown) => Object(each).constructor?.name === 'ValidationError';
    if (response.length === 0 || !response.every(isViolation)) return undefined;
    const texts = response.flatMap(({ property, constraints }) =>
      constraints ? Object.values(constraints) : `${property} is invalid`,
    );
    return `Validation failed: ${texts.join('; ')}`;
  }
  const { statusCode, message } = Object(response);
  if (statusCode !== 400 && statusCode !== 422) return undefined;
  if (Array.isArray(message)) return `Validation failed: ${message.map(errorText).join('; ')}`;
  return typeof message === 'string' && message.startsWith('Validation failed') ? message : undefined;
}
