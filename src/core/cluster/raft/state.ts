import { assert } from '../../platform/assert.ts';
import { FEATURE_LEVEL } from '../../protocol/feature-levels.ts';
import { PROTOCOL_VERSION } from '../../protocol/protocol-version.ts';
import { RaftError } from './errors.ts';
import { type LogPosition, LogView } from './log-view.ts';
import type { Progress } from './progress.ts';
import {
  type Effect,
  type Entry,
  type HardState,
  isSame,
  type LogTrust,
  type RaftLimits,
  type ReplicaKey,
  type Request,
  type Response,
  type Role,
  type SnapshotMeta,
  type Voter,
} from './types.ts';
import { isIn } from './voter-set.ts';

/** The initial state of a `RaftCore`: the data recovered from disk, and the settings. */
export interface RaftStart {
  readonly self: ReplicaKey;
  /** The configured voters. They are queried for the leader in addition to the voters in the log. */
  readonly seeds?: readonly ReplicaKey[];
  readonly hardState: HardState;
  readonly snapshot: SnapshotMeta;
  readonly entries: readonly Entry[];
  readonly limits: RaftLimits;
  /** The cluster's feature level. Defaults to the highest supported level. */
  readonly featureLevel?: number;
  /** A 32-bit seed for the election timeouts. It must differ between nodes to avoid repeated split votes. */
  readonly randomSeed: number;
  /** True for the node that has just created the cluster. */
  readonly isCreator?: boolean;
  /** Defaults to `confirmed`, which suits only a log that has never had an entry. */
  readonly trust?: LogTrust;
  /** An entry that an earlier process on this disk knew to be committed. */
  readonly committed?: LogPosition | undefined;
}

/**
 * A voter's part in a pre-vote or an election. `unconfirmed` is a grant from a voter whose log is unconfirmed,
 * and `down` means that the request did not reach the voter.
 */
export type Ballot = 'granted' | 'unconfirmed' | 'rejected' | 'down';

/** The wait of a node that has won a pre-vote, but has not heard every voter agree. See `deferredUntilMs`. */
interface Deferral {
  readonly sinceMs: number;
  /** The last time that the node had a majority. */
  lastMs: number;
  wasRejected: boolean;
}

/** A snapshot that is being received. */
export interface IncomingSnapshot {
  readonly meta: SnapshotMeta;
  readonly chunks: Uint8Array[];
  receivedBytes: number;
}

/**
 * The state shared by all Raft roles. The protocol rules are in the other files of the core. This class only
 * collects the changes to persist and the messages to send during a step.
 */
export class RaftState {
  readonly self: ReplicaKey;
  readonly seeds: readonly ReplicaKey[];
  readonly limits: RaftLimits;
  readonly log: LogView;
  /** Identifies this process in the epochs that it leads. */
  readonly nonce: number;

  trust: LogTrust;
  role: Role;
  epoch: number;
  votedFor: ReplicaKey | undefined;
  leaderId: number | undefined;
  commitIndex: number;
  appliedIndex: number;
  snapshot: SnapshotMeta;
  featureLevel: number;

  /** The highest epoch that this node has fsynced as part of Raft's persistent state (epoch and vote). */
  syncedEpoch: number;
  /** The time of the last contact with the current leader, or -Infinity if there is none. */
  leaderContactMs = Number.NEGATIVE_INFINITY;
  /** The last leader other than this node, in any epoch, and the time of the last contact with it. */
  lastLeader: { readonly id: number; readonly contactMs: number } | undefined;
  /** The time at which a non-leader sends its next pre-vote or leader discovery request (`QuorumHello`). */
  electionDeadlineMs = Number.POSITIVE_INFINITY;
  /** The number of consecutive failed attempts to elect or find a leader. It determines the election backoff. */
  electionAttempts = 0;
  /**
   * The number of remaining pre-vote attempts that use a short delay instead of the usual backoff. It is set
   * when the leader is reported unreachable, and when this node creates the cluster.
   */
  hintedAttempts = 0;
  /** The votes received in the current pre-vote or election, by replica key. */
  votes = new Map<string, Ballot>();
  deferral: Deferral | undefined;

