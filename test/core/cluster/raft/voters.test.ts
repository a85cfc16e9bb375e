import { describe, expect, it } from 'vitest';
import { SimWorld } from '../../../../chaos/sim/world.ts';
import { LogView } from '../../../../src/core/cluster/raft/log-view.ts';
import type {
  Entry,
  Input,
  ReplicaKey,
  VoterChange,
  VoterSet,
} from '../../../../src/core/cluster/raft/types.ts';
import { DEFAULT_RAFT_LIMITS, keyOf, type RaftLimits } from '../../../../src/core/cluster/raft/types.ts';
import { VoterAdmin } from '../../../../src/core/cluster/raft/voter-admin.ts';
import { QuorumSim } from './support/quorum-sim.ts';

function settled(voters: number, observers: number, limits: Partial<RaftLimits> = {}): QuorumSim {
  const sim = new QuorumSim({ seed: 1, voters, observers, limits });
  expect(sim.run(5000, () => sim.leaders()[0]?.core?.canPropose ?? false)).toBe(true);
  sim.propose(leaderOf(sim));
  sim.run(1500);
  return sim;
}

function leaderOf(sim: QuorumSim): number {
  const leader = sim.leaders()[0];
  if (!leader) throw new Error(`no leader:\n${sim.notes.join('\n')}`);
  return leader.key.id;
}

const idsOf = (sim: QuorumSim, id: number) => sim.state(id).voters.map((voter) => voter.id);
const followersOf = (sim: QuorumSim) => idsOf(sim, leaderOf(sim)).filter((id) => id !== leaderOf(sim));
const add = (sim: QuorumSim, id: number): VoterChange => ({ kind: 'add', voter: sim.replica(id).key });
const remove = (sim: QuorumSim, id: number): VoterChange => ({ kind: 'remove', voter: sim.replica(id).key });
const rejection = (sim: QuorumSim, change: VoterChange, id = leaderOf(sim)) =>
  sim.replica(id).core?.checkVoterChange(change, sim.nowMs);

describe('adding a voter (thesis 4.1, KIP-853)', () => {
  it('requires the feature level at which all replicas support voter sets', () => {
    const sim = new QuorumSim({ seed: 1, voters: 3, observers: 1, featureLevel: 2 });
    sim.run(3000);
    const leader = leaderOf(sim);
    const before = sim.state(leader).log.lastIndex;
    expect(rejection(sim, add(sim, 4))).toBe('levelTooLow');
    sim.crash(leader);
    expect(sim.run(10_000, () => sim.leaders().some(({ core }) => core?.canPropose))).toBe(true);
    const { log } = sim.state(leaderOf(sim));
    expect(log.epochAt(before + 1)).toBeGreaterThan(log.epochAt(before) ?? 0);
    expect(log.slice(before + 1, log.lastIndex).map(({ voterSet }) => voterSet)).toEqual([undefined]);
  });
});

describe('an uncommitted change', () => {
  it('is tracked with its index across truncation, compaction and snapshots', () => {
    const key = (id: number): ReplicaKey => ({ id, directoryId: `disk-${id}` });
    const set = (...ids: number[]): VoterSet => ({ voters: ids.map(key), vacant: [] });
    const entry = (index: number, voterSet?: VoterSet): Entry => ({
      index,
      epoch: 1,
      payload: new Uint8Array(0),
      voterSet,
    });
    const log = new LogView({ index: 0, epoch: 0, voterSet: set(1) }, [entry(1), entry(2, set(1, 2))]);
    log.append([entry(3), entry(4, set(1, 2, 3))]);
    expect([log.voterSet, log.voterSetIndex, log.voterSetAt(3)]).toEqual([set(1, 2, 3), 4, set(1, 2)]);
    log.truncateAfter(3);
    expect([log.voterSet, log.voterSetIndex]).toEqual([set(1, 2), 2]);
    log.truncateAfter(1);
    expect(log.voterSet).toEqual(set(1));
    log.append([entry(2, set(1, 3))]);
    log.compactTo(2);
    expect([log.voterSet, log.voterSetAt(2)]).toEqual([set(1, 3), set(1, 3)]);
    log.reset({ index: 9, epoch: 2, voterSet: set(4) });
    expect([log.voterSet, log.voterSetIndex]).toEqual([set(4), 9]);
  });
});

