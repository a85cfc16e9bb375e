/** Composes BullMQ's backend, which is one object with about a hundred methods, from its parts. */

import type { IQueueBackend, KeysMap } from 'bullmq';
import { LruMap } from '../../core/platform/lru-map.ts';
import { JOB_CALL_LIMITS } from '../../queues/protocol/messages/job-calls.ts';
import { Adding } from './adding.ts';
import type { CallOrder } from './call-order.ts';
import { Changing } from './changing.ts';
import { noRedis } from './errors.ts';
import { Listening } from './listening.ts';
import { Reading } from './reading.ts';
import { Schedulers } from './schedulers.ts';
import { QueueScope } from './scope.ts';
import { Working } from './working.ts';

const SIBLINGS_MAX = 1_000;
/** The methods that always hold later ones back. Those that add or remove jobs decide for each call. */
const SEVERAL_CALLS: readonly string[] = [
  'cleanJobsByState',
  'drain',
  'obliterate',
  'pause',
  'removeChildDependency',
  'removeQueueMetaFields',
] satisfies (keyof Changing)[];

/** The keys of a queue in Redis. BullMQ and its dashboards derive names from them. */
const KEYS = [
  '',
  'active',
  'wait',
  'waiting-children',
  'paused',
  'id',
  'delayed',
  'prioritized',
  'stalled-check',
].concat(['completed', 'failed', 'stalled', 'repeat', 'limiter', 'meta', 'events', 'pc', 'marker', 'de']);

// biome-ignore lint/suspicious/noExplicitAny: BullMQ's interface declares its listeners so
type Listener = (...args: any[]) => void;

type Methods<Part> = { [Name in keyof Part]: Part[Name] };

export function createBackend(scope: QueueScope): IQueueBackend {
  const calls = inOrder(scope.link.order, {
    ...methodsOf(new Adding(scope)),
    ...methodsOf(new Changing(scope)),
    ...methodsOf(new Reading(scope)),
    ...methodsOf(new Schedulers(scope)),
  });
  return Object.assign(
    new OdradekBackend(scope),
    calls,
    methodsOf(new Listening(scope)),
    methodsOf(new Working(scope, calls)),
  );
}

/** Makes each method wait for the operations of several calls that were started before it. */
function inOrder<Calls extends Record<string, (...args: never[]) => Promise<unknown>>>(
  order: CallOrder,
  calls: Calls,
): Calls {
  const ordered = Object.entries(calls).map(([name, method]) => {
    const start = SEVERAL_CALLS.includes(name) ? (...args: never[]) => order.hold(method(...args)) : method;
    return [name, (...args: never[]) => order.run(name, args, () => start(...args))];
  });
  return Object.fromEntries(ordered);
}

/** Returns the public methods of a part, bound to it. A part has no other public members. */
function methodsOf<Part extends object>(part: Part): Methods<Part> {
  const prototype = Object.getPrototypeOf(part);
  const names = Object.getOwnPropertyNames(prototype).filter((name) => name !== 'constructor');
  return Object.fromEntries(names.map((name) => [name, prototype[name].bind(part)])) as Methods<Part>;
}

/** The members of a backend that send no call: its names and its listeners. */
class OdradekBackend {
  readonly minimumBlockTimeout = 0.001;
  readonly maximumBlockTimeout = JOB_CALL_LIMITS.waitMs / 1_000;
  readonly qualifiedName: string;
  readonly #scope: QueueScope;
  /** A `FlowProducer` asks for a backend for every job of a flow. */
  readonly #siblings = new LruMap<string, IQueueBackend>(SIBLINGS_MAX);
  #keys: KeysMap | undefined;

  constructor(scope: QueueScope) {
    this.#scope = scope;
    this.qualifiedName = `${scope.prefix}:${scope.name}`;
  }

  forQueue(name: string, prefix = this.#scope.prefix): IQueueBackend {
    const { link, opts } = this.#scope;
    const key = `${prefix}:${name}`;
    const sibling =
      this.#siblings.get(key) ?? createBackend(new QueueScope(link, name, { ...opts, prefix }, false));
    this.#siblings.set(key, sibling);
    return sibling;
  }

  get closing(): Promise<void> | undefined {
    return this.#scope.link.closing;
  }

  get keys(): KeysMap {
    this.#keys ??= Object.fromEntries(KEYS.map((key) => [key, this.#scope.toKey(key)]));
    return this.#keys;
  }

  /** A program that awaits the Redis client of a queue gets an error that says why there is none. */
  get client(): Promise<never> {
    const missing = Promise.reject(noRedis('The Redis client'));
    missing.catch(() => {});
    return missing;
  }

  toKey(type: string): string {
    return this.#scope.toKey(type);
  }

  /** A custom id has no colon, or exactly two, as that of a scheduler's job has. */
  parseNodeKey(key: string): { prefix: string; queueName: string; id: string } {
    const parts = key.split(':');
    const extra = parts.length - this.#scope.prefix.split(':').length - 2;
    const id = parts.splice(extra === 2 && key.startsWith(`${this.#scope.prefix}:`) ? -3 : -1).join(':');
    const queueName = parts.pop() ?? '';
    return { prefix: parts.join(':'), queueName, id };
  }

  on(event: string, listener: Listener): this {
    this.#scope.link.listeners.set(
      event,
      (this.#scope.link.listeners.get(event) ?? new Set<Listener>()).add(listener),
    );
    return this;
  }

  once(event: string, listener: Listener): this {
    const first: Listener = (...args) => {
      this.removeListener(event, first);
      listener(...args);
    };
    return this.on(event, first);
  }

  removeListener(event: string, listener: Listener): this {
    this.#scope.link.listeners.get(event)?.delete(listener);
    return this;
  }
}
