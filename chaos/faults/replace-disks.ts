import * as fc from 'fast-check';
import type { ClusterNode } from '../cluster/sim-cluster.ts';
import { InvariantViolation } from '../invariants/violation.ts';
import { type FaultContext, faultKind, SKIPPED } from './fault.ts';
import { isHealthy } from './health.ts';

const PROBE_INTERVAL_MS = 200;

/**
 * Replaces the nodes' disks one by one and waits only for `/insyncz` in between, as an orchestrator would.
 * The weight is 0 because the probe cannot see corruption from other faults. The `replacedDisks` scenario
 * combines it with compatible faults.
 */
export const replaceDisks = faultKind({
  kind: 'replaceDisks',
  weight: 0,
  params: fc.record({ firstIndex: fc.nat({ max: 2 }) }),
  inject: ({ firstIndex }, on) => {
    const { world, cluster } = on;
    if (!isHealthy(on)) return SKIPPED;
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