describe('a wiped voter', () => {
  it('is added back by the next leader if the first one fails after removing it', () => {
    const sim = settled(5, 0, { wipedVoterTimeoutMs: 2000 });
    const wiped = followersOf(sim)[0] ?? 0;
    sim.wipe(wiped);
    sim.start(wiped);
    const isVacant = () => sim.leaders().some(({ core }) => core?.state.log.voterSet.vacant.length === 1);
    expect(sim.run(10_000, isVacant)).toBe(true);
    sim.run(10);
    sim.crash(leaderOf(sim));
    expect(sim.run(20_000, () => sim.state(wiped).isVoter)).toBe(true);
  });

  it('that is wiped again rejoins with its current disk, not the intermediate one', () => {
    const sim = settled(3, 0, { wipedVoterTimeoutMs: 2000 });
    const wiped = followersOf(sim)[0] ?? 0;
    const oldKey = sim.replica(wiped).key;
    sim.wipe(wiped);
    sim.start(wiped);
    // The intermediate disk has the log and still appears live when the slot becomes vacant.
    sim.run(1500);
    sim.wipe(wiped);
    sim.start(wiped);
    const slot = () => sim.state(leaderOf(sim)).voters.find(({ id }) => id === wiped);
    expect(sim.run(5000, () => slot() !== undefined && slot()?.directoryId !== oldKey.directoryId)).toBe(
      true,
    );
    expect(slot()).toMatchObject(sim.replica(wiped).key);
  });

  it('rejoins with its old disk if that disk returns, without disrupting the leader', () => {
    const sim = settled(3, 0, { wipedVoterTimeoutMs: 2000 });
    const wiped = followersOf(sim)[0] ?? 0;
    const oldKey = sim.replica(wiped).key;
    const { epoch } = sim.state(leaderOf(sim));
    const holdsSlot = () => sim.state(leaderOf(sim)).isVoterKey(sim.replica(wiped).key);
    sim.wipe(wiped);
    sim.start(wiped);
    expect(sim.run(5000, holdsSlot)).toBe(true);
    // The log on the old disk ends before the removal, so it still lists this replica as a voter.
    sim.returnDisk(oldKey);
    sim.start(wiped);
    expect(sim.state(wiped).isVoter).toBe(true);
    expect(holdsSlot()).toBe(false);
    expect(sim.run(10_000, holdsSlot)).toBe(true);
    expect(sim.state(leaderOf(sim)).epoch).toBe(epoch);
  });

  it('does not count toward a live majority once its node has rejoined with a new disk', () => {
    const sim = settled(3, 0);
    const [wiped = 0, other = 0] = followersOf(sim);
    sim.wipe(wiped);
    sim.start(wiped);
    const isBack = () => sim.state(leaderOf(sim)).replicas.has(keyOf(sim.replica(wiped).key));
    expect(sim.run(DEFAULT_RAFT_LIMITS.checkQuorumMs / 2, isBack)).toBe(true);
    expect(rejection(sim, remove(sim, other))).toBe('majoritySilent');
  });
});

it('does not report success if a successor committed a different entry at the same index', async () => {
  const sim = settled(3, 0);
  const old = sim.replica(leaderOf(sim));
  const { core } = old;
  if (!core) throw new Error('unreachable');
  sim.isolate(old.key.id);
  const world = new SimWorld({ seed: 1 });
  const { platform } = world.node('n');
  const admin = new VoterAdmin({ core, platform, input: (input) => sim.input(old, input) });
  const changed = admin.change(remove(sim, (old.key.id % 3) + 1), 60_000);
  const index = core.state.log.lastIndex;
  // The old leader installs its successor's snapshot before it next polls for the commit.
  expect(sim.run(5000, () => sim.leaders().some((each) => each !== old && each.core?.canPropose))).toBe(true);
  for (let n = 0; n < 5; n++) sim.propose(leaderOf(sim));
  sim.run(500);
  sim.saveSnapshot(sim.replica(leaderOf(sim)));
  sim.run(500);
  sim.heal();
  sim.run(3000);
  expect(core.state.log.baseIndex).toBeGreaterThan(index);
  await expect(world.settle(changed)).rejects.toMatchObject({ code: 'REQUEST_TIMED_OUT' });
});

it('applies a change that passed validation, even if a voter has timed out since', async () => {
  const sim = settled(3, 0);
  const leader = sim.replica(leaderOf(sim));
  const { core } = leader;
  const [gone = 0, other = 0] = followersOf(sim);
  const heard = core?.state.replicas.get(keyOf(sim.replica(other).key));
  if (!core || !heard) throw new Error('unreachable');
  const world = new SimWorld({ seed: 1 });
  const { platform } = world.node('n');
  // The remaining follower times out between two consecutive clock readings.
  let nowMs = heard.lastContactMs + DEFAULT_RAFT_LIMITS.checkQuorumMs - 0.5;
  const clock = { ...platform.clock, monotonicMs: () => nowMs++ };
  const input = (each: Input) => void core.step(each, clock.monotonicMs());
  const admin = new VoterAdmin({ core, platform: { ...platform, clock }, input });
  const changed = admin.change(remove(sim, gone), 100);
  expect(core.state.voters).toHaveLength(2);
  await expect(world.settle(changed)).rejects.toMatchObject({ code: 'REQUEST_TIMED_OUT' });
});
