/** The key filter of consumers, subscriptions and tables. */

import type { SubscribeRequest } from '../protocol/messages/subscribe.ts';
import { ClientError } from './errors.ts';
import { type TextOrBytes, textOrBytes } from './serde.ts';

/** Selects records by key on the server. With both options, a record must match either one. */
export interface KeyFilterOptions {
  /** Reads the records that have one of these keys. Strings are compared as UTF-8. */
  readonly keys?: readonly TextOrBytes[];
  /** Reads the records whose key starts with this prefix. */
  readonly keyPrefix?: TextOrBytes;
}

export type KeyFilter = Pick<SubscribeRequest, 'keys' | 'keyPrefixes'>;

export const NO_FILTER: KeyFilter = { keys: [], keyPrefixes: [] };

/** Validates and encodes the filter options. Returns `NO_FILTER` if there are none. */
export function keyFilterOf({ keys, keyPrefix }: KeyFilterOptions): KeyFilter {
  if (keys === undefined && keyPrefix === undefined) return NO_FILTER;
  // On the wire, an empty list selects all records, which is the opposite of what the caller asked for.
  if (keys !== undefined && !(Array.isArray(keys) && keys.length > 0))
    throw new ClientError('INVALID_CONFIG', 'keys must be an array with at least one key');
  return { keys: keys?.map(encode) ?? [], keyPrefixes: keyPrefix === undefined ? [] : [encode(keyPrefix)] };
}

function encode(key: TextOrBytes): Uint8Array {
  if (typeof key !== 'string' && !ArrayBuffer.isView(key))
    throw new ClientError('INVALID_CONFIG', `keys and keyPrefix must be strings or bytes, not ${key}`);
  return new Uint8Array(textOrBytes.serialize(key, ''));
}
