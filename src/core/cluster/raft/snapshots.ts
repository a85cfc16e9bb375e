import { assert } from '../../platform/assert.ts';
import { crc32c } from '../../protocol/bytes/crc32c.ts';
import { checkLeaderHasCommitted, findReusedEpoch } from './epoch-history.ts';
import { becomeProbe, type Progress } from './progress.ts';
import { adoptEpoch, followLeader } from './roles.ts';
import { sendAppends, sendChunk } from './sending.ts';
import type { IncomingSnapshot, RaftState } from './state.ts';
import type { ReplicaKey, SnapshotMeta, SnapshotRequest, SnapshotResponse } from './types.ts';

/** Discards the log entries that a durable snapshot covers, except for the last `trailingEntries` (Raft 7). */
export function onSnapshotSaved(s: RaftState, snapshot: SnapshotMeta): void {
  if (snapshot.index <= s.snapshot.index) return;
  const { appliedIndex } = s;
  assert(snapshot.index <= appliedIndex, 'a snapshot covers only applied entries', {
    index: snapshot.index,
    appliedIndex,
  });
  s.snapshot = snapshot;
  const keepFrom = snapshot.index - s.limits.trailingEntries;
  // Do not compact beyond the last entry that this node has fsynced. Other voters may have committed later
  // entries, but the local write of those entries is still pending and refers to them.
  const base = Math.min(keepFrom, s.log.syncedIndex);
  if (base <= s.log.baseIndex) return;
  s.log.compactTo(base);
  s.emit({ kind: 'compacted', index: base });
}

// --- Leader ------------------------------------------------------------------------------------------------

export function onSnapshotResponse(
  s: RaftState,
  progress: Progress,
  request: SnapshotRequest,
  response: SnapshotResponse,
  nowMs: number,
): void {
  const { transfer } = progress;
  if (!transfer || transfer.snapshot.index !== request.snapshot.index) return;
  if (!response.installed) {
    transfer.position = Math.min(response.nextPosition, transfer.snapshot.sizeBytes);
    // Send the next chunk immediately only if the follower made progress. Otherwise wait for the next
    // heartbeat, so that a rejected chunk is not resent in a tight loop.
    if (transfer.position > request.position) sendChunk(s, progress, nowMs);
    return;
  }
  progress.matchIndex = Math.max(progress.matchIndex, request.snapshot.index);
  becomeProbe(progress, progress.matchIndex + 1);
  sendAppends(s, progress, nowMs);
}

/**
 * Handles a chunk that was lost or could not be read. The transfer resumes at the next heartbeat, with a
 * newer snapshot if there is one.
 */
export function onChunkFailed(s: RaftState, progress: Progress): void {
  const { transfer } = progress;
  if (transfer && transfer.snapshot.index !== s.snapshot.index) progress.transfer = undefined;
}

// --- Follower ----------------------------------------------------------------------------------------------

/**
 * Handles one snapshot chunk. The response contains the next position needed, so lost and duplicate chunks
 * are harmless.
 */
export function onSnapshotRequest(
  s: RaftState,
  from: ReplicaKey,
  request: SnapshotRequest,
  token: number,
  nowMs: number,
): void {
  if (request.epoch < s.epoch) {
    respond(s, token, 0, false);
    return;
  }
  const { snapshot } = request;
  const { epochs } = snapshot.voterSet;
  // An older snapshot's history ends before the committed entries, so it says nothing about them.
  checkLeaderHasCommitted(s, from.id, [snapshot], snapshot.index >= s.knownCommitIndex ? epochs : undefined);
  adoptEpoch(s, request.epoch, nowMs);
  followLeader(s, from.id, nowMs);
  if (snapshot.sizeBytes > s.limits.snapshotBytesMax) {
    s.note('Rejected a snapshot: it is larger than snapshotBytesMax', { sizeBytes: snapshot.sizeBytes });
    respond(s, token, 0, false);
    return;
  }
  const isInLog = s.log.epochAt(snapshot.index) === snapshot.epoch && !findReusedEpoch(s, epochs ?? []);
  if (snapshot.index <= s.commitIndex || isInLog) {
    // This node already has every entry that the snapshot covers, so it reports success without installing
    // it. Snapshots contain only committed entries, so the commit index can advance to the snapshot's index.
    if (snapshot.index > s.commitIndex) s.setCommitIndex(snapshot.index);
    s.incoming = undefined;
    respond(s, token, snapshot.sizeBytes, true);
    return;
  }
  const incoming = receive(s, request);
  if (incoming.receivedBytes < snapshot.sizeBytes) {
    respond(s, token, incoming.receivedBytes, false);
    return;
  }
  s.incoming = undefined;
  const bytes = concat(incoming);
  if (crc32c(bytes) !== snapshot.crc) {
    s.note('Rejected a snapshot: its checksum does not match', { index: snapshot.index });
    respond(s, token, 0, false);
    return;
  }
  install(s, snapshot, bytes);
  respond(s, token, snapshot.sizeBytes, true);
}

function receive(s: RaftState, request: SnapshotRequest): IncomingSnapshot {
  const { snapshot, chunk = new Uint8Array(0) } = request;
  if (s.incoming?.meta.index !== snapshot.index || s.incoming.meta.crc !== snapshot.crc) {
    s.incoming = { meta: snapshot, chunks: [], receivedBytes: 0 };
  }
  const { incoming } = s;
  const fits = incoming.receivedBytes + chunk.length <= snapshot.sizeBytes;
  if (request.position === incoming.receivedBytes && fits) {
    incoming.chunks.push(chunk);
    incoming.receivedBytes += chunk.length;
  }
  return incoming;
}

function install(s: RaftState, meta: SnapshotMeta, bytes: Uint8Array): void {
  s.note('Installing a snapshot', { index: meta.index, snapshotEpoch: meta.epoch, sizeBytes: bytes.length });
  s.log.reset(meta);
  s.settleRole();
  s.snapshot = meta;
  s.commitIndex = meta.index;
  s.appliedIndex = meta.index;
  s.received = { meta, bytes };
}

function respond(s: RaftState, token: number, nextPosition: number, installed: boolean): void {
  // The leader advances the match index when it sees `installed`, so the snapshot must be on disk first.
  const afterSync = installed || !s.isEpochSynced;
  s.reply(token, { type: 'snapshot', epoch: s.epoch, nextPosition, installed }, { afterSync });
}

function concat(incoming: IncomingSnapshot): Uint8Array {
  const bytes = new Uint8Array(incoming.receivedBytes);
  let position = 0;
  for (const chunk of incoming.chunks) {
    bytes.set(chunk, position);
    position += chunk.length;
  }
  return bytes;
}
