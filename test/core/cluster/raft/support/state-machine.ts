/** The state machine of simulated replicas, which keeps a running hash of the applied entries. */

import type { Entry } from '../../../../../src/core/cluster/raft/types.ts';
import { crc32c } from '../../../../../src/core/protocol/bytes/crc32c.ts';

export interface AppliedState {
  readonly index: number;
  readonly hash: number;
}

export function applyEntry(state: AppliedState, entry: Entry): AppliedState {
  if (entry.index !== state.index + 1) throw new Error(`applied ${entry.index} after ${state.index}`);
  const hash = Math.imul(state.hash ^ crc32c(entry.payload) ^ entry.epoch, 0x01000193) >>> 0;
  return { index: entry.index, hash };
}

/** Encodes a snapshot, padded so that its transfer needs several chunks. */
export function encodeState(state: AppliedState): Uint8Array {
  return new TextEncoder().encode(JSON.stringify({ ...state, padding: 'x'.repeat(state.index % 40) }));
}

export function decodeState(bytes: Uint8Array | undefined): AppliedState {
  if (!bytes) return { index: 0, hash: 0 };
  const { index, hash } = JSON.parse(new TextDecoder().decode(bytes)) as AppliedState;
  return { index, hash };
}
