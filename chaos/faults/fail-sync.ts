import * as fc from 'fast-check';
import { faultKind } from './fault.ts';
import { aTarget } from './target.ts';

/**
 * Fails the next fsync. The node must exit (ATC'20) and is restarted later. After ENOSPC on a partition log
 * it may keep running, but must not assume that retrying the fsync makes the data durable.
 */
export const failSync = faultKind({
  kind: 'failSync',
  weight: 1,
  params: fc.record({ target: aTarget, code: fc.constant<'EIO' | 'ENOSPC'>('EIO') }),
  strike: ({ target, code }, on) => {
    const path = code === 'ENOSPC' ? { path: '0.log' } : {};
    on.resolve(target).machine.disk.inject({ operation: 'sync', code, ...path });
    return () => on.restartAll();
  },
});
