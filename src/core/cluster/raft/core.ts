/**
 * The metadata quorum: Raft (Ongaro & Ousterhout 2014, and Ongaro's thesis) with pre-vote, check-quorum,
 * pipelined appends, observers and chunked snapshots. As in KRaft, a Raft term is called an epoch. This layer
 * treats entries as opaque and may import `protocol/` and `platform/`. Start reading here.
 *
 * - Pure core: `types.ts` (inputs and effects), `state.ts` (state shared by all roles), `log-view.ts` (the
 *   in-memory log), `voter-set.ts` and `voter-changes.ts` (membership), `roles.ts` (role transitions),
 *   `election.ts`, `leader.ts`, `sending.ts`, `commit.ts`, `progress.ts`, `read-index.ts` (linearizable reads),
 *   `follower.ts`, `snapshots.ts`, `epoch-history.ts` (detects a leader that lacks committed entries).
 * - Shell: `raft-node.ts` (`RaftNode`, the public class), `driver.ts` (executes effects), `wire.ts` (converts
 *   core messages to protocol messages), `bootstrap.ts` (first startup), `voter-admin.ts` (operators' voter
 *   changes), `twins.ts` (one process per voter), `describe.ts`, `metrics.ts`, `errors.ts`.
 * - Storage: `storage.ts` (group commit), `wal-format.ts`, `wal-recovery.ts`, `snapshot-file.ts`,
 *   `log-marks.ts` (the commit index, and markers for a lost or diverged log).
 */

import { assert } from '../../platform/assert.ts';
import { maybeCommit } from './commit.ts';
import {
  awaitFirstElection,
  onEndEpoch,
  onHardStateSynced,
  onUnreachable,
  onVoteRequest,
  onVoteResponse,
  onVoterDown,
  startPreVote,
} from './election.ts';
import { onAppendRequest } from './follower.ts';
import {
  leaderDeadlineMs,
  maybeTransferLeadership,
  onAppendResponse,
  onRequestFailed,
  registerObserver,
  startResigning,
  tickLeader,
} from './leader.ts';
import { adapt } from './progress.ts';
import { requestRead, settleReads } from './read-index.ts';
import { adoptEpoch, armRetryTimer, followReportedLeader } from './roles.ts';
import { broadcast } from './sending.ts';
import { onChunkFailed, onSnapshotRequest, onSnapshotResponse, onSnapshotSaved } from './snapshots.ts';
import { type RaftStart, RaftState } from './state.ts';
import {
  type Effect,
  type HelloResponse,
  type Input,
  keyOf,
  type ReplicaKey,
  type Request,
  type Response,
  type VoterChange,
  type VoterRejection,
} from './types.ts';
import {
  changeVoters,
  isRemovalCommitted,
  maybeReplaceWiped,
  maybeStartEpochHistory,
  nextVoterSet,
} from './voter-changes.ts';

export type { RaftStart } from './state.ts';

/** One replica's consensus state machine: synchronous, deterministic, without I/O. */
export class RaftCore {
  readonly #s: RaftState;

