/**
 * Kafka's 64-bit integers are clamped to the safe integer range when they are read. That is harmless for a value
 * that is only compared, but one that is stored must be rejected instead.
 */

import { type ErrorName, KafkaError } from '../../../protocol/errors.ts';
import type { RequestContext } from '../request-context.ts';

/** Throws `code` if `value` may have been clamped. The WebSocket encoding never clamps. */
export function checkExact({ caller }: RequestContext, value: number, what: string, code: ErrorName): void {
  const max = Number.MAX_SAFE_INTEGER - 1;
  if (caller.encoding === 'kafka' && Math.abs(value) > max)
    throw new KafkaError(code, `${what} must be from -${max} to ${max}`);
}

interface Commit {
  readonly topics: readonly { readonly partitions: readonly { readonly committedOffset: number }[] }[];
}

/** Rejects a whole commit if one of its offsets cannot be stored exactly. */
export function checkExactCommit({ topics }: Commit, from: RequestContext): void {
  for (const { partitions } of topics)
    for (const { committedOffset } of partitions)
      checkExact(from, committedOffset, 'a committed offset', 'OFFSET_OUT_OF_RANGE');
}
