import * as fc from 'fast-check';
import { faultKind } from './fault.ts';
import { aLog, aTarget } from './target.ts';

/** Makes the next log writes store only some of their bytes and then fail, as on a full or failing disk. */
export const shortWrite = faultKind({
  kind: 'shortWrite',
  weight: 1,
  params: fc.record({
    target: aTarget,
    log: aLog,
    code: fc.constantFrom('ENOSPC', 'EIO'),
    times: fc.constantFrom<number[]>(1, 3),
  }),
  strike: ({ target, log, code, times }, on) => {
    const { disk } = on.resolve(target).machine;
    const end = disk.inject({ operation: 'write', code, path: `/${log}/`, times, isShort: true });
    return () => {
      end();
      on.restartAll();
    };
  },
});
