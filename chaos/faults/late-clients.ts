import * as fc from 'fast-check';
import { faultKind } from './fault.ts';
import { aTarget } from './target.ts';

/** Like `lateRequests`, but for requests from clients to a node. */
export const lateClients = faultKind({
  kind: 'lateClients',
  weight: 1,
  params: fc.record({ target: aTarget, givesUpMs: fc.constantFrom<number[]>(100, 500, 1100) }),
  strike: ({ target, givesUpMs }, { workloads, world, resolve }) => {
    const { name } = resolve(target).machine;
    const stranded = workloads.machineNames.map((client) => world.network.strand(client, name));
    world.schedule(givesUpMs, 'give up', () => {
      for (const { giveUp } of stranded) giveUp();
    });
    return () => {
      for (const { arrive } of stranded) arrive();
    };
  },
});
