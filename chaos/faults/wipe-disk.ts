import * as fc from 'fast-check';
import { faultKind, HELD_BACK } from './fault.ts';
import { aTarget } from './target.ts';
import { isWhole } from './whole.ts';

/** Restarts a machine with an empty disk, provided that all data is fully replicated. */
export const wipeDisk = faultKind({
  kind: 'wipeDisk',
  weight: 2,
  params: fc.record({ target: aTarget }),
  strike: ({ target }, on) => {
    const member = on.resolve(target);
    if (!isWhole(on)) return HELD_BACK;
    on.cluster.wipe(member);
    return () => {
      if (!member.machine.running) on.cluster.start(member);
    };
  },
});
