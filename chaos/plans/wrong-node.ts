/** Plans in which one node at a time runs, but is wrong. The workloads `retained` and `guarded` check what it destroys. */

import * as fc from 'fast-check';
import type { Fault } from '../faults/index.ts';
import { aFullOutage } from '../faults/outage.ts';
import { aFollower, aLeader, anyNode, theController } from '../faults/target.ts';
import {
  lostDirectory,
  oldDisk,
  SETTINGS,
  twin,
  WRONG_NODE_FAULTS,
  wrongClock,
  wrongConfig,
} from '../faults/wrong-node.ts';
import type { Plan, Step } from './plan.ts';
import { aPlan, aStep, kind, quickKill, rounds } from './scenario-parts.ts';

type WrongKind = (typeof WRONG_NODE_FAULTS)[number];

/** Generates a fault of this kind, with some of its parameters from other generators. */
const faultOf = (of: WrongKind, fixed: Record<string, fc.Arbitrary<unknown>> = {}): fc.Arbitrary<Fault> =>
  fc
    .tuple(of.params as fc.Arbitrary<object>, fc.record(fixed))
    .map(([params, others]) => ({ kind: of.kind, ...params, ...others }) as Fault);

/** A clock must stay wrong for over 10 s, which is how long a node distrusts a jump. */
const wrongStep = (fault: fc.Arbitrary<Fault>): fc.Arbitrary<Step> =>
  aStep([500, 3000], [3000, 16_000], fault);

const anyOf = (kinds: readonly WrongKind[]) => fc.oneof(...kinds.map((each) => faultOf(each)));

const WITNESSES = { retained: 1000 };

/** Generates two or three steps, but shrinks to none. With `minLength`, a shrunk plan would keep innocent steps. */
class TwoOrThreeSteps extends fc.Arbitrary<Step[]> {
  readonly #generated: fc.Arbitrary<Step[]>;
  readonly #shrunk: fc.Arbitrary<Step[]>;

  constructor(step: fc.Arbitrary<Step>) {
    super();
    this.#generated = fc.array(step, { minLength: 2, maxLength: 3 });
    this.#shrunk = fc.array(step, { maxLength: 3 });
  }

  generate(random: fc.Random, biasFactor: number | undefined): fc.Value<Step[]> {
    return this.#generated.generate(random, biasFactor);
  }

  canShrinkWithoutContext(value: unknown): value is Step[] {
    return this.#shrunk.canShrinkWithoutContext(value);
  }

  shrink(value: Step[], context: unknown): IteratorObject<fc.Value<Step[]>> {
    return this.#shrunk.shrink(value, context);
  }
}

/** What a random plan gains. The only copy of a partition cannot survive its disk, so such a plan keeps all disks. */
export const wrongNodes = fc.noBias(
  fc.constantFrom(false, false, false, true).chain((hasSoleCopies) =>
    fc.record({
      steps: new TwoOrThreeSteps(
        wrongStep(anyOf(hasSoleCopies ? [twin, twin, wrongClock, wrongConfig] : WRONG_NODE_FAULTS)),
      ),
      pausesMs: fc.constant({ ...WITNESSES, ...(hasSoleCopies && { soleCopies: 500 }) }),
      /** The workloads that a plan without features gains and loses. */
      basicPausesMs: fc
        .tuple(
          fc.constantFrom<Plan['pausesMs'][]>({}, { erasure: 1000, moves: 0 }),
          fc.constantFrom<Plan['pausesMs'][]>({}, { guarded: 1000, topics: 0, recreated: 0 }),
        )
        .map((all): Plan['pausesMs'] => Object.assign({ retention: 1500, compacted: 500 }, ...all)),
    }),
  ),
);

/** The keys that the coverage check requires. */
export const WRONG_NODE_COVERAGE: readonly string[] = [
  ...WRONG_NODE_FAULTS.flatMap(({ kind }) => [
    `fault: ${kind}`,
    `situation: ${kind} across a stop of all nodes`,
  ]),
  'situation: twin of a node without a vote',
  ...['retained', 'guarded', 'soleCopies', 'erasure'].map((name) => `workload: ${name}`),
];

const planOf = (steps: fc.Arbitrary<Step[]>, pausesMs: Plan['pausesMs'], nodes = [3]): fc.Arbitrary<Plan> =>
  fc
    .noBias(fc.tuple(aPlan(steps), fc.constantFrom(...nodes)))
    .map(([plan, nodes]) => ({ ...plan, nodes, pausesMs: { producers: 500, reader: 1000, ...pausesMs } }));

