/** The part of a backend that names its queue and manages its connection. */

import type { KeysMap, WorkerOptions } from 'bullmq';
import type { ClaimSession } from '../../client/queue/claims/claim-client.ts';
import { toBase64 } from '../../protocol/scram.ts';
import type { Connection } from './connection.ts';
import { noRedis } from './errors.ts';
import { queueNameOf } from './names.ts';
import { prefixOf } from './redis-options.ts';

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

export class BackendBase {
  readonly qualifiedName: string;
  protected readonly link: Connection;
  protected readonly name: string;
  protected readonly prefix: string;
  /** Our name of the queue. It is empty for a `FlowProducer`. */
  protected readonly queue: string;
  /** The worker may change its options later. */
  protected readonly opts: Partial<WorkerOptions>;
  #ready: Promise<void> | undefined;
  #keys: KeysMap | undefined;

  constructor(link: Connection, name: string, opts: Partial<WorkerOptions>) {
    this.link = link;
    this.name = name;
    this.prefix = prefixOf(opts);
    this.queue = name && queueNameOf(name, this.prefix);
    this.qualifiedName = `${this.prefix}:${name}`;
    this.opts = opts;
  }

  protected get session(): ClaimSession {
    return this.link.session(this.queue);
  }

  get closing(): Promise<void> | undefined {
    return this.link.closing;
  }

  get keys(): KeysMap {
    this.#keys ??= Object.fromEntries(KEYS.map((key) => [key, this.toKey(key)]));
    return this.#keys;
  }

  /** A program that awaits the Redis client of a queue gets an error that says why there is none. */
  get client(): Promise<never> {
    const missing = Promise.reject(noRedis('The Redis client'));
    missing.catch(() => {});
    return missing;
  }

  toKey(type: string): string {
    return `${this.qualifiedName}:${type}`;
  }

  /** A custom id has no colon, or exactly two, as that of a scheduler's job has. */
  parseNodeKey(key: string): { prefix: string; queueName: string; id: string } {
    const parts = key.split(':');
    const extra = parts.length - this.prefix.split(':').length - 2;
    const id = parts.splice(extra === 2 && key.startsWith(`${this.prefix}:`) ? -3 : -1).join(':');
    const queueName = parts.pop() ?? '';
    return { prefix: parts.join(':'), queueName, id };
  }

  clientName(suffix = ''): string {
    return `${this.prefix}:${toBase64(new TextEncoder().encode(this.name))}${suffix}`;
  }

  /** Resolves once the queue exists. A failure is not remembered, because the cluster may only have been away. */
  waitUntilReady(): Promise<void> {
    this.#ready ??= this.connect().then(
      () => this.link.emit('ready'),
      (error) => {
        this.#ready = undefined;
        throw error;
      },
    );
    return this.#ready;
  }

  protected async connect(): Promise<void> {
    const { name } = this.opts;
    if (this.link.role === 'worker') await this.setName(this.clientName(name ? `:w:${name}` : ''));
    else if (this.queue) await this.session.query('state', { id: '' });
  }

  async setName(name: string): Promise<void> {
    await this.link
      .attend(this.queue, name)
      .catch((error) => (this.closing ? undefined : Promise.reject(error)));
  }

  on(event: string, listener: Listener): this {
    this.link.listeners.set(event, (this.link.listeners.get(event) ?? new Set<Listener>()).add(listener));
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
    this.link.listeners.get(event)?.delete(listener);
    return this;
  }
}
