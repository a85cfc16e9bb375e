import { describe, expect, it } from 'vitest';
import { LogView } from '../../../../src/core/cluster/raft/log-view.ts';
import { DEFAULT_RAFT_LIMITS } from '../../../../src/core/cluster/raft/types.ts';
import {
  append,
  entry,
  find,
  followersOf,
  leaderOf,
  lone,
  request,
  settled,
  voterSet,
} from './support/steps.ts';

describe('replication (Raft 5.3, 5.4.2)', () => {
  it('notifies a deposed leader before applying the entries of its successor', () => {
    const sim = settled();
    const old = sim.replica(leaderOf(sim));
    sim.propose(old.key.id, 'never sent');
    const { core } = old;
    // Pause the old leader, so that it learns of its successor through entries committed in the meantime.
    old.core = undefined;
    expect(sim.run(5000, () => sim.leaders()[0]?.core?.canPropose ?? false)).toBe(true);
    sim.propose(leaderOf(sim));
    sim.run(500);
    old.core = core;
    sim.run(500);
    expect(old.applied).toEqual(sim.replica(leaderOf(sim)).applied);
  });

  it('does not mark rewritten entries as synced after two truncations (append ABA)', () => {
    const core = lone();
    const first = find(request(core, 2, append(1, 0, 0, [entry(1, 1), entry(2, 1)])), 'persist');
    const second = find(request(core, 3, append(2, 0, 0, [entry(1, 2)])), 'persist');
    // The leader of epoch 3 sends the original entries of epoch 1 again.
    const third = find(request(core, 2, append(3, 0, 0, [entry(1, 1), entry(2, 1)])), 'persist');
    const done = ({ epoch, index, generation }: typeof first) =>
      core.step({ kind: 'persisted', epoch, index, generation }, 1);
    done(first);
    expect(core.state.log.syncedIndex).toBe(0);
    done(second);
    expect(core.state.log.syncedIndex).toBe(0);
    done(third);
    expect(core.state.log.syncedIndex).toBe(2);
  });

  it('skips a whole conflicting epoch per round trip', () => {
    const leader = new LogView(
      { index: 0, epoch: 0, voterSet },
      [1, 1, 1, 4, 4, 5, 5, 6, 6, 6].map((e, i) => entry(i + 1, e)),
    );
    const follower = new LogView(
      { index: 0, epoch: 0, voterSet },
      [1, 1, 1, 2, 2, 2, 3, 3, 3, 3, 3].map((e, i) => entry(i + 1, e)),
    );
    // As in Raft figure 7 (f), the leader first probes index 10 with epoch 6.
    const hint = follower.lastAtOrBefore(10, 6);
    expect(hint).toEqual({ index: 10, epoch: 3 });
    expect(leader.lastAtOrBefore(hint.index, hint.epoch)).toEqual({ index: 3, epoch: 1 });
  });

  it('crashes rather than replace a committed entry', () => {
    const core = lone([entry(1, 1), entry(2, 1)]);
    request(core, 2, append(1, 2, 1, [], 2));
    expect(core.state.commitIndex).toBe(2);
    expect(() => request(core, 3, append(2, 1, 1, [entry(2, 2)]))).toThrow(/committed entry 2/);
  });

  it('crashes rather than install a snapshot of a log that lacks a committed entry', () => {
    const core = lone([entry(1, 1), entry(2, 1)]);
    request(core, 2, append(1, 2, 1, [], 2));
    const epochs = [{ epoch: 2, index: 2, nonce: 7 }];
    const snapshot = { index: 50, epoch: 2, sizeBytes: 0, crc: 0, voterSet: { ...voterSet, epochs } };
    const message = { type: 'snapshot', epoch: 2, snapshot, position: 0, lengthBytes: 0 } as const;
    expect(() => request(core, 3, message)).toThrow(/committed entry 2/);
  });

  it('does not repeat a vote, because a twin of the candidate could be asking', () => {
    const core = lone();
    const vote = {
      type: 'vote',
      preVote: false,
      epoch: 1,
      lastIndex: 0,
      lastEpoch: 0,
      transfer: false,
    } as const;
    expect(find(request(core, 2, vote), 'reply').response).toMatchObject({ granted: true });
    expect(find(request(core, 2, vote), 'reply').response).toMatchObject({ granted: false });
  });

  it('crashes if it sees two leaders in one epoch', () => {
    const core = lone();
    request(core, 2, append(1, 0, 0, []));
    expect(() => request(core, 3, append(1, 0, 0, []))).toThrow(/two leaders in epoch 1/);
  });

  it('pipelines appends within the in-flight and size limits', () => {
    const sim = settled(3);
    const leader = leaderOf(sim);
    let inFlightMax = 0;
    sim.delayMs = 30;
    for (let n = 0; n < 200; n++) {
      sim.propose(leader);
      sim.run(1);
      for (const progress of sim.state(leader).replicas.values()) {
        inFlightMax = Math.max(inFlightMax, progress.inFlight.size);
      }
    }
    expect(inFlightMax).toBeGreaterThanOrEqual(DEFAULT_RAFT_LIMITS.appendsInFlightMax);
    expect(inFlightMax).toBeLessThanOrEqual(DEFAULT_RAFT_LIMITS.appendsInFlightMax + 8);
    expect(sim.run(2000, () => sim.checks.committed.length >= 200)).toBe(true);
  });
});

