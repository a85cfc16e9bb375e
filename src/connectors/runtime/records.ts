/** The record conventions that sources and sinks share: key templates and dead letters. */

/** Splits a template into its columns, and the literal texts around them. */
export function parseTemplate(template: string): { columns: string[]; literals: string[] } {
  const parts = template.split(/[{}]/);
  return { columns: parts.filter((_, at) => at % 2 === 1), literals: parts.filter((_, at) => at % 2 === 0) };
}

/** Percent-encodes the separator, so that keys stay unique, and the rows of `a/b` are not under the prefix `a/`. */
export const escapedKeyPart = (part: string, separator: string): string =>
  part.replaceAll('%', '%25').replaceAll(separator, `%${separator.charCodeAt(0).toString(16).toUpperCase()}`);

/**
 * The maximum length, in characters, of the error message attached to a dead letter. A message may quote a
 * record value of any size, so longer ones are truncated.
 */
const REASON_LENGTH_MAX = 1_000;
export const REASON_HEADER = '__connect.errors.exception.message';

export const shortened = (reason: string): string =>
  reason.length > REASON_LENGTH_MAX ? `${reason.slice(0, REASON_LENGTH_MAX)}...` : reason;