  constructor(start: RaftStart, nowMs: number) {
    this.#s = new RaftState(start);
    awaitFirstElection(this.#s, start.isCreator === true, nowMs);
  }

  /** The state, for the driver, status pages and tests to read. Only `step` may change it. */
  get state(): Readonly<RaftState> {
    return this.#s;
  }

  /** The time at which the next `tick` is due. */
  deadlineMs(): number {
    return this.#s.role === 'leader' ? leaderDeadlineMs(this.#s) : this.#s.electionDeadlineMs;
  }

  /**
   * Processes one input and returns its effects in order. Throws if an invariant is violated; the caller must
   * then crash.
   */
  step(input: Input, nowMs: number): Effect[] {
    const s = this.#s;
    switch (input.kind) {
      case 'tick':
        this.#tick(nowMs);
        break;
      case 'request':
        this.#onRequest(input.from, input.request, input.token, nowMs);
        break;
      case 'response':
        this.#onResponse(input.from, input.request, input.response, nowMs);
        break;
      case 'failed':
        if (input.request.type !== 'vote') this.#onFailed(input.to, input.request);
        else if (!input.isRunning) onVoterDown(s, input.to, input.request, nowMs);
        break;
      case 'persisted':
        s.syncedEpoch = Math.max(s.syncedEpoch, input.epoch);
        s.log.markSynced(input.index, input.generation);
        onHardStateSynced(s, nowMs);
        if (s.role === 'leader' && maybeCommit(s)) broadcast(s, nowMs);
        break;
      case 'propose':
        this.#propose(input.payload);
        break;
      case 'changeVoters':
        changeVoters(s, input.change, input.checkedMs);
        break;
      case 'featureLevel':
        s.featureLevel = input.level;
        break;
      case 'confirm':
        requestRead(s, input.token, nowMs);
        break;
      case 'flush':
        if (s.role === 'leader') broadcast(s, nowMs);
        break;
      case 'snapshotSaved':
        onSnapshotSaved(s, input.snapshot);
        break;
      case 'unreachable':
        onUnreachable(s, input.id, nowMs);
        break;
      case 'resign':
        startResigning(s, nowMs, input.reason);
        break;
    }
    if (isRemovalCommitted(s)) startResigning(s, nowMs);
    maybeReplaceWiped(s, nowMs);
    maybeStartEpochHistory(s, nowMs);
    return s.takeEffects();
  }

  #tick(nowMs: number): void {
    const s = this.#s;
    if (s.role === 'leader') {
      tickLeader(s, nowMs);
      return;
    }
    if (nowMs < s.electionDeadlineMs) return;
    if (s.mayCampaign) {
      startPreVote(s, nowMs);
      // If pre-votes keep failing, this node may have been removed from the voter set without knowing it.
      // Send a `QuorumHello` request to register with the leader as an observer, so that the leader
      // replicates the entry that removed this node.
      if (s.role === 'prospective' && s.electionAttempts > 1) this.#sayHello();
      return;
    }
    this.#seekLeader(nowMs);
  }

