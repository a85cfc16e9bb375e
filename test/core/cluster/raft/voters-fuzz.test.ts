import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { ReplicaKey, VoterSet } from '../../../../src/core/cluster/raft/types.ts';
import { isSame, keyOf } from '../../../../src/core/cluster/raft/types.ts';
import { runs } from '../../../runs.ts';
import { QuorumSim, type SimReplica } from './support/quorum-sim.ts';

const ELECTION_MS_MAX = 3000;
const SETTLE_MS = 400;

/** One event, with its delay after the previous event. */
const faultEvent = fc.record({
  afterMs: fc.integer({ min: 0, max: 900 }),
  kind: fc.constantFrom(
    'add',
    'add',
    'add',
    'remove',
    'remove',
    'removeLeader',
    'changeInVain',
    'changeInVain',
    'changeAndLose',
    'changeAndLose',
    'changeAndLose',
    'crash',
    'crashLeader',
    'restart',
    'restart',
    'split',
    'split',
    'isolateLeader',
    'healCuts',
    'healCuts',
    'slowDisk',
    'fastDisk',
    'resign',
    'wipe',
    'wipe',
    'calm',
    'calm',
  ),
  node: fc.nat(6),
  /** A bit mask of the nodes on the other side of a network partition. */
  side: fc.nat(127),
});
type FaultEvent = typeof faultEvent extends fc.Arbitrary<infer H> ? H : never;

const schedule = fc.record({
  seed: fc.integer(),
  voters: fc.constantFrom(1, 2, 3, 3, 4),
  observers: fc.constantFrom(1, 2, 3),
  lossRatio: fc.constantFrom(0, 0.02, 0.1),
  repeatRatio: fc.constantFrom(0, 0.1),
  delayMs: fc.constantFrom(1, 10, 60),
  snapshotEvery: fc.constantFrom(3, 10, 1000),
  limits: fc.record({
    wipedVoterTimeoutMs: fc.constantFrom(1500, 1500, Number.POSITIVE_INFINITY),
    voterLagEntriesMax: fc.constantFrom(5, 100),
  }),
  events: fc.array(faultEvent, { minLength: 5, maxLength: 60 }),
});

/** Returns whether a majority of the voters still have their disks. Otherwise the quorum is permanently lost. */
const survives = (voters: readonly ReplicaKey[], isLost: (disk: ReplicaKey) => boolean): boolean =>
  voters.filter((voter) => !isLost(voter)).length > voters.length / 2;

/**
 * True if this voter set would lose its majority without the leader being able to know. A leader considers a
 * lost disk alive until it times out or its node reappears with another directory id, and may even add it as
 * a voter until then.
 */
function isMisled(
  sim: QuorumSim,
  leader: SimReplica,
  voters: readonly ReplicaKey[],
  isLost: (disk: ReplicaKey) => boolean,
): boolean {
  if (!leader.core) return false;
  const { replicas, limits, log } = leader.core.state;
  const heard = [...replicas.values()].filter(
    ({ lastContactMs }) => sim.nowMs - lastContactMs < limits.checkQuorumMs,
  );
  const missed = heard.filter(
    ({ key, lastContactMs }) =>
      isLost(key) && heard.every((other) => other.key.id !== key.id || other.lastContactMs <= lastContactMs),
  );
  const isMissed = (disk: ReplicaKey) => missed.some(({ key }) => isSame(key, disk));
  const replacements = missed.filter(({ key }) => log.voterSet.vacant.some(({ id }) => id === key.id));
  const all = [...voters, ...replacements.map(({ key }) => key)];
  return survives(all, (disk) => isLost(disk) && !isMissed(disk)) && !survives(all, isLost);
}

