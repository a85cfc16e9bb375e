/** Colours output on a terminal, unless NO_COLOR is set (https://no-color.org). */

type Paint = (text: string) => string;

const paint =
  (code: number): Paint =>
  (text) =>
    isColourful() ? `\x1b[${code}m${text}\x1b[0m` : text;

export const bold = paint(1);
export const red = paint(31);
export const green = paint(32);
export const yellow = paint(33);

// biome-ignore lint/suspicious/noControlCharactersInRegex: it matches the sequences that `paint` writes
const COLOUR = /(\x1b\[(?:0|1|31|32|33)m)/;

/** Applies `change` to the text between colour sequences, leaving the sequences intact. */
export function aroundColours(text: string, change: (plain: string) => string): string {
  if (!isColourful()) return change(text);
  return text
    .split(COLOUR)
    .map((part, at) => (at % 2 === 0 ? change(part) : part))
    .join('');
}

function isColourful(): boolean {
  return process.stdout.isTTY === true && !process.env.NO_COLOR && process.env.TERM !== 'dumb';
}