  /**
   * Queries the peers in turn for the current leader. An observer does this when it has lost contact with the
   * leader.
   */
  #seekLeader(nowMs: number): void {
    const s = this.#s;
    if (s.leaderId !== undefined)
      s.note('No contact with a leader; querying the voters', { leaderId: s.leaderId });
    s.leaderId = undefined;
    s.leaderContactMs = Number.NEGATIVE_INFINITY;
    armRetryTimer(s, nowMs);
    this.#sayHello();
  }

  #sayHello(): void {
    const s = this.#s;
    // Query the voters from the configuration (`seeds`) as well as those in the local log. If the log is far
    // behind, every voter that it lists may have been replaced since.
    const seeds = s.seeds.filter(({ id }) => s.voters.every((voter) => voter.id !== id));
    const others = [...s.voters, ...seeds].filter(({ id }) => id !== s.self.id);
    const peer = others[s.helloTurn++ % Math.max(others.length, 1)];
    if (peer) s.send(peer, { type: 'hello', lastIndex: s.log.lastIndex }, { afterSync: false });
  }

  #propose(payload: Uint8Array): void {
    const s = this.#s;
    assert(this.canPropose, 'only an active leader is given proposals', { role: s.role, epoch: s.epoch });
    s.log.append([{ index: s.log.lastIndex + 1, epoch: s.epoch, payload }]);
    s.needsFlush = true;
  }

  /** Returns the reason why this voter change would be rejected now, or undefined if it is allowed. */
  checkVoterChange(change: VoterChange, nowMs: number): VoterRejection | undefined {
    const next = nextVoterSet(this.#s, change, nowMs);
    return typeof next === 'string' ? next : undefined;
  }

  /**
   * True if new entries may be proposed: this node is the leader, has committed the no-op entry that starts
   * its epoch, and is not transferring leadership.
   */
  get canPropose(): boolean {
    return this.#s.noOpCommitted && this.#s.resignDeadlineMs === Number.POSITIVE_INFINITY;
  }

  /**
   * True while a snapshot is being sent to a live replica. The caller then postpones new snapshots, which
   * would delete the one being sent and the log entries after it. A slow replica would have to restart its
   * transfer and might never catch up.
   */
  isSendingSnapshot(nowMs: number): boolean {
    const { replicas, limits } = this.#s;
    for (const { transfer, lastContactMs } of replicas.values()) {
      if (transfer && nowMs < lastContactMs + limits.observerTimeoutMs) return true;
    }
    return false;
  }

  #onRequest(from: ReplicaKey, request: Request, token: number, nowMs: number): void {
    const s = this.#s;
    switch (request.type) {
      case 'vote':
        onVoteRequest(s, from, request, token, nowMs);
        return;
      case 'append':
        onAppendRequest(s, from, request, token, nowMs);
        return;
      case 'snapshot':
        onSnapshotRequest(s, from, request, token, nowMs);
        return;
      case 'endEpoch':
        onEndEpoch(s, from, request, token, nowMs);
        return;
      case 'hello': {
        if (s.role === 'leader') registerObserver(s, from, request, nowMs);
        const response: HelloResponse = { type: 'hello', epoch: s.epoch, leaderId: s.leaderId };
        s.reply(token, response, { afterSync: false });
        return;
      }
    }
  }

  #onResponse(from: ReplicaKey, request: Request, response: Response, nowMs: number): void {
    const s = this.#s;
    if (request.type === 'vote') {
      if (response.type === 'vote') onVoteResponse(s, from, request, response, nowMs);
      return;
    }
    if (response.type === 'hello') {
      this.#onHelloResponse(from, response, nowMs);
      return;
    }
    if (response.epoch > s.epoch) {
      adoptEpoch(s, response.epoch, nowMs);
      return;
    }
    // Ignore responses to requests from an earlier epoch.
    if (s.role !== 'leader' || request.type === 'hello' || request.epoch !== s.epoch) return;
    const progress = s.replicas.get(keyOf(from));
    if (!progress) return;
    progress.lastContactMs = nowMs;
    const sent = progress.inFlight.get(request);
    if (progress.inFlight.delete(request)) adapt(progress, request, true);
    if (sent) progress.respondedRound = Math.max(progress.respondedRound, sent.round);
    if (request.type === 'append' && response.type === 'append') {
      onAppendResponse(s, progress, request, response, sent?.matchIndex, nowMs);
    } else if (request.type === 'snapshot' && response.type === 'snapshot') {
      onSnapshotResponse(s, progress, request, response, nowMs);
      if (maybeCommit(s)) broadcast(s, nowMs);
    }
    settleReads(s, nowMs);
    if (s.resignDeadlineMs !== Number.POSITIVE_INFINITY && request.type !== 'endEpoch')
      maybeTransferLeadership(s, nowMs);
  }

  /**
   * Handles a leader discovery (`QuorumHello`) response by registering with the leader that it names.
   *
   * An observer accepts that leader immediately instead of waiting for its first append. The leader may be
   * unable to send one, because it may learn a new node's address only when the node registers as a broker.
   */
  #onHelloResponse(from: ReplicaKey, response: HelloResponse, nowMs: number): void {
    const s = this.#s;
    if (s.leaderId !== undefined || response.epoch < s.epoch) return;
    if (response.leaderId === undefined || response.leaderId === s.self.id) return;
    // If the local log is behind, its voter set may not list the leader, so the leader's directory id is
    // unknown. An empty id is sufficient, because `QuorumHello` requests are addressed by node id only.
    const known = s.voters.find((voter) => voter.id === response.leaderId);
    const leader = known ?? { id: response.leaderId, directoryId: '' };
    if (!s.isVoter) {
      adoptEpoch(s, response.epoch, nowMs);
      followReportedLeader(s, leader.id, nowMs);
    }
    if (leader.id !== from.id)
      s.send(leader, { type: 'hello', lastIndex: s.log.lastIndex }, { afterSync: false });
  }

  #onFailed(to: ReplicaKey, request: Request): void {
    const s = this.#s;
    if (s.role !== 'leader') return;
    const progress = s.replicas.get(keyOf(to));
    if (!progress) return;
    onRequestFailed(s, progress, request);
    if (request.type === 'snapshot') onChunkFailed(s, progress);
  }
}