const TWICE = { minLength: 2, maxLength: 2 };
const twice = (fault: fc.Arbitrary<Fault>) => fc.array(aStep([500, 2000], [1, 500], fault), TWICE);

/** Gives the wrong node a chance to become the controller or a leader. */
const handover = aStep(
  [3000, 6000],
  [500, 2500],
  fc.record({ kind: kind('stop'), target: fc.oneof(theController, aLeader) }),
);
const withHandovers = (fault: fc.Arbitrary<Fault>, lengths = TWICE) =>
  rounds(fc.tuple(aStep([500, 4000], [14_000, 16_000], fault), handover, handover), lengths);

const UNDETECTED = {
  taken: kind('running'),
  directory: kind('data/log'),
  ageMs: kind(300),
  outage: fc.constant({ how: 'power', all: { stops: 'any', starts: 'first', stopGapMs: 0, startGapMs: 0 } }),
};

export const WRONG_NODE = {
  /** One clock is days or years off while leaders and controllers change. */
  wrongClocks: planOf(withHandovers(faultOf(wrongClock)), { ...WITNESSES, retention: 1000 }),
  /** A follower's clock is eight days ahead, and later the leaders shut down gracefully. */
  fastFollower: planOf(
    withHandovers(faultOf(wrongClock, { target: aFollower, days: kind(8) }), { minLength: 1, maxLength: 1 }),
    {},
  ),
  /** One node has all the wrong settings, in a cluster with ACLs. */
  wrongSettings: planOf(withHandovers(faultOf(wrongConfig, { settings: fc.constant(SETTINGS) })), {
    ...WITNESSES,
    guarded: 500,
  }).map((plan): Plan => ({ ...plan, hasLogins: true })),
  /** Like `wrongSettings`, once the committed offsets are older than the shortest possible retention. */
  shortOffsetRetention: planOf(
    withHandovers(faultOf(wrongConfig, { settings: fc.constant(['offsets']) })).map((steps) =>
      steps.map((step, index) => (index === 0 ? { ...step, afterMs: 62_000 } : step)),
    ),
    { retained: 5000, producers: 0, reader: 0 },
  ),
  /** One node loses a directory, and other nodes are killed while it recovers. */
  lostDirectories: planOf(
    rounds(fc.tuple(aStep([500, 2000], [1, 500], faultOf(lostDirectory)), quickKill(anyNode)), TWICE),
    {},
    [3, 3, 4],
  ),
  /** All nodes stop. One loses its partition logs, and starts first. */
  unmountedVolume: planOf(
    twice(
      faultOf(lostDirectory, {
        directory: kind('log'),
        outage: aFullOutage.map(({ how, all }) => ({ how, all: { ...all, starts: 'first' } })),
      }),
    ),
    {},
  ),
  /** One node returns from an older snapshot of its disk. */
  oldDisks: planOf(twice(faultOf(oldDisk)), {}, [3, 3, 4]),
  /** All nodes crash at once under load, and one returns from a snapshot of the same run, which it cannot notice. */
  undetectedOldDisk: planOf(twice(faultOf(oldDisk, UNDETECTED)), { producers: 300 }),
  /** Like `undetectedOldDisk`, but the nodes start in any order, and an operator keeps requesting preferred elections. */
  electionsWithOldDisk: planOf(
    twice(
      faultOf(oldDisk, {
        ...UNDETECTED,
        outage: aFullOutage.map(({ all }) => ({ how: 'power', all: { ...all, stopGapMs: 0 } })),
        electsPreferred: fc.constant(true),
      }),
    ),
    { producers: 300 },
  ),
  /** A second process runs with the id of a node that has the only copy of a partition. */
  twins: planOf(twice(faultOf(twin)), { soleCopies: 200 }, [3, 4, 4]),
  /** All kinds of wrong nodes in turn, with retention, compaction and an erasure deadline. */
  wrongNodes: planOf(
    rounds(fc.tuple(wrongStep(anyOf(WRONG_NODE_FAULTS)), handover), { minLength: 3, maxLength: 3 }),
    { ...WITNESSES, retention: 1000, compacted: 500, erasure: 1000 },
    [3, 3, 4],
  ),
} as const satisfies Record<string, fc.Arbitrary<Plan>>;
