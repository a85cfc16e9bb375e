import type { Entry, ReplicaKey, Request, Response } from '../../../../../src/core/cluster/raft/types.ts';
import { keyOf } from '../../../../../src/core/cluster/raft/types.ts';
import type { SimDurable } from './durable.ts';
import type { QuorumSim, SimReplica } from './quorum-sim.ts';

/** Invariants checked after every event: those of Raft figure 3, and that acknowledged state is on disk. */
export class QuorumChecks {
  readonly #sim: QuorumSim;
  readonly leaderOfEpoch = new Map<number, string>();
  /** The committed log. Each entry is copied from the first replica that committed it. */
  readonly committed: { readonly epoch: number; readonly payload: string }[] = [];
  #committedVoters: ReadonlySet<string> | undefined;
  readonly #hashes = new Map<number, number>();
  readonly #votes = new Map<string, string>();
  readonly #seen = new Map<
    string,
    { epoch: number; commitIndex: number; wasLeader: boolean; voterSetIndex: number }
  >();
  /** For each leadership confirmation, by token, the newest epoch that had a leader when it was requested. */
  readonly #newestEpochAtRequest = new Map<number, number>();
  confirmations = 0;
  /** The number of times a truncation reverted a voter set. */
  voterSetsReverted = 0;

  constructor(sim: QuorumSim) {
    this.#sim = sim;
  }

  /** The number of epochs that had a leader. */
  get elections(): number {
    return this.leaderOfEpoch.size;
  }

