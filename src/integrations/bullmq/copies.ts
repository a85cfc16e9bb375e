/** The copies of BullMQ in this process. Each has its own default backend, so jobs can go to Redis unnoticed. */

import type * as BullMq from 'bullmq';
import { type PackageCopy, watchPackage } from '../../platform/process/loaded-packages.ts';
import { isSupportedPeer, PEER_RANGES, warnProcess } from '../../platform/process/peers.ts';

/** An earlier version lacks some exports. */
export type Copy = PackageCopy<Partial<typeof BullMq>>;

const ENTRIES = /[\\/]dist[\\/]cjs[\\/](classes[\\/])?(index|queue|queue-events|worker|flow-producer)\.js$/;
const PRELOAD = 'start Node.js with --import odradek/bullmq/register, or Bun with --preload and that module';
const WARNINGS_MAX = 100;
/** The methods of BullMQ's Redis backend by which jobs enter and leave a queue. */
const REDIS_USES = ['addJob', 'addJobs', 'addFlow', 'addJobScheduler', 'moveToActive', 'readEvents'];
const ADDING_SCRIPTS = /^add\w*Job/;

interface Switch {
  readonly factories: WeakSet<object>;
  isWatching: boolean;
  isRegistered: boolean;
}

const KEY = Symbol.for('odradek.bullmq');
const globals = globalThis as { [KEY]?: Switch };
globals[KEY] ??= { factories: new WeakSet(), isWatching: false, isRegistered: false };
/** A process can load both the ES module and the CommonJS build of this file. */
export const processSwitch: Switch = globals[KEY];

export const watchCopies = (use: (copy: Copy) => void): void => watchPackage('bullmq', ENTRIES, use);

/** Replaces a method, if this version has it. `around` calls the original through `proceed`. */
export function wrapMethod<Self>(
  prototype: object | undefined,
  name: string,
  around: (self: Self, proceed: () => unknown, args: unknown[]) => unknown,
): void {
  const methods = (prototype ?? {}) as Record<string, (this: Self, ...args: unknown[]) => unknown>;
  const original = methods[name];
  if (!original) return;
  methods[name] = function (...args) {
    return around(this, () => original.apply(this, args), args);
  };
}

/** Warns of unsupported copies, and of what still uses Redis while this factory is the default of a copy. */
export function warnOfRedis(factory: object): void {
  processSwitch.factories.add(factory);
  if (processSwitch.isWatching) return;
  processSwitch.isWatching = true;
  const copies: Copy[] = [];
  const warned = new Set<string>();
  const isSwitched = ({ exports }: Copy) =>
    processSwitch.factories.has(exports.getDefaultBackendFactory?.() ?? {});
  const warn = (code: string, subject: string, problem: () => string) => {
    if (warned.has(subject) || warned.size >= WARNINGS_MAX || !copies.some(isSwitched)) return;
    warned.add(subject);
    warnProcess(code, `odradek/bullmq: ${subject} ${problem()}`);
  };
  watchCopies((copy) => {
    const { RedisQueueBackend, ChildPool } = copy.exports;
    const remedy = () =>
      isSwitched(copy)
        ? `it was created before the switch, or with its own backend factory. To switch before any import runs, ${PRELOAD}`
        : `the copy of BullMQ in ${copy.directory} is not switched. To switch every copy, ${PRELOAD}`;
    copies.push(copy);
    checkVersion(copy);
    const warnOfUse = ({ qualifiedName }: BullMq.IQueueBackend) => {
      // The backend of a FlowProducer has a prefix, but no queue.
      const subject = qualifiedName.endsWith(':')
        ? 'a FlowProducer'
        : `an object of the queue ${qualifiedName}`;
      warn('ODRADEK_BULLMQ_REDIS', subject, () => `still uses Redis, because ${remedy()}`);
    };
    for (const method of REDIS_USES)
      wrapMethod<BullMq.IQueueBackend>(RedisQueueBackend?.prototype, method, (backend, proceed) => {
        warnOfUse(backend);
        return proceed();
      });
    // An add that began before this module ran is past those methods, but still waits for its connection.
    wrapMethod<BullMq.IQueueBackend>(
      RedisQueueBackend?.prototype,
      'execCommand',
      (backend, proceed, [, script]) => {
        if (ADDING_SCRIPTS.test(`${script}`)) warnOfUse(backend);
        return proceed();
      },
    );
    // Nothing of Odradek runs in such a sandbox, so only its parent can warn.
    wrapMethod(ChildPool?.prototype, 'retain', (_pool, proceed, [file]) => {
      if (!processSwitch.isRegistered)
        warn(
          'ODRADEK_BULLMQ_SANDBOX',
          `the sandboxed processor ${file}`,
          () =>
            `does not inherit setDefaultBackendFactory, so any queue that it opens uses Redis. To switch sandboxes too, ${PRELOAD}`,
        );
      return proceed();
    });
  });
}

function checkVersion({ directory, version, exports }: Copy): void {
  if (isSupportedPeer('bullmq', version)) return;
  const effect = exports.setDefaultBackendFactory
    ? 'is not supported'
    : 'cannot be switched, so its jobs stay in Redis';
  warnProcess(
    'ODRADEK_PEER_VERSION',
    `odradek/bullmq: BullMQ ${version} in ${directory} ${effect}. Install bullmq@${PEER_RANGES.bullmq} there (docs/guides/bullmq.md#upgrade-from-bullmq-5)`,
  );
}
