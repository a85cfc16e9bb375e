import { type DestinationStream, type Level, pino } from 'pino';
import { isError } from '../as-error.ts';
import type { Logger } from '../ports.ts';
import { withoutPasswords } from '../text/passwords.ts';
import { printable, printableStack } from '../text/printable.ts';
import { LogOutput } from './log-output.ts';

export interface LoggerOptions {
  readonly level: Level | 'silent';
  /** Fields added to every log line, such as the node id. */
  readonly fields?: object;
  /** The stream that lines are written to; the standard output by default. */
  readonly stream?: DestinationStream;
}

export function createLogger(options: LoggerOptions): Logger {
  const { level, fields, stream = new LogOutput() } = options;
  const logger = pino({ level, base: { ...fields }, serializers: { error: errorText } }, stream);
  if (stream instanceof LogOutput)
    stream.onResumed = (lost, reason) => logger.warn({ lost, reason }, 'Log lines were lost');
  return logger;
}

/**
 * Serializes the `error` field, which holds an error code or an expected failure, as one string. Unexpected
 * errors go in the `err` field, which keeps the stack trace.
 */
function errorText(error: unknown): unknown {
  if (!isError(error)) return error;
  const message = withoutPasswords(error.message);
  return 'code' in error && error.code !== '' ? `${error.code}: ${message}` : message;
}

/** Returns a stream for `createLogger` that prints human-readable lines instead of JSON. */
export async function prettyStream(fd?: number): Promise<DestinationStream> {
  // Imported lazily to keep startup fast.
  const { prettyFactory } = (await import('pino-pretty')).default;
  const pretty = prettyFactory({ singleLine: true, errorLikeObjectKeys: ['err'] });
  // Escape control characters in every field before formatting. Any field may contain client input, and
  // pino-pretty would print some fields to the terminal unescaped.
  return new LogOutput((line) => pretty(JSON.parse(line, escapedField)), fd);
}

function escapedField(key: string, value: unknown): unknown {
  if (typeof value === 'string') return key === 'stack' ? printableStack(value) : printable(value);
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return value;
  return Object.fromEntries(Object.entries(value).map(([name, each]) => [printable(name), each]));
}
