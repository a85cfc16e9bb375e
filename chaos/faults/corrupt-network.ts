import * as fc from 'fast-check';
import { faultKind, HELD_BACK } from './fault.ts';

/** From this feature level on, every message between nodes has a checksum. */
const CHECKED_SINCE = 3;

/** Corrupts messages in transit with a given probability. TCP's 16-bit checksum sometimes misses such errors. */
export const corruptNetwork = faultKind({
  kind: 'corruptNetwork',
  weight: 1,
  params: fc.record({ corruptRate: fc.constantFrom<number[]>(0.001, 0.01, 0.1) }),
  strike: (conditions, on) =>
    on.image().catalogueLevel < CHECKED_SINCE ? HELD_BACK : on.world.network.disturb(conditions),
});
