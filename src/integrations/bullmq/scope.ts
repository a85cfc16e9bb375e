/** What the parts of a backend share: the names of its queue, its options and its connection. */

import type { JobJson, WorkerOptions } from 'bullmq';
import type { ClaimSession } from '../../queues/client/claims/claim-client.ts';
import type { Connection } from './connection.ts';
import { DEFAULT_PREFIX, queueNameOf } from './names.ts';
import { OtherJobs } from './other-jobs.ts';
import { databasePrefixOf, inDatabase, prefixOf } from './redis-options.ts';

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
  readonly #database: string;
  #others: OtherJobs | undefined;

  constructor(link: Connection, name: string, opts: Partial<WorkerOptions>, ownsLink = true) {
    this.link = link;
    this.ownsLink = ownsLink;
    this.name = name;
    this.prefix = `${opts.prefix ?? DEFAULT_PREFIX}`;
    this.#database = databasePrefixOf(opts);
    this.queue = name && queueNameOf(name, prefixOf(opts));
    this.opts = opts;
    this.warnOfGroup(opts);
  }

  get session(): ClaimSession {
    return this.link.session(this.queue);
  }

  get others(): OtherJobs {
    this.#others ??= new OtherJobs(this.link, this.queue);
    return this.#others;
  }

  /** Adds the Redis database to a prefix or key of the application, whose own keys never name it. */
  storedKey(key: string): string {
    return inDatabase(this.#database, key);
  }

  /** The inverse of `storedKey`. */
  shownKey(key: string): string {
    const isAdded = key.startsWith(this.#database) && !this.prefix.startsWith(this.#database);
    return isAdded ? key.slice(this.#database.length) : key;
  }

  /** Applies `shownKey` to the keys in a job. */
  shownJob(job: JobJson): JobJson {
    const { parent, parentKey, deferredFailure } = job;
    if (parent) parent.queueKey = this.shownKey(parent.queueKey);
    if (parentKey) job.parentKey = this.shownKey(parentKey);
    if (deferredFailure)
      job.deferredFailure = deferredFailure.replace(/(?<=^child ).*/s, (key) => this.shownKey(key));
    return job;
  }

  /** Open-source BullMQ ignores this option on Redis too, so it is not an error. */
  warnOfGroup(opts: object | undefined): void {
    if ((opts as { group?: unknown } | undefined)?.group)
      this.link.cluster.warnOnce(
        "odradek/bullmq: the option group of BullMQ Pro is ignored; to serve tenants in turn, add jobs with a key through Odradek's API and set fairness: 'key' (docs/guides/tenants.md)",
      );
  }

  toKey(type: string): string {
    return `${this.prefix}:${this.name}:${type}`;
  }
}
