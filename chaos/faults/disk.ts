import * as fc from 'fast-check';
import { faultKind, SKIPPED } from './fault.ts';
import { isHealthy } from './health.ts';
import { aLog, aTarget } from './target.ts';

/** Fails reads from the Raft log or the partition logs. */
export const failRead = faultKind({
  kind: 'failRead',
  weight: 1,
  params: fc.record({ target: aTarget, log: aLog, times: fc.constantFrom<number[]>(1, 4) }),
  inject: ({ target, log, times }, on) => {
    const end = on
      .resolve(target)
      .machine.disk.inject({ operation: 'read', code: 'EIO', path: `/${log}/`, times });
    return () => {
      end();
      on.restartAll();
    };
  },
});

/** Fails the next write to the Raft log or a partition log. The node must exit and is restarted later. */
export const failWrite = faultKind({
  kind: 'failWrite',
  weight: 1,
  params: fc.record({ target: aTarget, log: aLog }),
  inject: ({ target, log }, on) => {
    const end = on.resolve(target).machine.disk.inject({ operation: 'write', code: 'EIO', path: `/${log}/` });
    return () => {
      end();
      on.restartAll();
    };
  },
});

/**
 * Fails the next fsync. The node must exit (ATC'20) and is restarted later. After ENOSPC on a partition log
 * it may keep running, but must not assume that retrying the fsync makes the data durable.
 */
export const failSync = faultKind({
  kind: 'failSync',
  weight: 1,
  params: fc.record({ target: aTarget, code: fc.constant<'EIO' | 'ENOSPC'>('EIO') }),
  inject: ({ target, code }, on) => {
    const path = code === 'ENOSPC' ? { path: '0.log' } : {};
    on.resolve(target).machine.disk.inject({ operation: 'sync', code, ...path });
    return () => on.restartAll();
  },
});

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
  inject: ({ target, log, code, times }, on) => {
    const { disk } = on.resolve(target).machine;
    const end = disk.inject({ operation: 'write', code, path: `/${log}/`, times, isShort: true });
    return () => {
      end();
      on.restartAll();
    };
  },
});

/**
 * Leaves a disk with little free space, usually less than the node's reserve. A write that does not fit is
 * stored partially.
 */
export const diskFull = faultKind({
  kind: 'diskFull',
  weight: 2,
  params: fc.record({ target: aTarget, roomBytes: fc.constantFrom<number[]>(0, 700, 5000, 50_000) }),
  inject: ({ target, roomBytes }, on) => {
    const { disk } = on.resolve(target).machine;
    if (disk.capacityBytes !== Number.POSITIVE_INFINITY) return SKIPPED;
    disk.capacityBytes = disk.usedBytes + roomBytes;
    return () => {
      disk.capacityBytes = Number.POSITIVE_INFINITY;
      on.restartAll();
    };
  },
});

/** Slows down fsync on one disk. */
export const slowDisk = faultKind({
  kind: 'slowDisk',
  weight: 2,
  params: fc.record({ target: aTarget, syncMs: fc.constantFrom<number[]>(20, 200, 800) }),
  inject: ({ target, syncMs }, on) => on.resolve(target).machine.disk.disturb({ syncMs }),
});

/**
 * Slows down fsync on all disks, and with it the controller. No broker may be fenced as a result
 * (KAFKA-15019).
 */
export const slowDisks = faultKind({
  kind: 'slowDisks',
  weight: 1,
  params: fc.record({ syncMs: fc.constantFrom<number[]>(50, 400, 1500) }),
  inject: ({ syncMs }, on) => {
    const ends = on.cluster.nodes.map(({ machine }) => machine.disk.disturb({ syncMs }));
    return () => {
      for (const end of ends) end();
    };
  },
});

const TORN = { kept: 0, torn: 1 };

/** A power loss that tears all unsynced writes. Later sectors may survive while earlier ones are lost. */
export const tornWrites = faultKind({
  kind: 'tornWrites',
  weight: 2,
  params: fc.record({ target: aTarget }),
  inject: ({ target }, on) => {
    const member = on.resolve(target);
    if (!member.machine.running) return SKIPPED;
    const { disk } = member.machine;
    const { survival } = disk;
    disk.survival = TORN;
    const start = on.kill(member, 'power');
    disk.survival = survival;
    return start;
  },
});

/** Restarts a machine with an empty disk, provided that all data is fully replicated. */
export const wipeDisk = faultKind({
  kind: 'wipeDisk',
  weight: 2,
  params: fc.record({ target: aTarget }),
  inject: ({ target }, on) => {
    const member = on.resolve(target);
    if (!isHealthy(on)) return SKIPPED;
    on.cluster.wipe(member);
    return () => {
      if (!member.machine.running) on.cluster.start(member);
    };
  },
});
