import type { Entry, Voter } from '../../src/core/cluster/raft/types.ts';
import { Vote, type VoteRequest, type VoteResponse } from '../../src/core/protocol/messages/vote.ts';
import type { OdradekNode } from '../../src/node/odradek-node.ts';
import type { ClusterNode } from '../cluster/sim-cluster.ts';
import type { Invariant } from './invariant.ts';
import { InvariantViolation } from './violation.ts';

interface CommittedSet {
  readonly index: number;
  readonly keys: ReadonlySet<string>;
}

const keyOf = ({ id, directoryId }: Voter): string => `${id}:${directoryId}`;
const keysOf = (voters: readonly Voter[]): ReadonlySet<string> => new Set(voters.map(keyOf));

/**
 * Checks the invariants of voter changes (Raft thesis chapter 4, KIP-853):
 * - Consecutive committed voter sets differ by at most one voter, as do the leader's set and the last
 *   committed one.
 * - A leader has votes from a majority of its voter set, matched by directory id.
 * - Committed entries are on the disks of a majority of the current voters.
 * - A node that knows of its own removal is not elected.
 */
export class VotersWatch implements Invariant {
  readonly #guard: (check: () => void) => void;
  /** For each epoch, maps each voter to the candidate that it voted for. */
  readonly #votes = new Map<number, Map<string, string>>();
  #newestEpoch = 0;
  #leaderSet: readonly Voter[] | undefined;
  #committed: CommittedSet | undefined;
  #lastIndex = 0;
  #lastEpoch = 0;
  /** Stopping nodes still complete and acknowledge writes in flight, but no longer update their Raft state. */
  readonly #stopped = new WeakSet<OdradekNode['raft']>();
  readonly #members = new Map<number, ClusterNode>();

  /** @param guard Runs a check and defers its error, which the node's code might otherwise catch. */
  constructor(guard: (check: () => void) => void) {
    this.#guard = guard;
  }

  attach(member: ClusterNode, node: OdradekNode): void {
    const { store, raft } = node;
    this.#members.set(member.id, member);
    const stop = raft.stop.bind(raft);
    raft.stop = () => {
      this.#stopped.add(raft);
      return stop();
    };
    const apply = store.apply.bind(store);
    store.apply = (entries) => {
      this.#guard(() => this.#applied(node, entries as readonly Entry[]));
      apply(entries);
    };
    const handle = raft.handle.bind(raft);
    const vote = async (request: VoteRequest) => {
      const response = (await handle(Vote, request)) as VoteResponse;
      this.#voted(member, request, response);
      return response;
    };
    raft.handle = (api, body) => (api.key === Vote.key ? vote(body as VoteRequest) : handle(api, body));
  }

  onRecovered(): void {
    this.#committed = undefined;
  }

