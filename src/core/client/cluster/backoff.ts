/** Exponential retry backoff with jitter, which keeps clients from overloading a cluster that is recovering. */

import type { Random } from '../../platform/ports.ts';
import { backoffMs } from '../../platform/time/retry.ts';

export interface BackoffLimits {
  readonly retryBackoffMs: number;
  readonly retryBackoffMaxMs: number;
}

/** Each delay varies randomly by up to 20 %, as in Kafka (KIP-580), so that clients do not retry in lockstep. */
const JITTER = 0.2;

/** Returns the backoff after `attempt` failures, in milliseconds. An `attempt` of 0 is treated as 1. */
export function retryDelayMs(limits: BackoffLimits, attempt: number, random: Random): number {
  const nominal = backoffMs(attempt, limits.retryBackoffMs, limits.retryBackoffMaxMs);
  return nominal * (1 - JITTER + 2 * JITTER * random.float());
}
