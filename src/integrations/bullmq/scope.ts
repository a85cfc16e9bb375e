/** What the parts of a backend share: the names of its queue, its options and its connection. */

import type { WorkerOptions } from 'bullmq';
import type { ClaimSession } from '../../client/queue/claims/claim-client.ts';
import type { Connection } from './connection.ts';
import { queueNameOf } from './names.ts';
import { prefixOf } from './redis-options.ts';

export class QueueScope {
  readonly link: Connection;
  /** False for the backends that a `FlowProducer` has for its queues. */
  readonly ownsLink: boolean;
  readonly name: string;
  readonly prefix: string;
  /** Our name of the queue. It is empty for a `FlowProducer`. */
  readonly queue: string;
  /** The worker may change its options later. */
  readonly opts: Partial<WorkerOptions>;

  constructor(link: Connection, name: string, opts: Partial<WorkerOptions>, ownsLink = true) {
    this.link = link;
    this.ownsLink = ownsLink;
    this.name = name;
    this.prefix = prefixOf(opts);
    this.queue = name && queueNameOf(name, this.prefix);
    this.opts = opts;
  }

  get session(): ClaimSession {
    return this.link.session(this.queue);
  }

  toKey(type: string): string {
    return `${this.prefix}:${this.name}:${type}`;
  }
}
