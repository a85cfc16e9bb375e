import * as fc from 'fast-check';
import { faultKind } from './fault.ts';
import { pair } from './target.ts';

/**
 * Holds back requests between two nodes until the sender has reconnected. The old requests then arrive after
 * newer ones, which is possible because TCP orders bytes only within one connection.
 */
export const lateRequests = faultKind({
  kind: 'lateRequests',
  weight: 1,
  params: fc.record({ between: pair, givesUpMs: fc.constantFrom<number[]>(100, 500, 1100) }),
  strike: ({ between: [from, to], givesUpMs }, { cluster, world }) => {
    const [caller, called] = [cluster.member(from).machine.name, cluster.member(to).machine.name];
    const { giveUp, arrive } = world.network.strand(caller, called);
    world.schedule(givesUpMs, 'give up', giveUp);
    return arrive;
  },
});
