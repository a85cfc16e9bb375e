/**
 * Escapes text that other people wrote before a terminal shows it. Control characters can move the cursor, forge lines,
 * set the clipboard or reverse the reading order. The escapes are those of JSON.
 */

/** Control characters (C0, DEL, C1), line and paragraph separators, and bidirectional controls. */
const CONTROLS = /[\p{Cc}\p{Zl}\p{Zp}\p{Bidi_Control}]/gu;
/** Those that `JSON.stringify` leaves as they are. */
const CONTROLS_IN_JSON = /[\u007f-\u009f\p{Zl}\p{Zp}\p{Bidi_Control}]/gu;
const SHORT_ESCAPES: Readonly<Record<string, string>> = { '\n': '\\n', '\r': '\\r', '\t': '\\t' };

const escaped = (control: string): string =>
  SHORT_ESCAPES[control] ?? `\\u${control.charCodeAt(0).toString(16).padStart(4, '0')}`;

/** For a name or a message: the result is one line. */
export const printable = (text: string): string => text.replace(CONTROLS, escaped);

/** For text whose line feeds and tabs are its layout. */
export const printableLines = (text: string): string =>
  text.replace(CONTROLS, (control) => (control === '\n' || control === '\t' ? control : escaped(control)));

/** For JSON text: the result parses to the same value. */
export const printableJson = (json: string): string => json.replace(CONTROLS_IN_JSON, escaped);

/** For a stack trace: only its frames begin a new line. */
export const printableStack = (stack: string): string =>
  stack
    .split(/\n(?= {4}at |caused by: )/)
    .map(printable)
    .join('\n');
