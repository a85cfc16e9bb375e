/**
 * Stores the changes of the share partitions or job owners on this node, and obtains their permits. One request is
 * in flight at a time, and the changes that arrive meanwhile share the next one.
 */

import { asError } from '../../core/platform/as-error.ts';
import type { Clock, Logger, Meter, Timers } from '../../core/platform/ports.ts';
import { Pause } from '../../core/platform/time/pause.ts';
import { errorFor } from '../../core/protocol/errors/errors.ts';
import type { Owner, OwnerWriter, Permits } from '../metadata/share-grants.ts';
import {
  SHARE_WRITE_RANGES_MAX,
  type WriteShareStateRequest,
  type WriteShareStateResponse,
} from '../protocol/messages/write-share-state.ts';
import { SHARE_METRICS } from './metrics.ts';

export { Permits } from '../metadata/share-grants.ts';

const RETRY_MS = 50;
const OWNERS_PER_REQUEST_MAX = 1_000;

/** One partition's part of a request. If the request fails, the partition prepares a new one. */
export interface StateWrite {
  readonly request: WriteShareStateRequest['partitions'][number];
  onResponse(response: WriteShareStateResponse['partitions'][number], index: number): void;
}

export interface Writable {
  prepareWrite(rangesMax: number): StateWrite | undefined;
}

interface StateWriterOptions {
  readonly clock: Clock;
  readonly timers: Timers;
  readonly logger: Logger;
  readonly meter: Meter;
  readonly crash: (error: Error) => never;
  writeState(request: WriteShareStateRequest): Promise<WriteShareStateResponse>;
}

export class StateWriter implements OwnerWriter {
  readonly #options: StateWriterOptions;
  readonly #partitions = new Set<Writable>();
  readonly #permits = new Set<Permits>();
  readonly #owners = new Set<Owner>();
  readonly #backoff: Pause;
  #isBusy = false;
  #isFailing = false;
  #isClosed = false;

  constructor(options: StateWriterOptions) {
    this.#options = options;
    this.#backoff = new Pause(options);
  }

  /** Includes a partition's changes in the next request. */
  enqueue(partition: Writable): void {
    this.#partitions.add(partition);
    this.#schedule();
  }

  enqueueOwner(owner: Owner): void {
    this.#owners.add(owner);
    this.#schedule();
  }

  /** Requests permits, unless a request for the group is under way. */
  request(permits: Permits, count: number): void {
    if (permits.requested > 0) return;
    permits.requested = count;
    this.#permits.add(permits);
    this.#schedule();
  }

  /** Stops writing. */
  close(): void {
    this.#isClosed = true;
    this.#backoff.end();
  }

  #schedule(): void {
    if (
      this.#isBusy ||
      this.#isClosed ||
      this.#partitions.size + this.#permits.size + this.#owners.size === 0
    )
      return;
    this.#isBusy = true;
    this.#options.timers.soon(() => {
      this.#flush().then(
        () => {
          this.#isBusy = false;
          this.#schedule();
        },
        (error: unknown) => this.#options.crash(asError(error)),
      );
    });
  }

  async #flush(): Promise<void> {
    const { clock } = this.#options;
    const writes: (readonly [Writable, StateWrite])[] = [];
    let room = SHARE_WRITE_RANGES_MAX;
    for (const partition of this.#partitions) {
      if (room <= 0) break;
      this.#partitions.delete(partition);
      const write = partition.prepareWrite(room);
      if (!write) continue;
      writes.push([partition, write]);
      room -= write.request.ranges.length + 1;
    }
    const owners = [...this.#owners].slice(0, OWNERS_PER_REQUEST_MAX).flatMap((owner) => {
      this.#owners.delete(owner);
      const write = owner.prepareWrite();
      return write ? { owner, write } : [];
    });
    const permits = [...this.#permits];
    if (this.#isClosed || writes.length + permits.length + owners.length === 0) return;
    const sentMs = clock.monotonicMs();
    const response = await this.#send({
      partitions: writes.map(([, { request }]) => request),
      permits: permits.map(({ groupId, requested }) => ({ groupId, count: requested })),
      owners: owners.map(({ write }) => write.request),
    });
    if (this.#isClosed) return;
    if (!response) {
      for (const [partition] of writes) this.#partitions.add(partition);
      for (const { owner } of owners) this.#owners.add(owner);
      this.#backoff.extend(RETRY_MS);
      return this.#backoff.over;
    }
    for (const [i, result] of response.partitions.entries())
      writes[i]?.[1].onResponse(result, response.index);
    for (const [i, result] of (response.owners ?? []).entries())
      owners[i]?.write.onResponse(result, response.index);
    for (const each of permits) this.#permits.delete(each);
    for (const [i, result] of response.permits.entries())
      permits[i]?.grant(result, sentMs, clock.monotonicMs());
  }

  async #send(request: WriteShareStateRequest): Promise<WriteShareStateResponse | undefined> {
    const { meter, logger } = this.#options;
    try {
      const response = await this.#options.writeState(request);
      if (response.errorCode !== 0) throw errorFor(response.errorCode);
      meter.counter(SHARE_METRICS.writes, 'stored').add();
      this.#isFailing = false;
      return response;
    } catch (error) {
      meter.counter(SHARE_METRICS.writes, 'retried').add();
      if (!this.#isFailing)
        logger.info(
          { reason: asError(error).message },
          'Could not store the state of share groups; retrying',
        );
      this.#isFailing = true;
      return undefined;
    }
  }
}
