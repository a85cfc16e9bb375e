import { isError } from '../as-error.ts';
import type { Clock, Logger } from '../ports.ts';
import { LogRateLimiter } from './log-rate-limiter.ts';

const TEXT_LENGTH_MAX = 200;

/**
 * Returns a logger for lines that clients can trigger and that contain client input. It truncates long
 * strings, and suppresses and counts lines that repeat too often.
 */
export function boundedLogger(logger: Logger, clock: Clock): Logger {
  const lines = new LogRateLimiter();
  const write = (level: 'info' | 'warn' | 'error') => (fields: object, message: string) => {
    const suppressed = lines.admit(message, clock.monotonicMs());
    if (suppressed === undefined) return;
    logger[level]({ ...shortened(fields), ...(suppressed > 0 && { suppressed }) }, message);
  };
  return {
    debug: (fields, message) => logger.debug(shortened(fields), message),
    info: write('info'),
    warn: write('warn'),
    error: write('error'),
    child: (fields) => boundedLogger(logger.child(fields), clock),
  };
}

const shortened = (fields: object): object =>
  Object.fromEntries(Object.entries(fields).map(([key, value]) => [key, shortValue(value)]));

function shortValue(value: unknown): unknown {
  if (typeof value === 'string') return truncated(value);
  if (!isError(value) || isShort(value)) return value;
  const { name, message, stack = '' } = value;
  // The stack trace repeats the full message. Keep only the frames after it, so that the long text is not
  // logged as part of the stack.
  const frames = stack.slice(stack.indexOf(message) + message.length);
  const short = new Error(truncated(message));
  return Object.assign(short, { name, stack: `${name}: ${short.message}${frames}` });
}

/**
 * Returns whether an error can be logged without truncation. Its properties and causes are checked too, since
 * they are also logged and may contain client input.
 */
function isShort(error: Error): boolean {
  const texts = [error.message, ...Object.values(error)];
  if (texts.some((text) => typeof text === 'string' && text.length > TEXT_LENGTH_MAX)) return false;
  return !isError(error.cause) || isShort(error.cause);
}

export const truncated = (text: string): string =>
  text.length > TEXT_LENGTH_MAX ? `${text.slice(0, TEXT_LENGTH_MAX)}... (${text.length} characters)` : text;
