/** Computes the ticks of cron expressions with the `croner` library, which is loaded on first use. */

import type { Cron } from 'croner';
import { asError } from '../../core/platform/as-error.ts';

export interface CronRule {
  readonly expression: string;
  readonly timeZone: string;
}

let library: { readonly Cron: typeof Cron } | undefined;

/** Loads the library, as `nextTick` requires. A simulation must call this before it starts. */
export async function loadCron(): Promise<void> {
  library ??= await import('croner');
}

/**
 * Returns the first tick after `afterMs`, or undefined if there is none.
 * @throws RangeError if the expression or the time zone is invalid
 */
export function nextTick({ expression, timeZone }: CronRule, afterMs: number): number | undefined {
  if (!library) throw new Error('the cron library is not loaded');
  let cron: Cron;
  try {
    // The library would read text with a colon as a single date.
    if (expression.includes(':')) throw new Error('it must have five fields, or six with leading seconds');
    const zone = timeZone === 'UTC' ? { utcOffset: 0 } : { timezone: timeZone };
    // With the library's default rule, `30 2,14 * * *` would skip or repeat 02:30 when the clocks change.
    cron = new library.Cron(expression, { ...zone, fixedTimeRule: 'no-wildcard' });
  } catch (error) {
    const reason = asError(error).message.replace(/^CronPattern: /, '');
    throw new RangeError(`the cron expression ${JSON.stringify(expression)} is invalid: ${reason}`);
  }
  let tickMs: number | undefined;
  try {
    if (timeZone === '') throw new RangeError('the library would use the time zone of the host');
    tickMs = cron.nextRun(new Date(afterMs))?.getTime();
  } catch (cause) {
    const message = `the time zone ${JSON.stringify(timeZone)} is unknown; use an IANA name such as Europe/Berlin`;
    throw new RangeError(message, { cause });
  }
  // A tick that does not advance would fire in an endless loop.
  if (tickMs !== undefined && !(tickMs > afterMs))
    throw new RangeError(
      `the cron expression ${JSON.stringify(expression)} does not advance past ${afterMs}`,
    );
  return tickMs;
}
