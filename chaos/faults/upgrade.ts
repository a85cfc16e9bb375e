import * as fc from 'fast-check';
import { faultKind, HELD_BACK } from './fault.ts';

/**
 * Stops or kills one old node and restarts it with the newest protocol version. In a run with this fault, all
 * nodes start at the oldest version.
 */
export const upgrade = faultKind({
  kind: 'upgrade',
  weight: 3,
  params: fc.record({ how: fc.constantFrom('stop', 'process', 'power') }),
  strike: ({ how }, on) => {
    const old = on.cluster.nodes.filter(({ config }) => config.catalogueVersion !== undefined);
    if (old.length === 0) return HELD_BACK;
    const member = on.random.pick(old);
    const { incarnation } = member.machine;
    member.config = {};
    if (how === 'stop') on.cluster.stop(member);
    else on.cluster.kill(member, how);
    return () => {
      // The node may still be shutting down, or another fault may have killed or restarted it.
      if (member.machine.running && member.machine.incarnation === incarnation)
        on.cluster.kill(member, 'process');
      if (!member.machine.running) on.cluster.start(member);
    };
  },
});
