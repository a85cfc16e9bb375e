/** Supplies the relay with the content of jobs, and stores the positions at which it has written their tickets. */

import type { TopicImage } from '../../core/cluster/metadata/image.ts';
import { findNewest } from '../../core/protocol/keys/key-lookup.ts';
import type { ReplicaLog } from '../../core/storage/replication/types.ts';
import { CONTENT_KEY_PREFIX, contentIn, type JobContent, textBytes } from '../protocol/job-tracking.ts';
import type { JobHost } from './host.ts';
import type { RelaySource } from './relay.ts';
import type { JobStore } from './store/job-store.ts';
import type { StatusReplica } from './store/status-replica.ts';
import { copyOf, type Ticket, type TrackedJob } from './tracked-job.ts';
import type { TrackedStore } from './tracked-store.ts';

/** A ticket's position is stored after this long, unless a start has stored it. That saves one record per job. */
export const POSITION_DELAY_MS = 20;
const NOT_STORED = Number.POSITIVE_INFINITY;

/** What the owner does for its placements. */
interface Owner {
  /** Appends the store's records, and resolves once they are durable or have failed. */
  flush(): Promise<void>;
  /** Applies the current metadata. */
  onImage(): void;
  later(delayMs: number, run: () => void): void;
  readonly onDoubt: RelaySource['onDoubt'];
}

export class Placements implements RelaySource {
  readonly owner: string;
  readonly incarnation: string;
  readonly store: TrackedStore;
  readonly onDoubt: RelaySource['onDoubt'];
  /** Resolves once the newest positions are durable, or their append has failed. */
  storing: Promise<void> | undefined;
  readonly #host: JobHost;
  readonly #jobs: JobStore;
  readonly #log: ReplicaLog;
  readonly #owner: Owner;

  constructor(host: JobHost, { jobs, log }: StatusReplica, owner: Owner) {
    this.owner = jobs.queue;
    this.incarnation = jobs.rules.incarnation;
    this.store = jobs.tracked.store;
    this.onDoubt = owner.onDoubt;
    this.#host = host;
    this.#jobs = jobs;
    this.#log = log;
    this.#owner = owner;
  }

  get topic(): TopicImage {
    return this.#jobs.topic;
  }

  /** Returns the jobs whose position is not in the log yet. */
  unstored(jobs: readonly TrackedJob[]): TrackedJob[] {
    return jobs.filter(({ unsent, placedOffset }) => unsent || placedOffset === NOT_STORED);
  }

  areDurable(jobs: readonly TrackedJob[]): boolean {
    return jobs.every(({ placedOffset }) => placedOffset <= this.#log.highWatermark);
  }

  /** Appends the store's records, which include the first position of these jobs. */
  flush(jobs: readonly TrackedJob[]): void {
    // This pins the jobs during the append.
    for (const job of jobs) job.placedOffset = NOT_STORED;
    const appended = this.#owner.flush();
    if (jobs.length > 0) this.storing = appended;
    for (const job of jobs) job.placedOffset = this.#log.logEndOffset;
  }

  async contentsOf(tokens: readonly string[]): Promise<(JobContent | undefined)[]> {
    const { leaders, nodeId } = this.#host;
    const records = await findNewest(
      {
        topic: this.topic.name,
        isolationLevel: 0,
        send: (request) => leaders.lookupKeys(nodeId, request),
        onFailure: (error) => Promise.reject(error),
      },
      tokens.map((token) => textBytes(CONTENT_KEY_PREFIX + token)),
    );
    return records.map((record) => contentIn(record?.headers ?? [])).map((each) => each && copyOf(each));
  }

  onWritten(tickets: readonly Ticket[], partition: number, baseOffset: number): void {
    this.#owner.onImage();
    const unplaced = tickets.flatMap((ticket) => (ticket.job.unsent === ticket ? ticket.job : []));
    for (const [at, ticket] of tickets.entries())
      this.#jobs.tracked.onWritten(ticket, partition, baseOffset < 0 ? -1 : baseOffset + at);
    if (baseOffset < 0) {
      this.flush(unplaced);
      return;
    }
    for (const job of unplaced) job.placedOffset = NOT_STORED;
    this.#owner.later(POSITION_DELAY_MS, () => this.#storePositions(unplaced));
    void this.#owner.flush();
  }

  #storePositions(jobs: readonly TrackedJob[]): void {
    const unstored = jobs.filter(
      ({ placedOffset, isFinished }) => placedOffset === NOT_STORED && !isFinished,
    );
    if (unstored.length === 0) return;
    for (const job of unstored) this.#jobs.tracked.rewrite(job);
    this.flush(unstored);
  }

  onRejected(ticket: Ticket, reason: string): void {
    const { job, destination } = ticket;
    if (job.unsent !== ticket) return;
    this.#host.logger.warn(
      { topic: this.topic.name, id: job.id, destination, reason },
      job.state === 'failed'
        ? 'The dead-letter topic rejected a tracked job'
        : 'A queue rejected a tracked job',
    );
    this.#jobs.tracked.onRejected(ticket, reason);
    void this.#owner.flush();
  }
}
