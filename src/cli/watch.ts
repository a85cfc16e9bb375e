/** `--watch` refreshes the output periodically. It redraws in place on a terminal, and appends otherwise. */

import { asError } from '../core/platform/as-error.ts';
import { printable } from '../core/platform/text/printable.ts';
import { sleep } from '../core/platform/time/retry.ts';
import { nodeTimers } from '../core/platform/time/timers.ts';
import { interruption } from './interrupt.ts';
import { flag, integer, NUMERIC } from './options.ts';
import { forTerminal, say, sayJson } from './output.ts';
import { red } from './style.ts';

export interface WatchOptions {
  readonly json: boolean;
  readonly watch: boolean;
  readonly interval: number | undefined;
}

export interface View {
  readonly json: unknown;
  readonly text: string;
}

const INTERVAL_SECONDS = 2;
const HOME = '\x1b[H';
const CLEAR_SCREEN = '\x1b[2J';
const CLEAR_LINE = '\x1b[K';
const CLEAR_BELOW = '\x1b[J';
/**
 * The escape sequences that start watch mode: hide the cursor, disable line wrapping (which would push rows
 * off the screen), and clear the screen.
 */
const BEGIN_IN_PLACE = `\x1b[?25l\x1b[?7l${CLEAR_SCREEN}`;
const END_IN_PLACE = '\x1b[?7h\x1b[?25h';

export const watchOptions = {
  watch: { ...flag('Refresh the output until Ctrl-C'), alias: 'w' },
  interval: {
    ...NUMERIC,
    coerce: integer('--interval', 1, 3600),
    describe: `Seconds between refreshes with --watch (default: ${INTERVAL_SECONDS})`,
  },
};

/**
 * Prints a view once, or with `--watch` repeatedly until Ctrl-C. In watch mode, errors may be transient, so
 * they are displayed without exiting.
 */
export async function show(options: WatchOptions, loadView: () => Promise<View>): Promise<void> {
  if (!options.watch) {
    const { json, text } = await loadView();
    if (options.json) sayJson(json);
    else say(text);
    return;
  }
  const signal = interruption();
  const intervalMs = (options.interval ?? INTERVAL_SECONDS) * 1000;
  const inPlace = process.stdout.isTTY === true && !options.json;
  if (inPlace) {
    // Restore the terminal on exit.
    process.on('exit', () => process.stdout.write(END_IN_PLACE));
    process.stdout.write(BEGIN_IN_PLACE);
  }
  while (!signal.aborted) {
    const view = await loadView().catch(
      (error: unknown): View => ({
        json: { error: asError(error).message },
        text: red(printable(asError(error).message)),
      }),
    );
    if (signal.aborted) return;
    if (options.json) sayJson(view.json);
    else if (inPlace) process.stdout.write(screenful(forTerminal(view.text)));
    else say(`${new Date().toISOString()}\n${view.text}\n`);
    await sleep(nodeTimers, intervalMs, signal);
  }
}

/** Draws the text over the previous screen, truncated to the height of the terminal. */
function screenful(text: string): string {
  const lines = [new Date().toLocaleTimeString(), ...text.split('\n')];
  const rows = (process.stdout.rows ?? 25) - 1;
  const shown =
    lines.length > rows ? [...lines.slice(0, rows - 1), `... ${lines.length - rows + 1} more lines`] : lines;
  return `${HOME}${shown.map((line) => `${line}${CLEAR_LINE}\n`).join('')}${CLEAR_BELOW}`;
}
