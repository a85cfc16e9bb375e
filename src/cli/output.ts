/** Prints text, JSON and aligned tables to the standard output. */

import { withoutPasswords } from '../core/platform/text/passwords.ts';
import { printable, printableJson, printableLines } from '../core/platform/text/printable.ts';
import { aroundColours } from './style.ts';

let outputClosed: () => void = () => process.exit(process.exitCode ?? 0);

/** Sets the action to run when standard output is closed, as by `| head`. The default is to exit. */
export function onOutputClosed(action: () => void): void {
  outputClosed = action;
}

/** Handles errors on standard output. EPIPE is a normal exit, and any other error is a failure. */
export function watchOutput(): void {
  process.stdout.on('error', (error: NodeJS.ErrnoException) => {
    if (error.code === 'EPIPE') outputClosed();
    else {
      process.stderr.write(`cannot write to the standard output: ${error.message}\n`);
      process.exit(1);
    }
  });
}

/**
 * Prints text, escaping all control characters except line feeds, tabs and the CLI's colour codes. Pass
 * untrusted names through `printable` first, because a name containing a line feed could fake an extra line
 * of output. `table` does this for its cells.
 */
export function say(text: string): void {
  process.stdout.write(`${forTerminal(text)}\n`);
}

export const forTerminal = (text: string): string => aroundColours(text, printableLines);

/** Prints one line on the standard error. */
export function note(text: string): void {
  process.stderr.write(`odradek: ${printable(withoutPasswords(text))}\n`);
}

/** Returns a `note` function that prints each message only once. It keeps every distinct message in memory. */
export function noteOnce(): (text: string) => void {
  const printed = new Set<string>();
  return (text) => {
    if (!printed.has(text)) note(text);
    printed.add(text);
  };
}

export function sayJson(value: unknown): void {
  process.stdout.write(`${printableJson(JSON.stringify(value))}\n`);
}

const NUMBER = /^(-?\d+(\.\d+)?|-)$/;

export type Cell = string | number | null | undefined;

/** Aligns columns under their titles, numbers to the right. An empty cell is shown as a dash. */
export function table(titles: readonly string[], rows: readonly (readonly Cell[])[]): string {
  const lines = [titles, ...rows.map((row) => row.map((cell) => cellText(cell)))];
  const widths = titles.map((_, column) => Math.max(...lines.map((line) => (line[column] ?? '').length)));
  const isNumeric = titles.map((_, column) =>
    lines.slice(1).every((line) => NUMBER.test(line[column] ?? '')),
  );
  return lines
    .map((line) =>
      line
        .map((text, column) => {
          const width = widths[column] ?? 0;
          return isNumeric[column] ? text.padStart(width) : text.padEnd(width);
        })
        .join('  ')
        .trimEnd(),
    )
    .join('\n');
}

function cellText(cell: Cell): string {
  return cell === null || cell === undefined || cell === '' ? '-' : printable(String(cell));
}
