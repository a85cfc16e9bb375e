/** Formats scenario traces. `3@2` is the entry at index 3 in epoch 2, and `3'` is voter 3 with a new disk. */

import type { RaftState } from '../../../../../../src/core/cluster/raft/state.ts';
import type {
  Effect,
  Entry,
  ReplicaKey,
  Request,
  Response,
  VoterSet,
} from '../../../../../../src/core/cluster/raft/types.ts';

const position = (index: number, epoch: number) => `${index}@${epoch}`;
export const votersOf = ({ voters, vacant }: VoterSet) =>
  [`voters ${namesOf(voters)}`, ...(vacant.length > 0 ? [`vacant ${namesOf(vacant)}`] : [])].join(' ');
const namesOf = (replicas: readonly ReplicaKey[]) => replicas.map(({ directoryId }) => directoryId).join(',');

/** An epoch's first entry only repeats the current voter set, so it is shown as a no-op. */
const isNoOp = (entry: Entry, previous: VoterSet) =>
  entry.payload.length === 0 && (!entry.voterSet || votersOf(entry.voterSet) === votersOf(previous));

function entryText(entry: Entry, s: Readonly<RaftState>): string {
  const content = isNoOp(entry, s.log.voterSetAt(Math.max(entry.index - 1, s.log.baseIndex)))
    ? 'no-op'
    : entry.voterSet
      ? votersOf(entry.voterSet)
      : new TextDecoder().decode(entry.payload);
  return `${position(entry.index, entry.epoch)} ${content}`;
}

export const entriesOf = (s: Readonly<RaftState>) => s.log.slice(s.log.baseIndex + 1, s.log.lastIndex);

/** A node's state before a step, used to detect changes. */
export interface Before {
  readonly status: string;
  readonly entries: readonly { readonly index: number; readonly epoch: number; readonly text: string }[];
  readonly commitIndex: number;
}

export const look = (s: Readonly<RaftState>): Before => ({
  status: statusOf(s),
  entries: entriesOf(s).map((entry) => ({ ...entry, text: entryText(entry, s) })),
  commitIndex: s.commitIndex,
});

export function statusOf({ role, epoch, leaderId }: Readonly<RaftState>): string {
  const leader =
    (role === 'follower' || role === 'observer') && leaderId !== undefined ? ` of ${leaderId}` : '';
  return `${role}${leader} in epoch ${epoch}`;
}

/** Describes the changes that a step made to a node, in the order used by the Raft paper. */
export function changesOf(before: Before, s: Readonly<RaftState>, effects: readonly Effect[]): string[] {
  const changes: string[] = [];
  if (statusOf(s) !== before.status) changes.push(statusOf(s));
  const persist = effects.find((effect) => effect.kind === 'persist');
  if (persist?.hardState?.votedFor) changes.push(`votes for ${persist.hardState.votedFor.directoryId}`);
  if (persist?.snapshot) {
    const { index, epoch } = persist.snapshot.meta;
    changes.push(`installs snapshot ${position(index, epoch)}`);
  }
  const gone = before.entries.filter(
    ({ index, epoch }) => index > s.log.baseIndex && s.log.epochAt(index) !== epoch,
  );
  if (gone.length > 0) changes.push(`drops ${gone.map(({ text }) => text).join(', ')}`);
  if (persist && persist.entries.length > 0)
    changes.push(`appends ${persist.entries.map((entry) => entryText(entry, s)).join(', ')}`);
  if (s.commitIndex > before.commitIndex) changes.push(`commits ${s.commitIndex}`);
  for (const effect of effects) {
    if (effect.kind === 'confirmed') changes.push(effect.isLeader ? 'serves the read' : 'rejects the read');
    if (effect.kind === 'lostEntries') changes.push(`reports that ${effect.replicaId} lost entries`);
    if (effect.kind === 'compacted') changes.push(`compacts its log to ${effect.index}`);
  }
  return changes;
}

export function requestText(request: Request, s: Readonly<RaftState>): string {
  switch (request.type) {
    case 'vote': {
      const name = request.preVote ? 'pre-vote?' : request.transfer ? 'transfer vote?' : 'vote?';
      return `${name} epoch ${request.epoch}, log ends ${position(request.lastIndex, request.lastEpoch)}`;
    }
    case 'append': {
      const previous = position(request.prevIndex, request.prevEpoch);
      const entries = request.entries.map(({ index, epoch }) => position(index, epoch)).join(', ');
      const what = entries ? `append ${entries} after ${previous}` : `heartbeat after ${previous}`;
      return `${what}, epoch ${request.epoch}, commit ${request.commitIndex}`;
    }
    case 'snapshot':
      return `snapshot ${position(request.snapshot.index, request.snapshot.epoch)}, epoch ${request.epoch}`;
    case 'hello':
      return `hello, log ends ${position(request.lastIndex, s.log.epochAt(request.lastIndex) ?? 0)}`;
    case 'endEpoch':
      return `end of epoch ${request.epoch}: take over`;
  }
}

export function responseText(request: Request, response: Response): string {
  switch (response.type) {
    case 'vote': {
      const name = request.type === 'vote' && request.preVote ? 'pre-vote' : 'vote';
      return `${name} ${response.granted ? 'granted' : 'rejected'}, epoch ${response.epoch}`;
    }
    case 'append':
      if (response.success) return `matches up to ${response.matchIndex}, epoch ${response.epoch}`;
      return response.conflictIndex > 0
        ? `mismatch, try ${position(response.conflictIndex, response.conflictEpoch)}, epoch ${response.epoch}`
        : `rejected, epoch ${response.epoch}`;
    case 'snapshot':
      return response.installed ? 'snapshot installed' : `snapshot from byte ${response.nextPosition}`;
    case 'hello':
      return `the leader is ${response.leaderId ?? 'unknown'}, epoch ${response.epoch}`;
    case 'endEpoch':
      return 'end of epoch heard';
  }
}
