import { expect } from 'vitest';
import { RaftCore } from '../../../../../src/core/cluster/raft/core.ts';
import type { Effect, Entry, ReplicaKey, Request } from '../../../../../src/core/cluster/raft/types.ts';
import { DEFAULT_RAFT_LIMITS } from '../../../../../src/core/cluster/raft/types.ts';
import { QuorumSim } from './quorum-sim.ts';

/** Creates a quorum with an elected leader and a few committed entries. */
export function settled(
  voters = 3,
  options: { seed?: number; observers?: number; snapshotEvery?: number } = {},
): QuorumSim {
  const sim = new QuorumSim({ seed: 1, voters, ...options });
  expect(sim.run(5000, () => sim.leaders()[0]?.core?.canPropose ?? false)).toBe(true);
  for (let n = 0; n < 3; n++) sim.propose(leaderOf(sim));
  sim.run(500);
  return sim;
}

export function leaderOf(sim: QuorumSim): number {
  const leader = sim.leaders()[0];
  if (!leader) throw new Error(`no leader:\n${sim.notes.join('\n')}`);
  return leader.key.id;
}

export const followersOf = (sim: QuorumSim) =>
  sim.voters.map((voter) => voter.id).filter((id) => id !== leaderOf(sim));
export const electionsStarted = (sim: QuorumSim) =>
  sim.notes.filter((note) => note.includes('Starting an election')).length;

const key = (id: number): ReplicaKey => ({ id, directoryId: `disk-${id}` });
export const entry = (index: number, epoch: number): Entry => ({
  index,
  epoch,
  payload: new Uint8Array([index, epoch]),
});

export const voterSet = { voters: [key(1), key(2), key(3)], vacant: [] };

/** Creates the core of voter 1 in a quorum of three. The test supplies all its inputs. */
export function lone(entries: Entry[] = [], epoch = entries.at(-1)?.epoch ?? 0): RaftCore {
  const start = {
    self: key(1),
    hardState: { epoch, votedFor: undefined },
    snapshot: { index: 0, epoch: 0, sizeBytes: 0, crc: 0, voterSet },
    entries,
    limits: DEFAULT_RAFT_LIMITS,
    randomSeed: 1,
  };
  return new RaftCore(start, 0);
}

export const request = (core: RaftCore, from: number, message: Request, nowMs = 0): Effect[] =>
  core.step({ kind: 'request', from: key(from), request: message, token: 1 }, nowMs);

export const append = (
  epoch: number,
  prevIndex: number,
  prevEpoch: number,
  entries: Entry[],
  commitIndex = 0,
): Request => ({
  type: 'append',
  epoch,
  prevIndex,
  prevEpoch,
  entries,
  commitIndex,
});

export function find<K extends Effect['kind']>(effects: Effect[], kind: K): Extract<Effect, { kind: K }> {
  const found = effects.find((effect): effect is Extract<Effect, { kind: K }> => effect.kind === kind);
  if (!found) throw new Error(`no ${kind} among ${effects.map((effect) => effect.kind).join(', ')}`);
  return found;
}