function injectFault(sim: QuorumSim, { kind, node, side }: FaultEvent): void {
  const ids = [...sim.replicas.keys()];
  const id = ids[node % ids.length] ?? 1;
  const leaders = sim.leaders();
  const leader = leaders[0]?.key.id;
  const isLost = (disk: ReplicaKey) => sim.lostDisks.has(keyOf(disk));
  const remove = (from: number, voter: ReplicaKey | undefined) => {
    if (!voter) return;
    const left = sim.state(from).voters.filter((each) => !isSame(each, voter));
    if (!isMisled(sim, sim.replica(from), left, isLost)) sim.changeVoters(from, { kind: 'remove', voter });
  };
  const injectors: Record<FaultEvent['kind'], () => void> = {
    // Send the change to every node that considers itself leader, because concurrent leaders are the hard
    // case.
    add: () => {
      for (const { key } of leaders) {
        const others = ids.filter((other) => sim.state(key.id).voters.every((voter) => voter.id !== other));
        const chosen = others[node % Math.max(others.length, 1)];
        if (chosen !== undefined) sim.changeVoters(key.id, { kind: 'add', voter: sim.replica(chosen).key });
      }
    },
    remove: () => {
      for (const { key } of leaders)
        remove(
          key.id,
          sim.state(key.id).voters.find((voter) => voter.id === id),
        );
    },
    removeLeader: () => {
      if (leader !== undefined) remove(leader, sim.replica(leader).key);
    },
    // Only some nodes receive this change, so the next leader may miss it and make a conflicting one.
    changeInVain: () => {
      if (leader === undefined) return;
      for (const each of ids) if (each !== leader && (side >> each) & 1) sim.cut(leader, each);
      for (const each of ids) sim.cut(each, leader);
      injectors[side & 1 ? 'add' : 'remove']();
    },
    // Independent events rarely revert a voter set. That requires a change that no other voter receives, a new
    // leader, and a reunion before the old leader crashes.
    changeAndLose: () => {
      injectors.calm();
      sim.run(SETTLE_MS);
      // The others can elect a leader only if there are at least three voters.
      for (let added = 0; added < 2 && (sim.leaders()[0]?.core?.state.voters.length ?? 0) < 3; added++) {
        injectors.add();
        sim.run(SETTLE_MS);
      }
      const [old] = sim.leaders();
      if (!old) return;
      const { epoch, voters } = sim.state(old.key.id);
      // The old leader still receives messages, or it would fall behind and get a snapshot instead of truncating.
      for (const each of ids) sim.cut(old.key.id, each);
      // An entry in front makes the revert visible: the next epoch opens with a voter set at that index.
      sim.propose(old.key.id);
      sim.run(1);
      if (side & 1) injectors.add();
      remove(old.key.id, voters[node % voters.length]);
      sim.run(ELECTION_MS_MAX, () => sim.leaders().some(({ key }) => sim.state(key.id).epoch > epoch));
      injectors.healCuts();
      sim.run(SETTLE_MS);
    },
    crash: () => sim.crash(id),
    crashLeader: () => leader !== undefined && sim.crash(leader),
    restart: () => sim.start(id),
    split: () => {
      for (const a of ids) for (const b of ids) if (((side >> a) & 1) !== ((side >> b) & 1)) sim.cut(a, b);
    },
    isolateLeader: () => leader !== undefined && sim.isolate(leader),
    healCuts: () => sim.cuts.clear(),
    calm: () => {
      sim.cuts.clear();
      for (const each of ids) sim.start(each);
    },
    slowDisk: () => {
      sim.replica(id).syncDelayMs = 300;
    },
    fastDisk: () => {
      sim.replica(id).syncDelayMs = 0;
    },
    resign: () => sim.input(sim.replica(leader ?? id), { kind: 'resign' }),
    wipe: () => {
      const voters = leaders[0]?.core?.state.voters ?? [];
      const { key } = sim.replica(voters[node % voters.length]?.id ?? id);
      const isLostThen = (disk: ReplicaKey) => isSame(disk, key) || isLost(disk);
      const isSurvived =
        sim.voterSets().every((set) => survives(set.voters, isLostThen)) &&
        leaders.every((each) => !isMisled(sim, each, sim.state(each.key.id).voters, isLostThen));
      if (isSurvived) sim.wipe(key.id);
    },
  };
  injectors[kind]();
}