  /**
   * The replication progress of the other replicas, keyed by node id and directory id. Only a leader uses the
   * fields from here to `wipedCheckedMs`.
   */
  replicas = new Map<string, Progress>();
  epochStartIndex = 0;
  /** True once an entry of this epoch is committed. Only then is the leader's commit index up to date. */
  noOpCommitted = false;
  needsFlush = false;
  /** The number of the current round of heartbeats that confirm leadership for reads (see `read-index.ts`). */
  round = 0;
  /** The reads that are waiting for a majority to confirm this node's leadership (ReadIndex), oldest first. */
  pendingReads: { readonly token: number; readonly round: number }[] = [];
  /** The deadline of the leadership transfer in progress, or Infinity. */
  resignDeadlineMs = Number.POSITIVE_INFINITY;
  transferRequestedMs = Number.NEGATIVE_INFINITY;
  wipedCheckedMs = Number.NEGATIVE_INFINITY;

  incoming: IncomingSnapshot | undefined;
  received: { readonly meta: SnapshotMeta; readonly bytes: Uint8Array } | undefined;
  helloTurn = 0;

  /** The epoch for which the state machine was last notified of leadership. */
  #reportedLeading: number | undefined;
  /** The commit index of an earlier process. Entries up to it are applied only once a leader confirms them. */
  readonly #formerCommitIndex: number;
  #hardStateChanged = false;
  #outbox: Effect[] = [];
  #random: number;

  constructor(start: RaftStart) {
    this.self = start.self;
    this.seeds = start.seeds ?? [];
    this.limits = start.limits;
    this.log = new LogView(start.snapshot, start.entries);
    this.epoch = start.hardState.epoch;
    this.syncedEpoch = this.epoch;
    this.votedFor = start.hardState.votedFor;
    this.snapshot = start.snapshot;
    this.featureLevel = start.featureLevel ?? PROTOCOL_VERSION;
    this.commitIndex = start.snapshot.index;
    this.appliedIndex = start.snapshot.index;
    this.#random = start.randomSeed >>> 0;
    this.nonce = this.#random;
    this.trust = start.trust ?? 'confirmed';
    const { committed } = start;
    this.#formerCommitIndex =
      committed && this.log.epochAt(committed.index) === committed.epoch ? committed.index : 0;
    if (this.log.lastEpoch > this.epoch) {
      throw new RaftError(
        'RAFT_LOG_CORRUPT',
        `the metadata log ends in epoch ${this.log.lastEpoch}, above the hard state's ${this.epoch}`,
      );
    }
    // A node that voted for itself may have been this epoch's leader, and the restart may have lost entries
    // that it had replicated but not fsynced. Leading the same epoch again could put different entries at
    // those indexes, so it restarts as `resigned` and must win a new epoch (KAFKA-10527).
    const ledOnce = this.votedFor !== undefined && isSame(this.votedFor, this.self);
    this.role = this.isVoter ? (ledOnce ? 'resigned' : 'unattached') : 'observer';
  }

  /** Returns a number in [0, 1) (mulberry32). It comes from a seed, so that a run can be replayed. */
  random(): number {
    this.#random = (this.#random + 0x6d2b79f5) >>> 0;
    let t = this.#random;
    t = Math.imul(t ^ (t >>> 15), t | 1);
    t ^= t + Math.imul(t ^ (t >>> 7), t | 61);
    return ((t ^ (t >>> 14)) >>> 0) / 4294967296;
  }

  between(lowMs: number, highMs: number): number {
    return lowMs + this.random() * (highMs - lowMs);
  }

  /**
   * The newest voter set in the log. It takes effect when it is appended, before it is committed (Raft thesis
   * 4.1).
   */
  get voters(): readonly Voter[] {
    return this.log.voterSet.voters;
  }

  get isVoter(): boolean {
    return this.isVoterKey(this.self);
  }

  /**
   * True if this node may become a candidate. That includes a voter whose removal is not known to be
   * committed, because it may have the only log that can win an election (Raft thesis 4.2.2). Such a node
   * does not count its own vote.
   */
  get mayCampaign(): boolean {
    if (this.trust === 'lost') return false;
    return this.isVoter || this.log.voterSetsSince(this.commitIndex).some((set) => isIn(set, this.self));
  }

  /**
   * True while this node is waiting to become a voter: the voter set lists or reserves its node id, but its
   * current directory id is not in the committed set. An uncommitted set is not enough, because the next
   * leader may truncate it.
   */
  get awaitsVote(): boolean {
    if (isIn(this.log.voterSetAt(this.commitIndex), this.self)) return false;
    const sets = this.log.voterSetsSince(this.commitIndex);
    return sets.some(({ voters, vacant }) => [...voters, ...vacant].some(({ id }) => id === this.self.id));
  }