  check(member: ClusterNode, node: OdradekNode): void {
    const { role, epoch, voters } = node.raft;
    if (role !== 'leader' || epoch < this.#newestEpoch) return;
    const isNew = epoch > this.#newestEpoch;
    if (isNew) {
      this.#newestEpoch = epoch;
      this.#elected(member, node);
    }
    if (voters === this.#leaderSet) return;
    this.#leaderSet = voters;
    this.#oneOpenChange(node);
    if (!isNew) this.#afterItsFirstCommit(node);
  }

  /**
   * Checks that a leader commits an entry of its own epoch before it changes the voters. Otherwise two
   * leaders could have disjoint majorities (Ongaro 2015).
   */
  #afterItsFirstCommit({ raft }: OdradekNode): void {
    if (this.#lastEpoch >= raft.epoch) return;
    const what = `epoch ${raft.epoch}, the newest committed entry is of epoch ${this.#lastEpoch}`;
    throw new InvariantViolation('voters changed before the epoch committed an entry', what);
  }

  /** Checks that the leader has at most one uncommitted voter change. */
  #oneOpenChange({ raft }: OdradekNode): void {
    const keys = keysOf(raft.voters);
    const { changed, text } = difference(this.#committed?.keys ?? keys, keys);
    if (changed > 1)
      throw new InvariantViolation('two uncommitted voter changes', `epoch ${raft.epoch}: ${text}`);
  }

  #voted(member: ClusterNode, request: VoteRequest, { voteGranted, epoch }: VoteResponse): void {
    if (request.preVote || !voteGranted) return;
    const votes = this.#votes.get(epoch) ?? new Map<string, string>();
    this.#votes.set(epoch, votes);
    const candidate = `${request.candidateId}:${request.candidateDirectoryId}`;
    votes.set(`${member.id}:${request.voterDirectoryId}`, candidate);
  }

  #elected({ id }: ClusterNode, { raft, directoryId }: OdradekNode): void {
    const self = `${id}:${directoryId}`;
    const votes = this.#votes.get(raft.epoch);
    const set = [...keysOf(raft.voters)];
    const given = set.filter((voter) => voter === self || votes?.get(voter) === self);
    if (given.length <= set.length / 2) {
      const count = `${self} leads epoch ${raft.epoch} by the votes of ${given} of ${set}`;
      throw new InvariantViolation('elected without a majority of the voters', count);
    }
    const committed = this.#committed;
    if (committed && raft.commitIndex >= committed.index && ![...committed.keys, ...set].includes(self)) {
      const what = `${self} leads epoch ${raft.epoch}, and knew that ${[...committed.keys]} vote`;
      throw new InvariantViolation('a removed voter was elected', what);
    }
  }

  #applied(node: OdradekNode, entries: readonly Entry[]): void {
    const news = entries.filter(({ index }) => index > this.#lastIndex);
    if (news.length === 0) return;
    for (const { index, epoch, voterSet } of news) {
      this.#lastIndex = index;
      this.#lastEpoch = epoch;
      if (voterSet) this.#committedSet(index, voterSet.voters);
    }
    if (node.raft.role === 'leader') this.#requireMajority(node, this.#lastIndex);
  }

  #committedSet(index: number, voters: readonly Voter[]): void {
    const keys = keysOf(voters);
    const before = this.#committed?.keys;
    this.#committed = { index, keys };
    if (!before) return;
    const { changed, text } = difference(before, keys);
    if (changed > 1)
      throw new InvariantViolation('more than one voter changed at once', `entry ${index} ${text}`);
  }

  /** Checks that a majority has synced the entry. Voters that are down or stopping are assumed to have it. */
  #requireMajority({ raft }: OdradekNode, index: number): void {
    const lacking = raft.voters.filter((voter) => {
      const node = this.#members.get(voter.id)?.node;
      if (node === undefined || this.#stopped.has(node.raft)) return false;
      return node.directoryId !== voter.directoryId || syncedIndexOf(node, voter.id) < index;
    });
    if (lacking.length < raft.voters.length / 2) return;
    const who = `entry ${index} in epoch ${raft.epoch}; ${lacking.map(keyOf)} of ${raft.voters.map(keyOf)} lack it`;
    throw new InvariantViolation('committed without a majority of the voters', who);
  }
}

function difference(before: ReadonlySet<string>, after: ReadonlySet<string>) {
  const added = [...after].filter((key) => !before.has(key));
  const removed = [...before].filter((key) => !after.has(key));
  return { changed: added.length + removed.length, text: `adds ${added} and removes ${removed}` };
}

/** Returns the index up to which a node has its log on its disk. */
function syncedIndexOf({ raft, directoryId }: OdradekNode, id: number): number {
  const quorum = raft.describe();
  const replicas = quorum ? [...quorum.voters, ...quorum.observers] : [];
  const own = replicas.find((each) => each.id === id && each.directoryId === directoryId);
  return own?.matchIndex ?? Number.POSITIVE_INFINITY;
}