function keepProposing(sim: QuorumSim, everyMs: number): void {
  for (const { key } of sim.leaders()) {
    sim.propose(key.id);
    sim.confirm(key.id);
  }
  sim.schedule(everyMs, () => keepProposing(sim, everyMs));
}

const { VOTER_RUNS, VOTER_SEED, VOTER_PATH, VOTER_SHRINK } = process.env;

/**
 * Reports the command that reproduces a failed case. Shrinking is opt-in, because stuck runs make it last
 * minutes.
 */
function report<T>(run: fc.RunDetails<T>): void {
  if (!run.failed) return;
  const again = `VOTER_SEED=${run.seed} VOTER_PATH=${run.counterexamplePath} npx vitest run test/core/cluster/raft/voters-fuzz.test.ts`;
  const message = `Failed after ${run.numRuns} runs with ${fc.stringify(run.counterexample)}\n\nRepeat this case alone: ${again}\nMake it smaller: VOTER_SHRINK=1 ${again}`;
  throw new Error(message, { cause: run.errorInstance });
}

describe('the core under generated faults, while its voters change', () => {
  it('is safe after every event and makes progress once the faults end', async () => {
    const seen = { added: 0, removed: 0, leaderRemoved: 0, replaced: 0, reverted: 0 };
    const numRuns = Number(VOTER_RUNS ?? runs(300));
    await fc.assert(
      fc.property(schedule, ({ events, ...options }) => {
        const sim = new QuorumSim(options);
        keepProposing(sim, 37);
        sim.run(1500);
        for (const next of events) {
          sim.run(next.afterMs);
          injectFault(sim, next);
        }
        sim.heal();
        const goal = sim.checks.committed.length + 5;
        const replaces = options.limits.wipedVoterTimeoutMs !== Number.POSITIVE_INFINITY;
        const hasNoLostVoters = ({ voters, vacant }: VoterSet) =>
          vacant.length === 0 && voters.every((voter) => !sim.lostDisks.has(keyOf(voter)));
        const settled = () =>
          sim.leaders().length === 1 &&
          sim.leaders().every(({ core }) => core?.state.isVoter) &&
          (!replaces ||
            sim.leaders().every(({ core }) => core && hasNoLostVoters(core.state.log.voterSet))) &&
          [...sim.replicas.values()].every(
            ({ core, applied }) =>
              applied.index >= goal &&
              core &&
              core.state.log.voterSet === sim.leaders()[0]?.core?.state.log.voterSet,
          );
        expect(sim.run(60_000, settled), `stuck:\n${sim.notes.slice(-30).join('\n')}`).toBe(true);
        const noted = (text: string) => sim.notes.filter((note) => note.includes(text)).length;
        seen.added += noted('"change":"add"');
        seen.removed += noted('"change":"remove"');
        seen.leaderRemoved += noted('is no longer a voter');
        seen.replaced += noted('in place of one whose disk was wiped');
        seen.reverted += sim.checks.voterSetsReverted;
      }),
      {
        numRuns,
        endOnFailure: !VOTER_SHRINK,
        noDefaultPlugins: true,
        plugins: [() => ({ onAllRunsComplete: report })],
        ...(VOTER_SEED ? { seed: Number(VOTER_SEED) } : {}),
        ...(VOTER_PATH ? { path: VOTER_PATH } : {}),
      },
    );
    if (VOTER_PATH) return;
    // Check that the generated cases cover every situation.
    for (const [situation, count] of Object.entries(seen))
      expect(count, JSON.stringify(seen)).toBeGreaterThan(situation === 'reverted' ? 3 : numRuns / 100);
  });
});
