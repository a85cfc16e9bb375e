/**
 * Kafka's 64-bit integers are clamped to the safe integer range when they are read. That is harmless for a value
 * that is only compared. One that is stored is read unclamped (`STORED_INT64_FIELDS`), and must be checked here.
 */

import { type ErrorName, KafkaError } from '../../../protocol/errors/errors.ts';

const MAX = Number.MAX_SAFE_INTEGER;

/** Throws `code` if `value` may have been rounded. */
export function checkExact(value: number, what: string, code: ErrorName): void {
  if (!Number.isSafeInteger(value)) throw new KafkaError(code, `${what} must be from -${MAX} to ${MAX}`);
}

interface Commit {
  readonly topics: readonly { readonly partitions: readonly { readonly committedOffset: number }[] }[];
}

/** Rejects a whole commit if one of its offsets cannot be stored exactly. */
export function checkExactCommit({ topics }: Commit): void {
  for (const { partitions } of topics)
    for (const { committedOffset } of partitions)
      checkExact(committedOffset, 'a committed offset', 'OFFSET_OUT_OF_RANGE');
}
