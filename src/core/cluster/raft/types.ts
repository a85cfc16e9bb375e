/** The inputs and outputs of the Raft core. They are plain data and do not depend on the wire format. */

/** One replica of the log: a node on one particular disk. A node whose disk was wiped is another replica. */
export interface ReplicaKey {
  readonly id: number;
  readonly directoryId: string;
}

export const isSame = (one: ReplicaKey, other: ReplicaKey): boolean =>
  one.id === other.id && one.directoryId === other.directoryId;

/** Returns the string `<node id>:<directory id>`, which identifies a replica in maps. */
export const keyOf = (replica: ReplicaKey): string => `${replica.id}:${replica.directoryId}`;

/** A replica that votes, and the address at which the others reach it (KIP-853). */
export interface Voter extends ReplicaKey {
  readonly endpoint?: Endpoint | undefined;
}

export interface Endpoint {
  readonly host: string;
  readonly port: number;
}

/**
 * The voters of the quorum. The newest voter set in the log is in effect, committed or not (Raft thesis 4.1).
 */
export interface VoterSet {
  readonly voters: readonly Voter[];
  /**
   * Voter slots reserved for removed voters whose disks were wiped, until they rejoin with their new
   * directory ids.
   */
  readonly vacant: readonly Voter[];
  /**
   * The latest epochs of the log up to this set, oldest first (see `epoch-history.ts`). They are stored here
   * because each epoch's first entry and each snapshot carry the voter set. Absent below feature level 25.
   */
  readonly epochs?: readonly EpochStart[] | undefined;
}

/** The first entry of an epoch. */
export interface EpochStart {
  readonly epoch: number;
  readonly index: number;
  /** A random number from the leader's process. It differs if two leaders have used the same epoch. */
  readonly nonce: number;
}

/** A change of the voter set, which always concerns one voter. */
export type VoterChange =
  | { readonly kind: 'add'; readonly voter: Voter }
  | { readonly kind: 'remove'; readonly voter: ReplicaKey }
  /** The voter moved to another address. */
  | { readonly kind: 'update'; readonly voter: Voter };

/** The reasons for rejecting a voter change. Some are transient. */
export type VoterRejection =
  | 'notLeader'
  | 'levelTooLow'
  | 'epochOpen'
  | 'handingOver'
  | 'changePending'
  | 'duplicateVoter'
  | 'unknownVoter'
  | 'otherDirectory'
  | 'notObserving'
  | 'notCaughtUp'
  | 'lastVoter'
  | 'majoritySilent'
  | 'tooManyVoters';

/**
 * One log entry. Indexes and epochs start at 1. An entry with an empty payload is a leader's initial no-op or
 * a voter change. The state machine ignores it, and it carries the voter set in effect from that entry on.
 */
export interface Entry {
  readonly index: number;
  readonly epoch: number;
  readonly payload: Uint8Array;
  readonly voterSet?: VoterSet | undefined;
}

/** The state that must be on disk before any reply that depends on it (Raft figure 2, "persistent state"). */
export interface HardState {
  readonly epoch: number;
  readonly votedFor: ReplicaKey | undefined;
}

/** A durable snapshot: it holds the effect of every entry up to and including `index`. */
export interface SnapshotMeta {
  readonly index: number;
  readonly epoch: number;
  readonly sizeBytes: number;
  /** CRC32C of the snapshot's bytes. */
  readonly crc: number;
  /** The voter set in effect at `index`. */
  readonly voterSet: VoterSet;
}

// --- Messages between cores --------------------------------------------------------------------------------

/**
 * Requests a vote (Raft 5.2) or, with `preVote`, a pre-vote (Raft thesis 9.6). In a pre-vote, `epoch` is the
 * sender's current epoch, not the next one.
 */
export interface VoteRequest {
  readonly type: 'vote';
  readonly preVote: boolean;
  readonly epoch: number;
  readonly lastIndex: number;
  readonly lastEpoch: number;
  /** True if the election is a leadership transfer (Raft thesis 3.10). */
  readonly transfer: boolean;
  /** The candidate's epoch history. */
  readonly epochs?: readonly EpochStart[] | undefined;
}
export interface VoteResponse {
  readonly type: 'vote';
  readonly epoch: number;
  readonly granted: boolean;
  /** True if no leader has confirmed the voter's log since its start. See `LogTrust`. */
  readonly isUnconfirmed?: boolean | undefined;
}

