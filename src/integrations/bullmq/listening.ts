/** The part of a backend that joins the clients of a queue, and reads its events from then on. */

import type { StreamReadRaw } from 'bullmq';
import { toBase64 } from '../../core/protocol/access/scram.ts';
import type { QueueEvent } from '../../queues/protocol/job-calls.ts';
import { JOB_CALL_LIMITS } from '../../queues/protocol/messages/job-calls.ts';
import { connectionClosed } from './errors.ts';
import type { QueueScope } from './scope.ts';

/** The id of an event has the form that Redis gives it: a time in milliseconds and a number. */
export const eventIdOf = (id: number): string => `${Math.floor(id / 1_000)}-${id % 1_000}`;

const fieldsOf = ([name, jobId, ...fields]: QueueEvent): string[] =>
  jobId === null ? ['event', name, ...fields] : ['event', name, 'jobId', jobId, ...fields];

export class Listening {
  readonly #scope: QueueScope;
  #ready: Promise<void> | undefined;
  /** The last event when `QueueEvents` became ready. Its `$` means that, so that no event falls between two reads. */
  #firstEventId = 0;

  constructor(scope: QueueScope) {
    this.#scope = scope;
  }

  clientName(suffix = ''): string {
    return `${this.#scope.prefix}:${toBase64(new TextEncoder().encode(this.#scope.name))}${suffix}`;
  }

  /** Resolves once the cluster has responded. A failure is not remembered, because the cluster may only have been away. */
  waitUntilReady(): Promise<void> {
    this.#ready ??= this.#connect().then(
      () => this.#scope.link.emit('ready'),
      (error) => {
        this.#ready = undefined;
        throw error;
      },
    );
    return this.#ready;
  }

  async #connect(): Promise<void> {
    const { name } = this.#scope.opts;
    if (this.#scope.link.role === 'worker') await this.setName(this.clientName(name ? `:w:${name}` : ''));
    else if (this.#scope.link.role === 'events')
      this.#firstEventId = (await this.#scope.session.query('events', {}))?.lastId ?? 0;
    else if (this.#scope.queue) await this.#scope.session.query('state', { id: '' });
  }

  async setName(name: string): Promise<void> {
    // `QueueEvents` calls this when it starts to listen, which may be long after it was created.
    const events = this.#scope.link.role === 'events' && this.#connect().catch(() => {});
    await this.#scope.link
      .attend(this.#scope.queue, name)
      .catch((error) => (this.#scope.link.closing ? undefined : Promise.reject(error)));
    await events;
  }

  async readEvents(id: string, blockTimeout: number): Promise<StreamReadRaw> {
    const [ms, number = 0] = id.split('-').map(Number);
    const waitMs = Math.ceil(
      Math.min(blockTimeout > 0 ? blockTimeout : Number.POSITIVE_INFINITY, JOB_CALL_LIMITS.waitMs),
    );
    const { signal } = this.#scope.link;
    try {
      await this.waitUntilReady();
      const after = id === '$' ? this.#firstEventId : Number(ms) * 1_000 + number;
      const { events = [] } = (await this.#scope.session.wait('events', { after }, waitMs, signal)) ?? {};
      const entries = events.map(([eventId, event]) => [eventIdOf(eventId), fieldsOf(event)]);
      return (entries.length > 0 ? [[this.#scope.toKey('events'), entries]] : null) as StreamReadRaw;
    } catch (error) {
      throw signal.aborted ? connectionClosed() : error;
    }
  }
}
