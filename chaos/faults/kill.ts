import * as fc from 'fast-check';
import { faultKind, HELD_BACK } from './fault.ts';
import { aTarget } from './target.ts';

/** Kills a process or powers its machine off, and restarts it later. */
export const kill = faultKind({
  kind: 'kill',
  weight: 8,
  params: fc.record({ target: aTarget, how: fc.constantFrom('process', 'power') }),
  strike: ({ target, how }, on) => {
    const member = on.resolve(target);
    return member.machine.running ? on.kill(member, how) : HELD_BACK;
  },
});