/** Carries entries from the leader (Raft 5.3). Without entries it is a heartbeat. */
export interface AppendRequest {
  readonly type: 'append';
  readonly epoch: number;
  readonly prevIndex: number;
  readonly prevEpoch: number;
  readonly entries: readonly Entry[];
  readonly commitIndex: number;
  /** The leader's epoch history. It is sent until the leader has found where the logs match. */
  readonly epochs?: readonly EpochStart[] | undefined;
}
export interface AppendResponse {
  readonly type: 'append';
  readonly epoch: number;
  readonly success: boolean;
  /** On success: the last index that matches the leader's log and is durable on the follower. */
  readonly matchIndex: number;
  /**
   * If the append was rejected: the index of the follower's last entry that may match the leader's log (see
   * `LogView.lastAtOrBefore`).
   */
  readonly conflictIndex: number;
  readonly conflictEpoch: number;
}

/**
 * Carries a chunk of a snapshot (Raft 7). The core names the chunk by its position; the driver reads the
 * bytes from the snapshot file.
 */
export interface SnapshotRequest {
  readonly type: 'snapshot';
  readonly epoch: number;
  readonly snapshot: SnapshotMeta;
  readonly position: number;
  readonly lengthBytes: number;
  /**
   * The bytes of the snapshot chunk. The Raft core omits them from outgoing requests, and the driver reads
   * them from disk before sending. Incoming requests always have them.
   */
  readonly chunk?: Uint8Array;
}
export interface SnapshotResponse {
  readonly type: 'snapshot';
  readonly epoch: number;
  /** The position of the next chunk that the follower needs. */
  readonly nextPosition: number;
  readonly installed: boolean;
}

/** Sent by an observer to discover the leader and to register with it. */
export interface HelloRequest {
  readonly type: 'hello';
  readonly lastIndex: number;
}
export interface HelloResponse {
  readonly type: 'hello';
  readonly epoch: number;
  readonly leaderId: number | undefined;
}

/**
 * Sent by a resigning leader to make a caught-up voter start an election immediately (Raft thesis 3.10,
 * KIP-595).
 */
export interface EndEpochRequest {
  readonly type: 'endEpoch';
  readonly epoch: number;
}
interface EndEpochResponse {
  readonly type: 'endEpoch';
  readonly epoch: number;
}

export type Request = VoteRequest | AppendRequest | SnapshotRequest | HelloRequest | EndEpochRequest;
export type Response = VoteResponse | AppendResponse | SnapshotResponse | HelloResponse | EndEpochResponse;

// --- Inputs ------------------------------------------------------------------------------------------------

export type Input =
  /** The deadline returned by `deadlineMs()` has passed. */
  | { readonly kind: 'tick' }
  /** A request from another replica; exactly one reply effect with this token follows. */
  | {
      readonly kind: 'request';
      readonly from: ReplicaKey;
      readonly request: Request;
      readonly token: number;
    }
  /** The response to a request from this core. `request` must be the same object as in the send effect. */
  | {
      readonly kind: 'response';
      readonly from: ReplicaKey;
      readonly request: Request;
      readonly response: Response;
    }
  /**
   * A request failed: the connection was refused, it timed out, or the response was an error. `isRunning` is
   * set in the last case, for example if the replica is still opening its log.
   */
  | {
      readonly kind: 'failed';
      readonly to: ReplicaKey;
      readonly request: Request;
      readonly isRunning?: boolean;
    }
  /** A persist effect is durable. `epoch`, `index` and `generation` are copied from that effect. */
  | {
      readonly kind: 'persisted';
      readonly epoch: number;
      readonly index: number;
      readonly generation: number;
    }
  /** The state machine proposes an entry; allowed while `canPropose`. */
  | { readonly kind: 'propose'; readonly payload: Uint8Array }
  /** An operator changes the voters. `checkVoterChange` must have allowed the change as of `checkedMs`. */
  | { readonly kind: 'changeVoters'; readonly change: VoterChange; readonly checkedMs: number }
  /** The applied entries have changed the cluster's feature level. */
  | { readonly kind: 'featureLevel'; readonly level: number }
  /** Requests a leadership confirmation. The result is a `confirmed` effect with the same token. */
  | { readonly kind: 'confirm'; readonly token: number }
  /**
   * Makes the leader replicate its pending proposals. All proposals from one event loop iteration are sent
   * together.
   */
  | { readonly kind: 'flush' }
  /** The driver made a snapshot of the applied state durable. */
  | { readonly kind: 'snapshotSaved'; readonly snapshot: SnapshotMeta }
  /**
   * A hint that the process of node `id` is down. If that node is the leader, a pre-vote starts early. A
   * wrong hint is harmless, because voters that still hear from the leader reject the pre-vote.
   */
  | { readonly kind: 'unreachable'; readonly id: number }
  /** This node is shutting down. A leader transfers leadership first. */
  | { readonly kind: 'resign'; readonly reason?: string };

// --- Effects -----------------------------------------------------------------------------------------------

/**
 * Data for the driver to write in order and then confirm with a `persisted` input. An entry at an existing
 * index replaces that entry and all later ones. A `snapshot` replaces the whole log.
 */
