import { parseDuration } from '../../platform/time/duration.ts';
import { ClientError } from '../errors.ts';
import type { Place } from './partition-state.ts';

/**
 * The strategy for a partition without a valid offset. A duration, in milliseconds or in Kafka's notation
 * (`by_duration:PT1H`, KIP-1106), seeks to the first record that is no older than that duration.
 */
export type OffsetReset =
  | 'earliest'
  | 'latest'
  | 'none'
  | {
      /** The time to look back from now, in milliseconds. */
      readonly durationMs: number;
    }
  | `by_duration:${string}`;

/** The validated form of `autoOffsetReset`. */
export interface ResetPolicy {
  readonly place: Place | 'none';
  /** The look-back time of the `duration` strategy, or 0 for other strategies. */
  readonly durationMs: number;
}

const BY_DURATION = 'by_duration:';

/** Parses `autoOffsetReset`. Throws `INVALID_CONFIG` for an invalid value. */
export function resetPolicy(reset: OffsetReset): ResetPolicy {
  if (reset === 'earliest' || reset === 'latest' || reset === 'none') return { place: reset, durationMs: 0 };
  const durationMs = durationOf(reset);
  if (durationMs !== undefined && Number.isSafeInteger(durationMs) && durationMs >= 0)
    return { place: 'duration', durationMs };
  const choices = 'earliest, latest, none, { durationMs: 3600000 } or by_duration:PT1H';
  const given = typeof reset === 'string' ? reset : JSON.stringify(reset);
  throw new ClientError('INVALID_CONFIG', `consumer: autoOffsetReset must be ${choices}, not ${given}`);
}

function durationOf(reset: unknown): number | undefined {
  if (typeof reset === 'string')
    return reset.startsWith(BY_DURATION) ? parseDuration(reset.slice(BY_DURATION.length)) : undefined;
  return (reset as { readonly durationMs?: number } | null)?.durationMs;
}
