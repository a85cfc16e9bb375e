import * as fc from 'fast-check';
import { MEET_MS, untilFencedMs } from './damaged-file.ts';
import { faultKind, HELD_BACK } from './fault.ts';
import { aLog, aTarget } from './target.ts';
import { hasQuorumWithout, isWhole } from './whole.ts';

/**
 * Makes fsync report success without persisting anything, then powers the machine off. No system survives
 * this on a majority or on the last complete replica. The data is therefore lost only if all other replicas
 * have it, and is persisted otherwise.
 */
export const lyingSync = faultKind({
  kind: 'lyingSync',
  weight: 2,
  params: fc.record({ target: aTarget, log: aLog, downMs: fc.integer({ min: 1, max: 1500 }) }),
  strike: ({ target, log, downMs }, on) => {
    const member = on.resolve(target);
    if (!isWhole(on)) return HELD_BACK;
    const lie = member.machine.disk.lie(`/${log}/`);
    return () => {
      if (!isWhole(on) || !hasQuorumWithout(member, on)) return lie.end();
      const isOver = lie.expose();
      on.coverage.note('situation', 'data lost to a lying fsync');
      const start = on.kill(member, 'power');
      const offMs = downMs + untilFencedMs(log);
      on.world.schedule(offMs, 'power is back', start);
      on.world.schedule(offMs + MEET_MS, 'end of the lie', isOver);
    };
  },
});