  /** True if the feature level allows voter sets in log entries. Older releases would drop them. */
  get supportsVoterSets(): boolean {
    return this.featureLevel >= FEATURE_LEVEL.voterSets;
  }

  /** The last entry that this node knows to be committed, including what it knew before a restart. */
  get knownCommitIndex(): number {
    return Math.max(this.commitIndex, this.#formerCommitIndex);
  }

  get quorumSize(): number {
    return Math.floor(this.voters.length / 2) + 1;
  }

  /**
   * True once the current epoch and vote are on disk. Until then, responses must wait for the fsync, because
   * a crash could make this node forget what they reported.
   */
  get isEpochSynced(): boolean {
    return this.syncedEpoch >= this.epoch && !this.#hardStateChanged;
  }

  isSelf(replica: ReplicaKey): boolean {
    return isSame(replica, this.self);
  }

  isVoterKey(replica: ReplicaKey): boolean {
    return isIn(this.log.voterSet, replica);
  }

  /** Switches between follower and observer after the voter set in the log may have changed. */
  settleRole(): void {
    if (this.role === 'follower' || this.role === 'observer')
      this.role = this.isVoter ? 'follower' : 'observer';
  }

  setHardState(epoch: number, votedFor: ReplicaKey | undefined): void {
    assert(epoch >= this.epoch, 'the epoch never decreases', { from: this.epoch, to: epoch });
    assert(epoch > this.epoch || this.votedFor === undefined, 'a node votes once per epoch', {
      epoch,
      votedFor: this.votedFor,
    });
    this.epoch = epoch;
    this.votedFor = votedFor;
    this.#hardStateChanged = true;
  }

  setCommitIndex(index: number): void {
    const {
      commitIndex,
      log: { lastIndex },
    } = this;
    assert(index >= commitIndex && index <= lastIndex, 'the commit index advances within the log', {
      index,
      commitIndex,
      lastIndex,
    });
    this.commitIndex = index;
  }

  send(to: ReplicaKey, request: Request, order: { afterSync: boolean }): void {
    this.#outbox.push({ kind: 'send', to, request, afterSync: order.afterSync });
  }

  reply(token: number, response: Response, order: { afterSync: boolean }): void {
    this.#outbox.push({ kind: 'reply', token, response, afterSync: order.afterSync });
  }

  emit(effect: Effect): void {
    this.#outbox.push(effect);
  }

  note(message: string, fields: object = {}): void {
    this.#outbox.push({ kind: 'note', fields: { epoch: this.epoch, ...fields }, message });
  }

  /**
   * Returns the actions (effects) that the last input produced, in execution order. A disk write comes before
   * the effects that depend on it. A loss of leadership (`notLeading`) is reported before entries are
   * applied, because the state machine would otherwise mistake the new leader's entries for its own
   * proposals.
   */
  takeEffects(): Effect[] {
    const effects: Effect[] = [];
    const leading = this.noOpCommitted ? this.epoch : undefined;
    const leadershipChanged = leading !== this.#reportedLeading;
    if (leadershipChanged && this.#reportedLeading !== undefined) effects.push({ kind: 'notLeading' });
    this.#reportedLeading = leading;
    const entries = this.log.takeUnpersisted();
    if (this.#hardStateChanged || entries.length > 0 || this.received) {
      effects.push({
        kind: 'persist',
        hardState: this.#hardStateChanged ? { epoch: this.epoch, votedFor: this.votedFor } : undefined,
        snapshot: this.received,
        entries,
        epoch: this.epoch,
        index: this.log.lastIndex,
        generation: this.log.generation,
      });
    }
    if (this.received) {
      effects.push({ kind: 'restore', snapshot: this.received.meta, bytes: this.received.bytes });
    }
    this.#hardStateChanged = false;
    this.received = undefined;
    if (this.commitIndex > this.appliedIndex) {
      effects.push({ kind: 'apply', entries: this.log.slice(this.appliedIndex + 1, this.commitIndex) });
      this.appliedIndex = this.commitIndex;
    }
    if (leadershipChanged && leading !== undefined)
      effects.push({ kind: 'leading', epoch: leading, index: this.epochStartIndex });
    const outbox = this.#outbox;
    this.#outbox = [];
    return [...effects, ...outbox];
  }
}
