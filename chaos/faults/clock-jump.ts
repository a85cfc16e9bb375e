import * as fc from 'fast-check';
import { faultKind } from './fault.ts';
import { aTarget } from './target.ts';

/**
 * Shifts a machine's wall clock by half an hour, which keeps any two clocks within the allowed timestamp
 * skew.
 */
export const clockJump = faultKind({
  kind: 'clockJump',
  weight: 1,
  params: fc.record({ target: aTarget, offsetMs: fc.constantFrom<number[]>(-1_800_000, 1_800_000) }),
  strike: ({ target, offsetMs }, on) => {
    on.resolve(target).machine.wallOffsetMs = offsetMs;
    return undefined;
  },
});
