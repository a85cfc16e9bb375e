/**
 * Watches the installed copies of BullMQ that this process loads, such as one nested in another package. Each copy has
 * its own default backend. A copy is *switched* once that default is Odradek. Any other sends jobs to Redis unnoticed.
 */

import type * as BullMq from 'bullmq';
import { type PackageCopy, watchPackage } from '../../core/platform/process/loaded-packages.ts';
import { isSupportedPeer, PEER_RANGES, warnProcess } from '../../core/platform/process/peers.ts';

/** A loaded copy of BullMQ. Its exports are partial, because earlier versions lack some of them. */
export type Copy = PackageCopy<Partial<typeof BullMq>>;

/** The files through which a program can load BullMQ. */
const ENTRIES = /[\\/]dist[\\/]cjs[\\/](classes[\\/])?(index|queue|queue-events|worker|flow-producer)\.js$/;
const PRELOAD = 'start Node.js with --import odradek/bullmq/register, or Bun with --preload and that module';
const WARNINGS_MAX = 100;
/** The methods of BullMQ's Redis backend by which jobs enter and leave a queue. */
const JOB_METHODS = ['addJob', 'addJobs', 'addFlow', 'addJobScheduler', 'moveToActive', 'readEvents'];
const ADDING_SCRIPTS = /^add\w*Job/;

/** Warns once per subject. */
type Warn = (code: string, subject: string, problem: () => string) => void;

interface Switch {
  /** Odradek's backend factories. */
  readonly factories: WeakSet<object>;
  /** True once `warnOfRedis` has begun to watch the copies. */
  isWatching: boolean;
  /** True once `odradek/bullmq/register` has run, which switches every copy and every sandbox. */
  isRegistered: boolean;
}

const KEY = Symbol.for('odradek.bullmq');
const globals = globalThis as { [KEY]?: Switch };
globals[KEY] ??= { factories: new WeakSet(), isWatching: false, isRegistered: false };
/** The state of the whole process. It is global, because a process can load both the ESM and the CommonJS build. */
export const processSwitch: Switch = globals[KEY];

/** Calls `use` once for each copy that is loaded, now or later. */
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

/**
 * Registers an Odradek backend factory, and from the first call on watches every copy of BullMQ. It warns of copies
 * with an unsupported version, and of queues and sandboxes that still use Redis.
 */
export function warnOfRedis(factory: object): void {
  processSwitch.factories.add(factory);
  if (processSwitch.isWatching) return;
  processSwitch.isWatching = true;
  const copies: Copy[] = [];
  const warnedSubjects = new Set<string>();
  const warn: Warn = (code, subject, problem) => {
    // A program that has switched no copy passes the factory to single queues, and uses Redis on purpose for the others.
    if (warnedSubjects.has(subject) || warnedSubjects.size >= WARNINGS_MAX || !copies.some(isSwitched))
      return;
    warnedSubjects.add(subject);
    warnProcess(code, `odradek/bullmq: ${subject} ${problem()}`);
  };
  watchCopies((copy) => {
    copies.push(copy);
    checkVersion(copy);
    watchRedisBackend(copy, warn);
    watchSandboxes(copy, warn);
  });
}

/** True if the default backend of a copy is Odradek. */
const isSwitched = ({ exports }: Copy): boolean =>
  processSwitch.factories.has(exports.getDefaultBackendFactory?.() ?? {});

/** Warns when jobs enter or leave a queue through the Redis backend of a copy. */
function watchRedisBackend(copy: Copy, warn: Warn): void {
  const prototype = copy.exports.RedisQueueBackend?.prototype;
  const cause = () =>
    isSwitched(copy)
      ? `it was created before the switch, or with its own backend factory. To switch before any import runs, ${PRELOAD}`
      : `the copy of BullMQ in ${copy.directory} is not switched. To switch every copy, ${PRELOAD}`;
  const warnOfUse = ({ qualifiedName }: BullMq.IQueueBackend) => {
    // The backend of a FlowProducer has a prefix, but no queue.
    const subject = qualifiedName.endsWith(':')
      ? 'a FlowProducer'
      : `an object of the queue ${qualifiedName}`;
    warn('ODRADEK_BULLMQ_REDIS', subject, () => `still uses Redis, because ${cause()}`);
  };
  for (const method of JOB_METHODS)
    wrapMethod<BullMq.IQueueBackend>(prototype, method, (backend, proceed) => {
      warnOfUse(backend);
      return proceed();
    });
  // An `add` that began before this module was loaded has already passed those methods. It still waits for its
  // connection, so it is noticed when it runs its Lua script.
  wrapMethod<BullMq.IQueueBackend>(prototype, 'execCommand', (backend, proceed, [, script]) => {
    if (ADDING_SCRIPTS.test(`${script}`)) warnOfUse(backend);
    return proceed();
  });
}

/** Without `odradek/bullmq/register`, no Odradek code runs in a sandboxed processor, so only its parent can warn. */
function watchSandboxes({ exports }: Copy, warn: Warn): void {
  wrapMethod(exports.ChildPool?.prototype, 'retain', (_pool, proceed, [file]) => {
    if (!processSwitch.isRegistered)
      warn(
        'ODRADEK_BULLMQ_SANDBOX',
        `the sandboxed processor ${file}`,
        () =>
          `does not inherit setDefaultBackendFactory, so any queue that it opens uses Redis. To switch sandboxes too, ${PRELOAD}`,
      );
    return proceed();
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
