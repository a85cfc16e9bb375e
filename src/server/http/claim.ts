/** The record with which a request claims an idempotency key. */

import { readUtf8 } from '../../protocol/utf8.ts';
import type { Layout } from './batches.ts';
import type { Appended } from './leaders.ts';

const OWNER_LENGTH = 10;

export interface Claim {
  readonly id: string;
  readonly fingerprint: string;
  readonly layout: Layout;
  readonly expiresAtMs: number;
  /** The result of each batch, once all are written. */
  readonly appended?: readonly Appended[];
}

/** An id begins with a hash of its principal. */
export const ownerOf = (id: string): string => id.slice(0, OWNER_LENGTH);

/** Returns undefined for any other value. */
export function parseClaim(value: Uint8Array | null | undefined): Claim | undefined {
  try {
    const claim = JSON.parse(readUtf8(value ?? new Uint8Array(0)));
    return typeof claim.id === 'string' && typeof claim.expiresAtMs === 'number' ? claim : undefined;
  } catch {
    return undefined;
  }
}
