/** The default logger. It prints warnings and errors to the console, in Node.js or in a browser. */

import type { Logger } from '../ports.ts';

export const consoleLogger: Logger = {
  debug: () => {},
  info: () => {},
  warn: (fields, message) => console.warn(...lineOf(withoutStack(fields), message)),
  error: (fields, message) => console.error(...lineOf(fields, message)),
  child: () => consoleLogger,
};

const lineOf = (fields: object, message: string): unknown[] =>
  Object.keys(fields).length === 0 ? [`odradek: ${message}`] : [`odradek: ${message}`, fields];

/**
 * A warning reports something that the client survives, but a stack trace looks like a crash. An application's own
 * errors, which have no code of ours, keep their stack because it shows where they were thrown.
 */
function withoutStack(fields: { readonly err?: unknown }): object {
  const { err } = fields;
  const isExpected = err instanceof Error && 'code' in err && 'retriable' in err;
  return isExpected ? { ...fields, err: `${err.code}: ${err.message}` } : fields;
}

const warned = new WeakMap<Logger, Set<string>>();

/** Logs each message once for each logger. The number of distinct messages must be bounded. */
export function warnOnce(logger: Logger, fields: object, message: string): void {
  const messages = warned.get(logger) ?? new Set();
  if (messages.has(message)) return;
  warned.set(logger, messages.add(message));
  logger.warn(fields, message);
}
