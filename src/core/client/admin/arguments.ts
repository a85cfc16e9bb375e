/** Validates the arguments of admin calls, before any code is loaded or any request is sent. */

import type { PartitionOffset } from '../consumer/options.ts';
import { ClientError } from '../errors.ts';

/**
 * Rejects anything but an array, because iterating over a string would treat each character as a name. Returns a
 * copy, because the caller may reuse its array while the call's code loads.
 */
export function listOf<T>(given: readonly T[], one: string): readonly T[] {
  if (Array.isArray(given)) return [...given];
  throw new ClientError('INVALID_CONFIG', `admin: expected an array, [${one}], not ${typeof given}`);
}

/**
 * Rejects negative offsets. `listOffsets` returns -1 for "not found", but DeleteRecords treats -1 as the end of the log,
 * so passing that result to `deleteRecords` would delete every record.
 */
export function deletionOffsetsOf(before: readonly PartitionOffset[]): readonly PartitionOffset[] {
  const wanted = listOf(before, '{ topic, partition, offset }');
  const wrong = wanted.find(({ offset }) => !Number.isSafeInteger(offset) || offset < 0);
  if (!wrong) return wanted;
  const message = `deleteRecords: the offset must be a non-negative integer, not ${wrong.offset}`;
  throw new ClientError('INVALID_CONFIG', message);
}
