/** Plans with partial failures. In these, the workload `progress` checks that the cluster keeps working meanwhile. */

import * as fc from 'fast-check';
import type { Fault } from '../faults/index.ts';
import {
  closedPort,
  noEgress,
  PARTIAL_FAULTS,
  slowLookups,
  smallMtu,
  swappedAddresses,
} from '../faults/partial.ts';
import { aTarget, pair, type Target, theController } from '../faults/target.ts';
import { NORMAL_MS } from '../workloads/node/progress.ts';
import type { Plan, Step } from './plan.ts';
import { aPlan, aStep, kind, quickKill } from './scenario-parts.ts';

/** Long enough for a degraded node to be taken back twice, if that happened by mistake. */
const FAULT_MS = 35_000;

const faultOf = (of: (typeof PARTIAL_FAULTS)[number]): fc.Arbitrary<Fault> =>
  (of.params as fc.Arbitrary<object>).map((params) => ({ kind: of.kind, ...params }) as Fault);

export const aPartialFault: fc.Arbitrary<Fault> = fc.oneof(...PARTIAL_FAULTS.map(faultOf));

const first = (fault: fc.Arbitrary<Fault>, forMs = FAULT_MS): fc.Arbitrary<Step> =>
  aStep([NORMAL_MS, NORMAL_MS + 3000], [forMs, forMs], fault);

/** The fourth and fifth nodes are plain brokers. */
const planWith = (steps: (target: fc.Arbitrary<Target>) => fc.Arbitrary<Step[]>, workload = 'progress') =>
  fc.noBias(
    fc.constantFrom(3, 3, 4, 5).chain((nodes) => {
      const target = fc.oneof(aTarget, theController, fc.constant<Target>({ who: 'node', id: nodes }));
      return aPlan(steps(target)).map((plan): Plan => ({ ...plan, nodes, pausesMs: { [workload]: 250 } }));
    }),
  );

const aimed = (fault: fc.Arbitrary<Fault>): fc.Arbitrary<Plan> =>
  planWith((target) =>
    fc.tuple(first(fc.tuple(fault, target).map(([drawn, target]) => ({ ...drawn, target }) as Fault))),
  );

const ONE_FAULT = {
  closedPort: aimed(fc.oneof(faultOf(closedPort), faultOf(noEgress))),
  smallMtu: aimed(faultOf(smallMtu)),
  oneSlowDisk: aimed(
    fc.record({ kind: kind('slowDisk'), target: aTarget, syncMs: fc.constantFrom(60, 200, 800, 5000) }),
  ),
  brokenLink: planWith(() =>
    fc.tuple(first(fc.record({ kind: kind('cut'), between: pair, isOneWay: fc.boolean() }))),
  ),
  /** A node dies while the name server is slow or down. */
  slowLookups: planWith((target) =>
    fc.tuple(
      first(faultOf(slowLookups), FAULT_MS + 5000),
      aStep(
        [0, 5000],
        [FAULT_MS, FAULT_MS],
        fc.record({ kind: kind('kill'), target, how: fc.constantFrom('process', 'power') }),
      ),
    ),
  ),
  swappedAddresses: planWith(() => fc.tuple(first(faultOf(swappedAddresses), 3000))).map(
    (plan): Plan => ({ ...plan, forMs: FAULT_MS }),
  ),
};

export const oneFaultPlan: fc.Arbitrary<Plan> = fc.oneof(...Object.values(ONE_FAULT));

const aKill = (target: fc.Arbitrary<Target>): fc.Arbitrary<Fault> =>
  fc.record({ kind: kind('kill'), target, how: fc.constantFrom('process', 'power') });

const outage = (target: fc.Arbitrary<Target>): fc.Arbitrary<Step> =>
  fc
    .constantFrom(8000, FAULT_MS + 10_000)
    .chain((forMs) => aStep([500, 7000], [forMs - 6000, forMs], aKill(target)));

export const PARTIAL = {
  ...ONE_FAULT,
  /** One or two of five nodes are down for long enough to be replaced, or nearly so, while controllers restart. */
  deadNodes: fc
    .noBias(
      aPlan(
        fc
          .tuple(
            outage(fc.oneof(aTarget, theController)),
            // A second voter would end the quorum.
            outage(fc.constantFrom<Target>({ who: 'node', id: 4 }, { who: 'node', id: 5 })),
            fc.array(quickKill(theController), { maxLength: 2 }),
          )
          .map(([one, other, restarts]) => [one, other, ...restarts]),
      ),
    )
    .map(
      (plan): Plan => ({
        ...plan,
        nodes: 5,
        forMs: FAULT_MS + 5000,
        pausesMs: { producers: 250, reader: 500, replacements: 100 },
      }),
    ),
  /** Five nodes with small disks and shared racks run operations, while one is down and controllers restart. */
  operations: fc
    .noBias(
      aPlan(
        fc
          .tuple(
            fc.array(aStep([3000, 9000], [1, 500], aKill(theController)), { maxLength: 2 }),
            fc.array(aStep([3000, 9000], [2000, 14_000], aKill(aTarget)), { maxLength: 1 }),
            fc.array(aStep([3000, 9000], [1, 500], aKill(theController)), { maxLength: 2 }),
          )
          .map((steps) => steps.flat()),
      ),
    )
    .map(
      (plan): Plan => ({
        ...plan,
        nodes: 5,
        forMs: FAULT_MS + 5000,
        pausesMs: { producers: 500, reader: 1000, operations: 700 },
      }),
    ),
  /** Every disk is equally slow, so no node may be evicted. */
  equallySlow: planWith(
    () => fc.tuple(first(fc.record({ kind: kind('slowDisks'), syncMs: fc.constantFrom(30, 100, 400) }))),
    'noEviction',
  ),
} as const satisfies Record<string, fc.Arbitrary<Plan>>;
