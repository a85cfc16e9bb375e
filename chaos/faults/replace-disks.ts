import * as fc from 'fast-check';
import type { ClusterNode } from '../cluster/sim-cluster.ts';
import { InvariantViolation } from '../invariants/violation.ts';
import { type FaultContext, faultKind, HELD_BACK } from './fault.ts';
import { isWhole } from './whole.ts';

const PROBE_INTERVAL_MS = 200;

/**
 * A rolling disk replacement as an orchestrator does it: one node after the other gets an empty disk, and only `/insyncz`
 * decides when it is the next one's turn. Its weight is 0, because the probe knows nothing of the damage that other faults
 * do to disks: the scenario `replacedDisks` chooses the faults that go with it.
 */
export const replaceDisks = faultKind({
  kind: 'replaceDisks',
  weight: 0,
  params: fc.record({ firstIndex: fc.nat({ max: 2 }) }),
  strike: ({ firstIndex }, on) => {
    const { world, cluster } = on;
    if (!isWhole(on)) return HELD_BACK;
    let isOver = false;
    const roll = async (): Promise<void> => {
      for (let turn = firstIndex; !isOver; turn++) {
        const member = cluster.member(1 + (turn % cluster.nodes.length));
        cluster.wipe(member);
        cluster.start(member);
        do await new Promise<void>((resolve) => world.schedule(PROBE_INTERVAL_MS, 'probe', resolve));
        while (!isOver && !(await areAllInSync(on)));
        if (!isOver) mustVote(member);
      }
    };
    roll().catch((error: unknown) =>
      world.schedule(0, 'failed disk replacement', () => {
        throw error;
      }),
    );
    return () => {
      isOver = true;
    };
  },
});

async function areAllInSync({ world, cluster }: FaultContext): Promise<boolean> {
  const probes = cluster.nodes.map(({ machine, node }) =>
    world.network.http(machine.name, node?.port ?? 0, { url: '/insyncz' }).then(
      ({ status }) => status === 200,
      () => false,
    ),
  );
  return (await Promise.all(probes)).every(Boolean);
}

function mustVote({ id, node }: ClusterNode): void {
  if (!node?.raft.isVoter)
    throw new InvariantViolation('in sync without a vote', `node ${id} passed /insyncz`);
}
