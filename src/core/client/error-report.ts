/** Describes the error of a failed attempt for its dead letter and its status. */

import { STACK_SEPARATOR } from '../protocol/topics/dead-letter-headers.ts';
import { stringifyExact } from './exact-json.ts';

const CAUSES_MAX = 8;
/** The length of a report. The acknowledgement of a share group member has room for the same number of characters. */
export const ERROR_CHARS_MAX = 1000;

/** Describes a thrown value for a dead letter. Never throws, whatever the value is. */
export function errorText(thrown: unknown): string {
  try {
    if (typeof thrown !== 'object' || thrown === null) return String(thrown);
    if (!('message' in thrown)) return stringifyExact(thrown);
    // Node.js reports a refused connection as an AggregateError that has a code but no message.
    return String(thrown.message || ('code' in thrown ? thrown.code : thrown));
  } catch {
    return 'an error that cannot be converted to text';
  }
}

/** Returns the messages of an error and of its causes, such as `fetch failed: connect ECONNREFUSED 127.0.0.1:80`. */
export function errorWithCauses(error: Error): string {
  let text = errorText(error);
  const seen: unknown[] = [error];
  try {
    for (const each of seen) {
      const { cause, errors, code } = Object(each);
      const message = errorText(each);
      if (!text.includes(message)) text += `: ${message}`;
      // Many network errors have their code only in a property.
      if (each !== error && typeof code === 'string' && !text.includes(code)) text += ` (${code})`;
      for (const next of [cause, ...(Array.isArray(errors) ? errors.slice(0, CAUSES_MAX) : [])])
        if (next !== undefined && next !== null && !seen.includes(next) && seen.length <= CAUSES_MAX)
          seen.push(next);
    }
  } catch {
    // A getter of the thrown value has thrown too. The text so far is all that can be said.
  }
  return text.slice(0, ERROR_CHARS_MAX);
}

/** Appends as many stack frames as an acknowledgement has room for. The broker stores them in a header of their own. */
export function errorWithStack(error: Error): string {
  const text = errorWithCauses(error);
  let frames = '';
  try {
    const lines = String(error.stack ?? '').split('\n');
    // V8 starts a stack with the message, and other engines have only the frames.
    const own = lines.filter((line) => /^\s+at |@.*:\d+:\d+$/.test(line)).map((line) => line.trim());
    for (const frame of own) {
      if (text.length + STACK_SEPARATOR.length + frames.length + frame.length > ERROR_CHARS_MAX) break;
      frames += `${frame}\n`;
    }
  } catch {
    // As above.
  }
  return frames === '' ? text : text + STACK_SEPARATOR + frames.trimEnd();
}
