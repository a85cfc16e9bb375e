/** The keys under which the metadata stores that the sessions of a principal were ended. */

import { sha256Base64 } from '../../platform/crypto/digests.ts';
import type { RecordOf } from './records.ts';

export type SessionEnd = Pick<RecordOf<'SessionEnd'>, 'key' | 'atMs'>;

export const isNamespace = (text: string): boolean => /^[^:]+:\*$/.test(text);

/** An end must outlive the erasure of its user, so a name is stored as a digest. */
export const sessionEndKey = (principal: string): string =>
  isNamespace(principal) ? principal : sha256Base64(principal);

/**
 * An end reaches a standby in the key of an item without records. A standby of an earlier release could not decode the
 * record and would take no more cuts, but it stores and reports this item.
 */
export const endItemKey = ({ key, atMs }: SessionEnd): string => `ended ${key} ${atMs}`;

export function endInItemKey(itemKey: string): SessionEnd | undefined {
  const [, key, atMs] = /^ended (\S{1,64}) (\d{1,15})$/.exec(itemKey) ?? [];
  return key === undefined ? undefined : { key, atMs: Number(atMs) };
}
