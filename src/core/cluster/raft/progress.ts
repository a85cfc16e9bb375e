import type { ReplicaKey, Request, SnapshotMeta } from './types.ts';

/**
 * The leader's replication mode for one replica, as in etcd:
 *
 * - `probe`: one append at a time, to find where the logs match.
 * - `replicate`: appends are pipelined, so `nextIndex` runs ahead of `matchIndex`.
 * - `snapshot`: the needed entries were compacted, so a snapshot is sent, one chunk at a time.
 */
type ProgressMode = 'probe' | 'replicate' | 'snapshot';

/** The leader's replication state for one other replica. */
export interface Progress {
  readonly key: ReplicaKey;
  /**
   * True if the replica is a voter, false if it is an observer. A voter change updates this flag and keeps
   * the rest of the replication state.
   */
  isVoter: boolean;
  mode: ProgressMode;
  /** Up to this index, the replica's log equals the leader's and is on the replica's disk. */
  matchIndex: number;
  /** The next entry to send. */
  nextIndex: number;
  /**
   * The unacknowledged requests to this replica, each with its send time and with the `matchIndex` and
   * leadership confirmation (ReadIndex) round at that time.
   */
  readonly inFlight: Map<
    Request,
    { readonly sentMs: number; readonly matchIndex: number; readonly round: number }
  >;
  /** The latest round of leadership confirmation (Raft's ReadIndex) in which the replica has responded. */
  respondedRound: number;
  /** The time of the last response. Any response shows that the replica is alive and in this epoch. */
  lastContactMs: number;
  lastSentMs: number;
  /** The commit index last sent to the replica. */
  sentCommitIndex: number;
  transfer: { readonly snapshot: SnapshotMeta; position: number } | undefined;
  /** The fraction of the maximum request size to use. It shrinks when requests time out. */
  share: number;
}

/**
 * The leader halves the size of its requests to a replica after each failure, but not below this fraction of
 * the maximum size or below `BYTES_MIN`.
 */
const SHARE_MIN = 1 / 64;
const BYTES_MIN = 16 * 1024;

export function newProgress(key: ReplicaKey, isVoter: boolean, nextIndex: number, nowMs: number): Progress {
  return {
    key,
    isVoter,
    mode: 'probe',
    matchIndex: 0,
    nextIndex,
    inFlight: new Map(),
    respondedRound: 0,
    lastContactMs: nowMs,
    lastSentMs: Number.NEGATIVE_INFINITY,
    sentCommitIndex: 0,
    transfer: undefined,
    share: 1,
  };
}

/**
 * Returns the size limit in bytes for the next request to a replica. The limit shrinks after failures,
 * because a full-size request might always time out on a slow link.
 */
export function requestBytesMax({ share }: Progress, bytesMax: number): number {
  return Math.min(bytesMax, Math.max(BYTES_MIN, Math.floor(bytesMax * share)));
}

/** Grows the request size after a response and halves it after a failure. Heartbeats are ignored. */
export function adapt(progress: Progress, request: Request, hasResponse: boolean): void {
  const isEmpty = request.type === 'append' && request.entries.length === 0;
  if (isEmpty) return;
  progress.share = hasResponse ? Math.min(1, progress.share * 1.25) : Math.max(SHARE_MIN, progress.share / 2);
}

/** Switches to probe mode after a lost request or a log conflict. */
export function becomeProbe(progress: Progress, nextIndex: number): void {
  progress.mode = 'probe';
  progress.transfer = undefined;
  progress.nextIndex = Math.max(nextIndex, progress.matchIndex + 1);
}

/** Removes the in-flight requests that have timed out. Returns whether there were any. */
export function expireInFlight(progress: Progress, sentBeforeMs: number): boolean {
  let expired = false;
  for (const [request, { sentMs }] of progress.inFlight) {
    if (sentMs > sentBeforeMs) continue;
    progress.inFlight.delete(request);
    adapt(progress, request, false);
    expired = true;
  }
  return expired;
}

/** Returns the highest value that a majority has reached, given one value per voter. Sorts `values`. */
export function reachedByMajority(values: number[]): number {
  values.sort((a, b) => b - a);
  return values[Math.floor(values.length / 2)] ?? 0;
}