export interface PersistEffect {
  readonly kind: 'persist';
  readonly hardState: HardState | undefined;
  readonly snapshot: { readonly meta: SnapshotMeta; readonly bytes: Uint8Array } | undefined;
  readonly entries: readonly Entry[];
  readonly epoch: number;
  readonly index: number;
  readonly generation: number;
}

export type Effect =
  | PersistEffect
  /**
   * Sends a request to another replica. With `afterSync`, the request waits until all earlier writes
   * (`persist` effects) are durable.
   */
  | { readonly kind: 'send'; readonly to: ReplicaKey; readonly request: Request; readonly afterSync: boolean }
  | {
      readonly kind: 'reply';
      readonly token: number;
      readonly response: Response;
      readonly afterSync: boolean;
    }
  /** Replaces the state machine's state with the contents of a snapshot. */
  | { readonly kind: 'restore'; readonly snapshot: SnapshotMeta; readonly bytes: Uint8Array }
  /** Applies the committed `entries` to the state machine, in order. */
  | { readonly kind: 'apply'; readonly entries: readonly Entry[] }
  /** The no-op of this epoch is committed and applied, so the state machine may now act as leader. */
  | { readonly kind: 'leading'; readonly epoch: number; readonly index: number }
  | { readonly kind: 'notLeading' }
  /** The result of a `confirm` input: whether this node was still the leader when the input arrived. */
  | { readonly kind: 'confirmed'; readonly token: number; readonly isLeader: boolean }
  /** The log was compacted up to `index`, so WAL files without later entries may be deleted. */
  | { readonly kind: 'compacted'; readonly index: number }
  /** A replica lacks entries that it had acknowledged to this leader. */
  | {
      readonly kind: 'lostEntries';
      readonly replicaId: number;
      readonly hadConfirmed: number;
      readonly lastIndex: number;
    }
  /** A message for the process's logger. */
  | { readonly kind: 'note'; readonly fields: object; readonly message: string };

export type Role =
  'follower' | 'prospective' | 'candidate' | 'leader' | 'observer' | 'resigned' | 'unattached';

/**
 * How far a node's log can be relied on in an election. Raft assumes that a disk keeps what it has synced, but a
 * node cannot tell whether its disk was restored from an older copy while it was stopped.
 *
 * - `lost`: the node started without its log. It neither votes nor campaigns.
 * - `unconfirmed`: the node has started. A pre-vote that depends on it first hears the other voters.
 * - `confirmed`: since its start, the node has caught up with a leader's commit index, or has been the leader.
 */
export type LogTrust = 'lost' | 'unconfirmed' | 'confirmed';

export interface RaftLimits {
  /** The minimum election timeout. The actual timeout is random, up to `electionTimeoutMsMax`. */
  readonly electionTimeoutMs: number;
  readonly electionTimeoutMsMax: number;
  readonly heartbeatMs: number;
  /** A leader resigns after this long without responses from a majority (check-quorum, Raft thesis 6.2). */
  readonly checkQuorumMs: number;
  /** The initial backoff after a failed election. It doubles up to the election timeout. */
  readonly electionRetryMs: number;
  /** A request without a response is considered lost after this time. */
  readonly requestTimeoutMs: number;
  readonly appendBytesMax: number;
  readonly appendsInFlightMax: number;
  readonly snapshotChunkBytes: number;
  readonly snapshotBytesMax: number;
  /**
   * The number of log entries kept in memory even though a snapshot covers them, so that a slightly lagging
   * follower can catch up without a snapshot transfer.
   */
  readonly trailingEntries: number;
  readonly observersMax: number;
  /** The leader removes an observer that has not responded for this long. */
  readonly observerTimeoutMs: number;
  /** The timeout of a leadership transfer. */
  readonly handoverTimeoutMs: number;
  readonly votersMax: number;
  /** The maximum lag, in entries, at which an observer may become a voter. */
  readonly voterLagEntriesMax: number;
  /**
   * A voter that has not responded for this long is replaced automatically if its node has rejoined as an
   * observer with a new directory id. With Infinity, an operator must replace it.
   */
  readonly wipedVoterTimeoutMs: number;
}

export const DEFAULT_RAFT_LIMITS: RaftLimits = {
  electionTimeoutMs: 1000,
  electionTimeoutMsMax: 2000,
  heartbeatMs: 250,
  checkQuorumMs: 1000,
  electionRetryMs: 100,
  requestTimeoutMs: 1000,
  appendBytesMax: 1024 * 1024,
  appendsInFlightMax: 8,
  snapshotChunkBytes: 1024 * 1024,
  snapshotBytesMax: 256 * 1024 * 1024,
  trailingEntries: 1000,
  observersMax: 1000,
  observerTimeoutMs: 3000,
  handoverTimeoutMs: 1000,
  votersMax: 15,
  voterLagEntriesMax: 100,
  wipedVoterTimeoutMs: Number.POSITIVE_INFINITY,
};
