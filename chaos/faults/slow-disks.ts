import * as fc from 'fast-check';
import { faultKind } from './fault.ts';

/**
 * Slows down fsync on all disks, and with it the controller. No broker may be fenced as a result
 * (KAFKA-15019).
 */
export const slowDisks = faultKind({
  kind: 'slowDisks',
  weight: 1,
  params: fc.record({ syncMs: fc.constantFrom<number[]>(50, 400, 1500) }),
  strike: ({ syncMs }, on) => {
    const ends = on.cluster.nodes.map(({ machine }) => machine.disk.disturb({ syncMs }));
    return () => {
      for (const end of ends) end();
    };
  },
});
