/** Parses the target options of `groups reset-offsets`. */

import type { OffsetResetTarget } from '../../core/client/admin/operation-types.ts';
import { parseDuration } from '../../core/platform/time/duration.ts';
import type { CellOptions } from '../../values/cell-reader.ts';
import { UsageError } from '../run.ts';
import { parseTimestamp } from '../timestamp.ts';

export interface ResetOptions extends Pick<CellOptions, 'decimalMark'> {
  readonly toEarliest: boolean;
  readonly toLatest: boolean;
  readonly toOffset: number | undefined;
  readonly toTimestamp: string | undefined;
  readonly shiftBy: number | undefined;
  readonly byDuration: string | undefined;
  readonly fromFile: string | undefined;
}

/** Returns the reset target. Exactly one target option is required. @throws UsageError */
export async function resetTarget(
  options: ResetOptions & { readonly group: string },
): Promise<OffsetResetTarget> {
  const { toEarliest, toLatest, toOffset, toTimestamp, shiftBy, byDuration, fromFile } = options;
  const targets: OffsetResetTarget[] = [];
  if (toEarliest) targets.push({ to: 'earliest' });
  if (toLatest) targets.push({ to: 'latest' });
  if (toOffset !== undefined) targets.push({ to: 'offset', offset: toOffset });
  if (toTimestamp !== undefined) targets.push({ to: 'timestamp', timestamp: timestampOf(toTimestamp) });
  if (shiftBy !== undefined) targets.push({ to: 'shift', by: shiftBy });
  if (byDuration !== undefined) targets.push({ to: 'timestamp', timestamp: timeBefore(byDuration) });
  if (fromFile !== undefined) {
    const { offsetsFile } = await import('./offsets-file.ts');
    targets.push({ to: 'offsets', offsets: offsetsFile(fromFile, options.group, options) });
  } else if (options.decimalMark) throw new UsageError('--decimal-mark requires --from-file');
  const [target, another] = targets;
  if (target && !another) return target;
  throw new UsageError(
    'specify exactly one of: --to-earliest, --to-latest, --to-offset N, --to-timestamp TIME, --by-duration 1h, ' +
      '--shift-by N or --from-file FILE',
  );
}

function timestampOf(text: string): number {
  const timestamp = parseTimestamp(text.replace(/^@/, ''));
  if (timestamp !== undefined) return timestamp;
  throw new UsageError(`--to-timestamp must be milliseconds since 1970 or ISO 8601, not "${text}"`);
}

function timeBefore(duration: string): number {
  const ms = parseDuration(duration);
  if (ms !== undefined) return Math.max(0, Date.now() - ms);
  throw new UsageError(`--by-duration must be a duration, such as 90m, 1h30m, 2d or PT1H, not "${duration}"`);
}

export function parseShift(text: string): number {
  if (/^[+-]?\d{1,15}$/.test(text) && Number(text) !== 0) return Number(text);
  throw new UsageError(`--shift-by must be a non-zero integer, such as 100 or -100, not "${text}"`);
}
