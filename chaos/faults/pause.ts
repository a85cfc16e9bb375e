import * as fc from 'fast-check';
import { faultKind, HELD_BACK } from './fault.ts';
import { aTarget } from './target.ts';

/** Pauses a node's process while its clocks keep running. */
export const pause = faultKind({
  kind: 'pause',
  weight: 3,
  params: fc.record({ target: aTarget }),
  strike: ({ target }, on) => {
    const { machine } = on.resolve(target);
    if (!machine.running || machine.paused) return HELD_BACK;
    machine.pause();
    return () => {
      if (machine.paused) machine.resume();
    };
  },
});
