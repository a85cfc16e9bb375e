import { crc32 } from 'node:zlib';
import type { MetadataImage } from '../../src/core/cluster/metadata/image.ts';
import type { RequestOf } from '../../src/core/protocol/api.ts';
import { AppendEntries } from '../../src/core/protocol/messages/append-entries.ts';
import { Vote, type VoteRequest, type VoteResponse } from '../../src/core/protocol/messages/vote.ts';
import type { OdradekNode } from '../../src/node/odradek-node.ts';
import type { ClusterNode } from '../cluster/sim-cluster.ts';
import type { Invariant } from './invariant.ts';
import { InvariantViolation } from './violation.ts';

interface CommittedEntry {
  readonly index: number;
  readonly epoch: number;
  readonly payload: Uint8Array;
}

/** The last observed Raft state of one process. */
interface Seen {
  readonly incarnation: number;
  epoch: number;
  commitIndex: number;
}

/**
 * Checks the safety properties of Raft:
 * - Each epoch has at most one leader, and each voter votes at most once per epoch.
 * - A leader commits only entries of its own epoch by counting replicas.
 * - All nodes commit the same entries.
 * - The epoch and the commit index of a running process never decrease.
 */
export class QuorumWatch implements Invariant {
  /** The leader of each epoch, as `node/incarnation`, since a restarted leader must not resume its epoch (KAFKA-10527). */
  readonly #leaders = new Map<number, string>();
  readonly #votes = new Map<string, string>();
  readonly #committed = new Map<number, { readonly epoch: number; readonly sum: number }>();
  #lastIndex = 0;
  readonly #seen = new Map<number, Seen>();
  readonly #onEntry: (entry: CommittedEntry) => void;
  readonly #guard: (check: () => void) => void;

  /**
   * @param onEntry Called once for every committed entry, in order.
   * @param guard Runs a check and defers its error, which the node's code might otherwise catch.
   */
  constructor(onEntry: (entry: CommittedEntry) => void, guard: (check: () => void) => void) {
    this.#onEntry = onEntry;
    this.#guard = guard;
  }

  get committedCount(): number {
    return this.#committed.size;
  }

  /** Returns true if a log that ends at this epoch and index has every committed entry. */
  isComplete(lastEpoch: number, lastIndex: number): boolean {
    return lastEpoch >= (this.#committed.get(this.#lastIndex)?.epoch ?? 0) && lastIndex >= this.#lastIndex;
  }

  onRecovered({ index }: MetadataImage): void {
    this.#lastIndex = index;
  }

  attach(member: ClusterNode, node: OdradekNode): void {
    const { store, raft } = node;
    const apply = store.apply.bind(store);
    store.apply = (entries) => {
      this.#guard(() => this.#applied(member, node, entries as readonly CommittedEntry[]));
      apply(entries);
    };
    const handle = raft.handle.bind(raft);
    const vote = async (request: VoteRequest) => {
      const response = (await handle(Vote, request)) as VoteResponse;
      this.#guard(() => this.#voted(member, request, response));
      return response;
    };
    raft.handle = (api, body) => {
      if (api.key === Vote.key) return vote(body as VoteRequest);
      if (api.key === AppendEntries.key)
        this.#guard(() => this.#heardLeader(body as RequestOf<typeof AppendEntries>));
      return handle(api, body);
    };
  }

  check(member: ClusterNode, { raft }: OdradekNode): void {
    const { number } = member.machine.incarnation;
    let seen = this.#seen.get(member.id);
    if (seen?.incarnation !== number) {
      seen = { incarnation: number, epoch: 0, commitIndex: 0 };
      this.#seen.set(member.id, seen);
    }
    const { epoch, commitIndex, role } = raft;
    if (epoch === seen.epoch && commitIndex === seen.commitIndex && role !== 'leader') return;
    if (epoch < seen.epoch) {
      throw new InvariantViolation('quorum epoch goes back', `node ${member.id}: ${seen.epoch} to ${epoch}`);
    }
    if (commitIndex < seen.commitIndex) {
      const change = `${seen.commitIndex} to ${commitIndex}`;
      throw new InvariantViolation('commit index goes back', `node ${member.id}: ${change}`);
    }
    seen.epoch = epoch;
    seen.commitIndex = commitIndex;
    if (role === 'leader') this.#leads(epoch, `${member.id}/${number}`);
  }

  #leads(epoch: number, who: string): void {
    const other = this.#leaders.get(epoch);
    if (other === undefined) this.#leaders.set(epoch, who);
    else if (other !== who) {
      throw new InvariantViolation('two quorum leaders in one epoch', `epoch ${epoch}: ${other} and ${who}`);
    }
  }

  #heardLeader({ leaderId, leaderEpoch }: RequestOf<typeof AppendEntries>): void {
    const known = this.#leaders.get(leaderEpoch);
    if (known === undefined || known.startsWith(`${leaderId}/`)) return;
    const who = `epoch ${leaderEpoch}: ${known} and node ${leaderId}`;
    throw new InvariantViolation('two quorum leaders in one epoch', who);
  }

  #voted(member: ClusterNode, request: VoteRequest, { voteGranted, epoch }: VoteResponse): void {
    if (request.preVote) return;
    // A candidate has voted for itself.
    const candidate = `${request.candidateId}:${request.candidateDirectoryId}`;
    this.#gaveVote(candidate, request.candidateEpoch, candidate);
    if (voteGranted) this.#gaveVote(`${member.id}:${request.voterDirectoryId}`, epoch, candidate);
  }

  /** Records a vote. A voter is identified by node id and directory id, so a wiped node is a new voter. */
  #gaveVote(voter: string, epoch: number, candidate: string): void {
    const key = `${voter} ${epoch}`;
    const before = this.#votes.get(key);
    if (before === undefined) this.#votes.set(key, candidate);
    else if (before !== candidate) {
      const votes = `${voter} voted for ${before} and ${candidate} in epoch ${epoch}`;
      throw new InvariantViolation('double vote', votes);
    }
  }

  #applied(member: ClusterNode, { raft }: OdradekNode, entries: readonly CommittedEntry[]): void {
    const last = entries.at(-1);
    if (last !== undefined && raft.role === 'leader' && last.epoch !== raft.epoch) {
      const what = `the leader of epoch ${raft.epoch} committed up to ${last.index}, of epoch ${last.epoch}`;
      throw new InvariantViolation('old epoch committed by counting', `node ${member.id}: ${what}`);
    }
    for (const entry of entries) this.#compare(member, entry);
  }

  #compare(member: ClusterNode, entry: CommittedEntry): void {
    const { index, epoch, payload } = entry;
    const sum = crc32(payload);
    const known = this.#committed.get(index);
    if (known === undefined) {
      if (index !== this.#lastIndex + 1) {
        const gap = `node ${member.id} applied ${index} after ${this.#lastIndex}`;
        throw new InvariantViolation('committed entries skipped', gap);
      }
      this.#committed.set(index, { epoch, sum });
      this.#lastIndex = index;
      this.#onEntry(entry);
    } else if (known.epoch !== epoch || known.sum !== sum) {
      const other = `node ${member.id} has entry ${index} of epoch ${epoch}, others committed that of ${known.epoch}`;
      throw new InvariantViolation('committed prefixes differ', other);
    }
  }
}
