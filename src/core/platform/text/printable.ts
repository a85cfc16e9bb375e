/**
 * Escapes untrusted text for display in a terminal, using JSON escape sequences. Control characters could
 * otherwise move the cursor, forge lines, set the clipboard or reverse the text direction.
 */

/** Control characters (C0, DEL, C1), line and paragraph separators, and bidirectional controls. */
const CONTROLS = /[\p{Cc}\p{Zl}\p{Zp}\p{Bidi_Control}]/gu;
/** The control characters that `JSON.stringify` does not escape. */
const CONTROLS_IN_JSON = /[\u007f-\u009f\p{Zl}\p{Zp}\p{Bidi_Control}]/gu;
const SHORT_ESCAPES: Readonly<Record<string, string>> = { '\n': '\\n', '\r': '\\r', '\t': '\\t' };

const escaped = (control: string): string =>
  SHORT_ESCAPES[control] ?? `\\u${control.charCodeAt(0).toString(16).padStart(4, '0')}`;

/** Escapes all control characters, so the result is a single line. */
export const printable = (text: string): string => text.replace(CONTROLS, escaped);

/** Escapes control characters except line feeds and tabs. */
export const printableLines = (text: string): string =>
  text.replace(CONTROLS, (control) => (control === '\n' || control === '\t' ? control : escaped(control)));

/** Escapes control characters in JSON text without changing the value that it parses to. */
export const printableJson = (json: string): string => json.replace(CONTROLS_IN_JSON, escaped);

/** Escapes a stack trace, keeping only the line breaks before frames and causes. */
export const printableStack = (stack: string): string =>
  stack
    .split(/\n(?= {4}at |caused by: )/)
    .map(printable)
    .join('\n');
