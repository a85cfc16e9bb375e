/**
 * ReadIndex (Raft thesis 6.4). A deposed leader may not know that it was replaced, so it cannot serve reads
 * from memory alone. Once a majority has responded to a round of requests sent after the read arrived, the
 * node is known to have been leader at that time. This needs no log write and does not rely on clocks.
 */

import { reachedByMajority } from './progress.ts';
import { sendHeartbeat } from './sending.ts';
import type { RaftState } from './state.ts';
import { keyOf } from './types.ts';

/**
 * Queues a leadership check for a linearizable read. The result is emitted later as a `confirmed` effect.
 * Reads that arrive during one round of heartbeats share the next round.
 */
export function requestRead(s: RaftState, token: number, nowMs: number): void {
  if (s.role !== 'leader') {
    s.emit({ kind: 'confirmed', token, isLeader: false });
    return;
  }
  s.pendingReads.push({ token, round: s.round + 1 });
  settleReads(s, nowMs);
}

/** Completes the reads that a majority has confirmed, and starts the next round if other reads are waiting. */
export function settleReads(s: RaftState, nowMs: number): void {
  if (s.pendingReads.length === 0) return;
  const rounds = s.voters.map((voter) =>
    s.isSelf(voter) ? Number.POSITIVE_INFINITY : (s.replicas.get(keyOf(voter))?.respondedRound ?? 0),
  );
  const confirmed = reachedByMajority(rounds);
  const isOpen = ({ round }: { readonly round: number }) => round > confirmed;
  for (const { token } of s.pendingReads.filter((read) => !isOpen(read)))
    s.emit({ kind: 'confirmed', token, isLeader: true });
  s.pendingReads = s.pendingReads.filter(isOpen);
  if (s.pendingReads.length === 0) return;
  if (s.round <= confirmed) s.round++;
  for (const progress of s.replicas.values()) {
    // Send the leadership confirmation heartbeat only to voters with no request in flight. A busy voter
    // confirms by responding to the next request that it is sent. Extra heartbeats could also block
    // replication, because in `probe` mode an append is sent only when nothing is in flight.
    if (progress.isVoter && progress.respondedRound < s.round && progress.inFlight.size === 0)
      sendHeartbeat(s, progress, nowMs);
  }
}