  afterStep(replica: SimReplica): void {
    const s = replica.core?.state;
    if (!s) return;
    const who = `${keyOf(replica.key)}#${replica.incarnation}`;
    const before = this.#seen.get(who);
    if (before && s.epoch < before.epoch)
      this.#fail(`${who}: the epoch went back from ${before.epoch} to ${s.epoch}`);
    if (before && s.commitIndex < before.commitIndex) this.#fail(`${who}: the commit index went back`);
    this.#checkCommitted(replica);
    this.#checkVoterSet(replica);
    if (before && s.log.voterSetIndex < before.voterSetIndex) this.voterSetsReverted++;
    if (s.role === 'leader') {
      const leader = this.leaderOfEpoch.get(s.epoch);
      if (leader !== undefined && leader !== who)
        this.#fail(`epoch ${s.epoch} has two leaders: ${leader} and ${who}`);
      this.leaderOfEpoch.set(s.epoch, who);
      // A candidate whose own vote was slow to sync may become leader of an epoch that is already superseded.
      const isNewest = [...this.leaderOfEpoch.keys()].every((epoch) => epoch <= s.epoch);
      const isNew = !before?.wasLeader || before.epoch !== s.epoch;
      if (isNew && isNewest) this.#checkLeaderCompleteness(replica);
    }
    if (
      s.role === 'leader' &&
      before?.wasLeader &&
      before.epoch === s.epoch &&
      s.commitIndex > before.commitIndex
    ) {
      // Raft 5.4.2: a leader may advance the commit index only to an entry of its own epoch.
      const epoch = s.log.epochAt(s.commitIndex);
      if (epoch !== s.epoch)
        this.#fail(`${who} of epoch ${s.epoch} counted entry ${s.commitIndex} of epoch ${epoch}`);
    }
    const synced = s.log.syncedIndex;
    if (synced > s.log.baseIndex && !isOnDisk(replica.durable, synced, s.log.epochAt(synced))) {
      this.#fail(`${who} takes entry ${synced} of epoch ${s.log.epochAt(synced)} for synced`);
    }
    if (s.snapshot.index < s.log.baseIndex) this.#fail(`${who}: the log was cut beyond the snapshot`);
    this.#seen.set(who, {
      epoch: s.epoch,
      commitIndex: s.commitIndex,
      wasLeader: s.role === 'leader',
      voterSetIndex: s.log.voterSetIndex,
    });
  }

  /**
   * The newest leader must use the last voter set in its log, which may differ from the committed set by at
   * most one change.
   */
  #checkVoterSet(replica: SimReplica): void {
    const s = replica.core?.state;
    if (s?.role !== 'leader' || s.epoch < Math.max(...this.leaderOfEpoch.keys())) return;
    const inLog = s.log.slice(s.log.baseIndex + 1, s.log.lastIndex).findLast(({ voterSet }) => voterSet);
    if (inLog && inLog.voterSet !== s.log.voterSet)
      this.#fail(`leader ${replica.key.id} does not go by the last voter set of its log`);
    const committed = this.#committedVoters;
    const own = new Set(s.voters.map(keyOf));
    if (!committed) return;
    const more = [...own].filter((key) => !committed.has(key)).length;
    const fewer = [...committed].filter((key) => !own.has(key)).length;
    if (more + fewer > 1)
      this.#fail(`leader ${replica.key.id} goes by ${[...own]}, and committed is ${[...committed]}`);
  }

  /** Checks that each committed entry is the same on all replicas and is on disk on a majority of the voters. */
  #checkCommitted(replica: SimReplica): void {
    const s = replica.core?.state;
    if (!s) return;
    for (let index = this.committed.length + 1; index <= s.commitIndex; index++) {
      const [entry] = s.log.slice(index, index);
      if (!entry) throw new Error('unreachable');
      // Use the voter set from before this step, because the step may have appended a new set after the
      // commit.
      const before = this.#seen.get(`${keyOf(replica.key)}#${replica.incarnation}`);
      this.#checkDurable(entry, s.log.voterSetAt(before?.voterSetIndex ?? s.log.voterSetIndex).voters);
      if (entry.voterSet) this.#committedVoters = new Set(entry.voterSet.voters.map(keyOf));
      this.committed.push({ epoch: entry.epoch, payload: textOf(entry) });
    }
  }

  /** The majority is computed from the voter set of the leader that committed the entry. */
  #checkDurable(entry: Entry, voters: readonly ReplicaKey[]): void {
    let holders = 0;
    for (const voter of voters) {
      const present = this.#sim.replica(voter.id);
      const isPresent = keyOf(present.key) === keyOf(voter);
      const durable = isPresent ? present.durable : this.#sim.lostDisks.get(keyOf(voter));
      if (durable && isOnDisk(durable, entry.index, entry.epoch)) holders++;
    }
    if (holders < Math.floor(voters.length / 2) + 1) {
      this.#fail(`entry ${entry.index} of epoch ${entry.epoch} was committed with ${holders} copies on disk`);
    }
  }

  #checkLeaderCompleteness(replica: SimReplica): void {
    const s = replica.core?.state;
    if (!s) return;
    for (let index = s.log.baseIndex + 1; index <= this.committed.length; index++) {
      if (s.log.epochAt(index) !== this.committed[index - 1]?.epoch) {
        this.#fail(`leader ${replica.key.id} of epoch ${s.epoch} lacks committed entry ${index}`);
      }
    }
  }

  onApplied(replica: SimReplica, entry: Entry): void {
    const known = this.committed[entry.index - 1];
    if (known && (known.epoch !== entry.epoch || known.payload !== textOf(entry))) {
      this.#fail(`replica ${replica.key.id} applied another entry at ${entry.index}`);
    }
    this.onRestored(replica);
  }

  /** A state machine that considers itself leader assumes that applied entries are its own proposals. */
  onApplying(replica: SimReplica, epoch: number): void {
    if (replica.leading !== undefined && epoch > replica.leading)
      this.#fail(
        `${keyOf(replica.key)} applies what epoch ${epoch} committed, and believes to lead ${replica.leading}`,
      );
  }

  onConfirmRequested(token: number): void {
    this.#newestEpochAtRequest.set(token, Math.max(0, ...this.leaderOfEpoch.keys()));
  }

  /** A confirmed leader must have all entries that were committed when the confirmation was requested. */
  onConfirmed(replica: SimReplica, { token, isLeader }: { token: number; isLeader: boolean }): void {
    const newest = this.#newestEpochAtRequest.get(token);
    if (newest === undefined) this.#fail(`${keyOf(replica.key)} completed confirmation ${token} twice`);
    this.#newestEpochAtRequest.delete(token);
    if (!isLeader) return;
    this.confirmations++;
    const epoch = replica.core?.state.epoch ?? 0;
    if (newest > epoch)
      this.#fail(`${keyOf(replica.key)} is sure to lead in epoch ${epoch}, and epoch ${newest} had a leader`);
  }

  onRestored(replica: SimReplica): void {
    const { index, hash } = replica.applied;
    const known = this.#hashes.get(index);
    if (known !== undefined && known !== hash)
      this.#fail(`replica ${replica.key.id} has another state at ${index}`);
    this.#hashes.set(index, hash);
  }

  /** Checks that the state which a reply acknowledges is on disk. */
  onReply(voter: SimReplica, to: ReplicaKey, request: Request, response: Response): void {
    if (request.type === 'append' && response.type === 'append' && response.success) {
      const promised = request.entries.find((entry) => entry.index === response.matchIndex);
      const isKept = promised && isOnDisk(voter.durable, promised.index, promised.epoch);
      // A later leader may have overwritten the acknowledged entries within the same flush.
      const isReplaced = promised && voter.durable.hardState.epoch > request.epoch;
      if (promised && !isKept && !isReplaced) {
        this.#fail(`${keyOf(voter.key)} acknowledged entry ${promised.index} before it was on its disk`);
      }
    }
    if (request.type !== 'vote' || request.preVote || response.type !== 'vote' || !response.granted) return;
    const { hardState } = voter.durable;
    if (hardState.epoch < request.epoch || (hardState.epoch === request.epoch && !hardState.votedFor)) {
      this.#fail(`${keyOf(voter.key)} voted in epoch ${request.epoch} before that was on its disk`);
    }
    const ballot = `${keyOf(voter.key)} in epoch ${request.epoch}`;
    const before = this.#votes.get(ballot);
    if (before !== undefined && before !== keyOf(to))
      this.#fail(`${ballot} voted for ${before} and ${keyOf(to)}`);
    this.#votes.set(ballot, keyOf(to));
  }

  #fail(message: string): never {
    throw new Error(
      `${message}\nat ${this.#sim.nowMs.toFixed(1)} ms; the last notes:\n${this.#sim.notes.slice(-30).join('\n')}`,
    );
  }
}

function textOf({ payload, voterSet }: Entry): string {
  return voterSet ? JSON.stringify(voterSet) : new TextDecoder().decode(payload);
}

function isOnDisk(durable: SimDurable, index: number, epoch: number | undefined): boolean {
  if (durable.snapshot.index >= index) return true;
  return durable.entries.some((entry) => entry.index === index && entry.epoch === epoch);
}
