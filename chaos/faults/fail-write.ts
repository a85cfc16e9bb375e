import * as fc from 'fast-check';
import { faultKind } from './fault.ts';
import { aLog, aTarget } from './target.ts';

/** Fails the next write to the Raft log or a partition log. The node must exit and is restarted later. */
export const failWrite = faultKind({
  kind: 'failWrite',
  weight: 1,
  params: fc.record({ target: aTarget, log: aLog }),
  strike: ({ target, log }, on) => {
    const end = on.resolve(target).machine.disk.inject({ operation: 'write', code: 'EIO', path: `/${log}/` });
    return () => {
      end();
      on.restartAll();
    };
  },
});