describe('a replica that loses synced entries', () => {
  it('catches up again, and the leader logs the loss', () => {
    const sim = settled();
    const [victim = 0] = followersOf(sim);
    const { durable } = sim.replica(victim);
    sim.crash(victim);
    durable.entries.splice(-2);
    sim.start(victim);
    const caughtUp = () => sim.replica(victim).applied.index >= sim.checks.committed.length;
    expect(sim.run(5000, caughtUp), sim.notes.slice(-20).join('\n')).toBe(true);
    expect(sim.notes.some((note) => note.includes('lost metadata log entries'))).toBe(true);
  });
});

describe('snapshots (Raft 7)', () => {
  it('recovers the same state from a snapshot at every index (KAFKA-14618, 17713, 14238)', () => {
    for (let at = 1; at <= 8; at++) {
      const sim = settled();
      const id = followersOf(sim)[0] ?? 0;
      while (sim.replica(id).applied.index < at + 3) {
        sim.propose(leaderOf(sim));
        sim.run(20);
        if (sim.replica(id).applied.index === at) sim.saveSnapshot(sim.replica(id));
      }
      sim.run(500);
      const before = sim.replica(id).applied;
      sim.crash(id);
      sim.start(id);
      expect(sim.run(3000, () => sim.replica(id).applied.index >= before.index)).toBe(true);
      sim.run(1000);
      expect(sim.replica(id).applied).toEqual(sim.replica(leaderOf(sim)).applied);
    }
  });

  it('sends a snapshot in chunks to a lagging replica despite lost messages', () => {
    const sim = settled(3, { snapshotEvery: 10, observers: 1 });
    const late = followersOf(sim)[0] ?? 0;
    sim.crash(late);
    for (let n = 0; n < 60; n++) {
      sim.propose(leaderOf(sim));
      sim.run(20);
    }
    sim.lossRatio = 0.2;
    sim.start(late);
    const caughtUp = () => sim.replica(late).applied.index >= 60;
    expect(sim.run(30_000, caughtUp), sim.notes.slice(-20).join('\n')).toBe(true);
    expect(sim.notes.some((note) => note.includes(` ${late} Installing a snapshot`))).toBe(true);
  });
});

describe('observers', () => {
  it('follow a new leader promptly, even if voters reported the dead leader in the meantime', () => {
    for (let seed = 1; seed <= 20; seed++) {
      const sim = settled(3, { seed, observers: 1 });
      const old = leaderOf(sim);
      sim.isolate(old);
      const hasSuccessor = () => sim.leaders().some(({ key }) => key.id !== old);
      expect(sim.run(10_000, hasSuccessor)).toBe(true);
      expect(sim.run(400, () => ![old, undefined].includes(sim.state(4).leaderId))).toBe(true);
    }
  });
});
