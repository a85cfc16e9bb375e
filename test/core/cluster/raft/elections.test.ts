import { describe, expect, it } from 'vitest';
import { DEFAULT_RAFT_LIMITS } from '../../../../src/core/cluster/raft/types.ts';
import { electionsStarted, followersOf, leaderOf, settled } from './support/steps.ts';

describe('pre-vote and check-quorum (thesis 6.2, 9.6)', () => {
  it.each(['in', 'out'])(
    'replaces a leader within two elections if its %sbound messages are lost',
    (direction) => {
      for (let seed = 0; seed < 20; seed++) {
        const sim = settled(3, { seed });
        const old = leaderOf(sim);
        const before = electionsStarted(sim);
        for (const other of followersOf(sim))
          sim.cut(direction === 'in' ? other : old, direction === 'in' ? old : other);
        const resigned = sim.run(
          DEFAULT_RAFT_LIMITS.electionTimeoutMsMax + 200,
          () => sim.state(old).role !== 'leader',
        );
        expect(resigned).toBe(true);
        expect(sim.run(5000, () => sim.leaders().some((leader) => leader.key.id !== old))).toBe(true);
        sim.run(20_000);
        expect(electionsStarted(sim) - before, sim.notes.join('\n')).toBeLessThanOrEqual(2);
      }
    },
  );
});

describe('leaving (thesis 3.10)', () => {
  it('replaces a dead leader soon after a hint that it is down, and tolerates a wrong hint', () => {
    const sim = settled();
    const old = leaderOf(sim);
    const others = followersOf(sim);
    const before = electionsStarted(sim);
    for (const id of others) sim.input(sim.replica(id), { kind: 'unreachable', id: old });
    sim.run(5000);
    expect(sim.leaders()).toHaveLength(1);
    expect(electionsStarted(sim) - before).toBeLessThanOrEqual(2);
    const dead = leaderOf(sim);
    sim.crash(dead);
    for (const { id } of sim.voters)
      if (id !== dead) sim.input(sim.replica(id), { kind: 'unreachable', id: dead });
    expect(sim.run(500, () => sim.leaders().length === 1)).toBe(true);
  });
});
