/** The option `backoff` of queues and of `consumer.run`. */

import { between, integer, oneOf, type Rules } from './option-rules.ts';

/** The delay between a failed attempt and the next one. */
export interface Backoff {
  /** With `exponential`, the delay doubles after each attempt. */
  readonly type: 'fixed' | 'exponential';
  /** The delay after the first attempt, in milliseconds. */
  readonly delayMs: number;
  /** The longest delay, in milliseconds. Default one hour, or `delayMs` if that is longer. */
  readonly delayMsMax?: number;
  /** The largest fraction by which a delay is lengthened at random, from 0 to 1. Default 0.2. */
  readonly jitter?: number;
}

const YEAR_MS = 365 * 86_400_000;

export const BACKOFF_RULES: Rules<Backoff> = {
  type: oneOf('fixed', 'exponential'),
  delayMs: integer(0, YEAR_MS),
  delayMsMax: integer(0, YEAR_MS),
  jitter: between(0, 1, 'a number from 0 to 1'),
};
