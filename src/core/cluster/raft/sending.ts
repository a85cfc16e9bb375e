/**
 * Sends the leader's requests: appends, heartbeats, and snapshots if the needed entries were compacted (Raft
 * 5.3).
 */

import { type Progress, requestBytesMax } from './progress.ts';
import type { RaftState } from './state.ts';
import type { AppendRequest, Request, SnapshotRequest } from './types.ts';

/** Sends each replica its missing entries, up to the limit on in-flight requests. */
export function broadcast(s: RaftState, nowMs: number): void {
  s.needsFlush = false;
  for (const progress of s.replicas.values()) sendAppends(s, progress, nowMs);
}

export function sendAppends(s: RaftState, progress: Progress, nowMs: number): void {
  if (progress.mode === 'snapshot' || progress.nextIndex <= s.log.baseIndex) {
    sendChunk(s, progress, nowMs);
    return;
  }
  const window = progress.mode === 'probe' ? 1 : s.limits.appendsInFlightMax;
  while (progress.inFlight.size < window && hasUpdates(s, progress)) sendAppend(s, progress, nowMs);
}

/** True if the replica lacks entries or has not been sent the latest commit index for the entries it has. */
function hasUpdates(s: RaftState, progress: Progress): boolean {
  if (progress.nextIndex <= s.log.lastIndex) return true;
  const known = Math.min(s.commitIndex, progress.nextIndex - 1);
  return progress.mode === 'replicate' && progress.sentCommitIndex < known;
}

/** A replica compares the epoch history before it accepts an append, so pipelined appends need not repeat it. */
function epochsFor(s: RaftState, progress: Progress): AppendRequest['epochs'] {
  return progress.mode === 'replicate' ? undefined : s.log.voterSet.epochs;
}

function sendAppend(s: RaftState, progress: Progress, nowMs: number): void {
  const prevIndex = progress.nextIndex - 1;
  const entries = s.log.batch(progress.nextIndex, requestBytesMax(progress, s.limits.appendBytesMax));
  const request: AppendRequest = {
    type: 'append',
    epoch: s.epoch,
    prevIndex,
    prevEpoch: s.log.epochAt(prevIndex) ?? 0,
    entries,
    commitIndex: s.commitIndex,
    epochs: epochsFor(s, progress),
  };
  if (progress.mode === 'replicate') progress.nextIndex += entries.length;
  progress.sentCommitIndex = Math.min(s.commitIndex, prevIndex + entries.length);
  sendTracked(s, progress, request, nowMs);
}

/**
 * Sends an empty append to reset an idle replica's election timer. Its `prevIndex` is an entry that the
 * replica has already acknowledged, so the log consistency check passes even if other appends are in flight.
 */
export function sendHeartbeat(s: RaftState, progress: Progress, nowMs: number): void {
  const prevEpoch = s.log.epochAt(progress.matchIndex);
  const request: AppendRequest = {
    type: 'append',
    epoch: s.epoch,
    prevIndex: prevEpoch === undefined ? 0 : progress.matchIndex,
    prevEpoch: prevEpoch ?? 0,
    entries: [],
    commitIndex: s.commitIndex,
    epochs: epochsFor(s, progress),
  };
  sendTracked(s, progress, request, nowMs);
}

/** Sends the next snapshot chunk to a replica. Only one chunk is in flight at a time. */
export function sendChunk(s: RaftState, progress: Progress, nowMs: number): void {
  if (!progress.transfer) {
    progress.mode = 'snapshot';
    progress.transfer = { snapshot: s.snapshot, position: 0 };
    s.note('Sending a snapshot', {
      to: progress.key.id,
      index: s.snapshot.index,
      sizeBytes: s.snapshot.sizeBytes,
    });
  }
  for (const request of progress.inFlight.keys()) if (request.type === 'snapshot') return;
  const { snapshot, position } = progress.transfer;
  const request: SnapshotRequest = {
    type: 'snapshot',
    epoch: s.epoch,
    snapshot,
    position,
    lengthBytes: Math.min(
      requestBytesMax(progress, s.limits.snapshotChunkBytes),
      snapshot.sizeBytes - position,
    ),
  };
  sendTracked(s, progress, request, nowMs);
}

/**
 * Sends a request to a replica and records it as in flight. The request does not wait for the leader's own
 * fsync, which runs in parallel (Raft thesis 10.2.1).
 */
function sendTracked(s: RaftState, progress: Progress, request: Request, nowMs: number): void {
  progress.inFlight.set(request, { sentMs: nowMs, matchIndex: progress.matchIndex, round: s.round });
  progress.lastSentMs = nowMs;
  s.send(progress.key, request, { afterSync: false });
}
