import { assert } from '../../platform/assert.ts';
import { type Entry, isSame, type ReplicaKey, type Voter, type VoterSet } from './types.ts';

export const isIn = (set: VoterSet, replica: ReplicaKey): boolean =>
  set.voters.some((voter) => isSame(voter, replica));

interface IndexedVoterSet {
  /** The index of the entry or snapshot that contains the set. */
  readonly index: number;
  readonly set: VoterSet;
}

/**
 * The voter sets in a log, oldest first. The newest is in effect, committed or not (Raft thesis 4.1). This is
 * safe because only one change is pending at a time, and the majorities of two sets that differ by one voter
 * always overlap. Truncating the log reverts uncommitted sets.
 */
export class VoterSets {
  #sets: IndexedVoterSet[];

  constructor(base: { readonly index: number; readonly voterSet: VoterSet }) {
    this.#sets = [{ index: base.index, set: base.voterSet }];
  }

  get current(): VoterSet {
    return this.#last.set;
  }

  /** The index of the entry that contains the current set. */
  get currentIndex(): number {
    return this.#last.index;
  }

  /** Returns the set in effect at `index`, which must not be below the snapshot. */
  at(index: number): VoterSet {
    const found = this.#sets.findLast((each) => each.index <= index) ?? this.#sets[0];
    assert(found, 'a log has a voter set');
    return found.set;
  }

  /** Returns the set in effect at `index` and all later ones. */
  since(index: number): VoterSet[] {
    const first = this.#sets.findLastIndex((each) => each.index <= index);
    return this.#sets.slice(Math.max(first, 0)).map(({ set }) => set);
  }

  append({ index, voterSet }: Entry): void {
    if (voterSet) this.#sets.push({ index, set: voterSet });
  }

  truncateAfter(index: number): void {
    while (this.#sets.length > 1 && this.#last.index > index) this.#sets.pop();
  }

  /** Forgets sets that were replaced at or before `index`. */
  compactTo(index: number): void {
    while ((this.#sets[1]?.index ?? Number.POSITIVE_INFINITY) <= index) this.#sets.shift();
  }

  get #last(): IndexedVoterSet {
    const last = this.#sets.at(-1);
    assert(last, 'a log has a voter set');
    return last;
  }
}

const encoder = new TextEncoder();
const decoder = new TextDecoder();

/**
 * Encodes a voter set for the wire and the WAL. It uses JSON for readability, since voter sets are small and
 * rare.
 */
export const encodeVoterSet = ({ voters, vacant, epochs }: VoterSet): Uint8Array =>
  encoder.encode(JSON.stringify({ voters: voters.map(plain), vacant: vacant.map(plain), epochs }));

export const decodeVoterSet = (bytes: Uint8Array): VoterSet => JSON.parse(decoder.decode(bytes));

const plain = ({ id, directoryId, endpoint }: Voter) => ({ id, directoryId, endpoint });
