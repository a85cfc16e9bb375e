/**
 * Stores the changes of all share partitions on this node, and obtains permits for rate limits. One request is
 * in flight at a time, and the changes that arrive meanwhile share the next one.
 */

import { asError } from '../../platform/as-error.ts';
import type { Clock, Logger, Meter, Timers } from '../../platform/ports.ts';
import { Pause } from '../../platform/time/pause.ts';
import { errorFor } from '../../protocol/errors.ts';
import {
  SHARE_WRITE_RANGES_MAX,
  type WriteShareStateRequest,
  type WriteShareStateResponse,
} from '../../protocol/messages/write-share-state.ts';
import { SHARE_METRICS } from './metrics.ts';

const RETRY_MS = 50;

/** One partition's part of a request. If the request fails, the partition prepares a new one. */
export interface StateWrite {
  readonly request: WriteShareStateRequest['partitions'][number];
  onResponse(response: WriteShareStateResponse['partitions'][number], index: number): void;
}

interface Writable {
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

/** This node's part of a group's rate limit. All times are monotonic. */
export class Permits {
  readonly groupId: string;
  /** The number of permits that are being requested, or 0. */
  requested = 0;
  /** The time before which the coordinator has no more permits. */
  exhaustedUntilMs = 0;
  readonly #onGranted: () => void;
  #count = 0;
  #validUntilMs = 0;
  /** The time of the first grant in the current interval. */
  #validFromMs = 0;

  constructor(groupId: string, onGranted: () => void) {
    this.groupId = groupId;
    this.#onGranted = onGranted;
  }

  /** Returns the number of records that may be delivered now. */
  available(nowMs: number): number {
    return nowMs < this.#validUntilMs ? this.#count : 0;
  }

  /** Consumes permits. */
  use(count: number): void {
    this.#count -= count;
  }

  /** Returns the permits of records that were delivered at `usedAtMs` but not started. */
  refund(count: number, usedAtMs: number): void {
    if (usedAtMs >= this.#validFromMs) this.#count += count;
  }

  /** Applies a response. The coordinator measured the remaining time between `sentMs` and `nowMs`. */
  grant(
    { granted, remainingMs }: WriteShareStateResponse['permits'][number],
    sentMs: number,
    nowMs: number,
  ): void {
    if (nowMs >= this.#validUntilMs) {
      this.#count = 0;
      this.#validFromMs = nowMs;
    }
    this.#count += granted;
    this.#validUntilMs = sentMs + remainingMs;
    if (granted < this.requested) this.exhaustedUntilMs = nowMs + remainingMs;
    this.requested = 0;
    this.#onGranted();
  }
}

export class StateWriter {
  readonly #options: StateWriterOptions;
  readonly #partitions = new Set<Writable>();
  readonly #permits = new Set<Permits>();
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
    if (this.#isBusy || this.#isClosed || this.#partitions.size + this.#permits.size === 0) return;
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
    const permits = [...this.#permits];
    if (this.#isClosed || writes.length + permits.length === 0) return;
    const sentMs = clock.monotonicMs();
    const response = await this.#send({
      partitions: writes.map(([, { request }]) => request),
      permits: permits.map(({ groupId, requested }) => ({ groupId, count: requested })),
    });
    if (this.#isClosed) return;
    if (!response) {
      for (const [partition] of writes) this.#partitions.add(partition);
      this.#backoff.extend(RETRY_MS);
      return this.#backoff.over;
    }
    for (const [i, result] of response.partitions.entries())
      writes[i]?.[1].onResponse(result, response.index);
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
