/** Decides when a store writes a checkpoint, and whether the log still continues a stored one. */

import { asError } from '../../../core/platform/as-error.ts';
import { DiskError } from '../../../core/platform/ports.ts';
import { sleep } from '../../../core/platform/time/retry.ts';
import type { ReplicaLog } from '../../../core/storage/replication/types.ts';
import type { TreeStore } from '../../trees/tree-store.ts';
import type { JobHost } from '../host.ts';
import { JOB_METRICS } from '../metrics.ts';

/** A smaller part of a log is read in a moment, so it is not worth the files and syncs of a checkpoint. */
export const TAIL_BYTES_MIN = 256 * 1024;
/** The longest time without a checkpoint. Even a short tail needs one, because compaction waits for it. */
const INTERVAL_MS = { longTail: 10_000, shortTail: 60_000 };
const RETRY_MS = 1_000;
const COMMIT_POLL_MS = 5;

/** The end of a part of a log. The epoch of its last record identifies all of them (KIP-101). */
export interface LogEnd {
  readonly offset: number;
  readonly epoch: number;
}

export interface StorePosition extends LogEnd {
  /** The owner appends records before it has read those of transactions, so this can be below `offset`. */
  readonly commandsOffset: number;
  /** The store was built from a log that was compacted up to here. */
  readonly compactedOffset: number;
}

export const endAt = (log: ReplicaLog, offset: number): LogEnd => ({
  offset,
  epoch: log.epochAt(offset - 1),
});

export const hasEnd = (log: ReplicaLog, { offset, epoch }: LogEnd): boolean =>
  offset >= log.logStartOffset && offset <= log.logEndOffset && log.epochAt(offset - 1) === epoch;

/** Returns the reason why replaying a log from a position would not lead to the log's jobs. */
export function whyStale(log: ReplicaLog, position: StorePosition): string | undefined {
  if (!hasEnd(log, position) || position.commandsOffset < log.logStartOffset) return 'the log was truncated';
  // An earlier release does not wait for checkpoints, and may have removed tombstones that the store lacks.
  if (log.compactedOffset > Math.max(position.commandsOffset, position.compactedOffset))
    return 'the log was compacted beyond the checkpoint';
  return undefined;
}

export class Checkpointer {
  /** The position of the durable checkpoint. */
  stored: StorePosition | undefined;
  /** The bytes of the log that were applied or appended since the last checkpoint began. */
  tailBytes = 0;
  running: Promise<void> | undefined;
  hasFailed = false;
  isClosed = false;
  readonly #host: JobHost;
  readonly #topic: string;
  readonly #log: ReplicaLog;
  readonly #trees: TreeStore<StorePosition>;
  #lastAtMs: number;
  #first: StorePosition | undefined;

  constructor(host: JobHost, topic: string, log: ReplicaLog, trees: TreeStore<StorePosition>) {
    this.#host = host;
    this.#topic = topic;
    this.#log = log;
    this.#trees = trees;
    this.#lastAtMs = host.clock.monotonicMs();
  }

  /** The oldest position from which a start might replay the log. */
  get oldest(): StorePosition | undefined {
    return this.stored ?? this.#first;
  }

  get isDue(): boolean {
    if (this.running) return false;
    const ageMs = this.#host.clock.monotonicMs() - this.#lastAtMs;
    if (this.hasFailed) return ageMs >= RETRY_MS;
    if (this.#exceeds(1) || this.tailBytes >= 2 * this.#host.memory.checkpointBytes) return true;
    if (this.#trees.awaitsCheckpoint) return true;
    const { erasure } = this.#host;
    if (erasure && this.stored && this.tailBytes > 0 && ageMs >= erasure.batchMs / 4) return true;
    if (this.tailBytes >= TAIL_BYTES_MIN || this.#trees.isSparse) return ageMs >= INTERVAL_MS.longTail;
    return this.stored !== undefined && this.tailBytes > 0 && ageMs >= INTERVAL_MS.shortTail;
  }

  /** True if changes come faster than the disk takes them, so that more must wait. */
  get isBehind(): boolean {
    if (this.hasFailed) return this.#trees.unwrittenBytes >= this.#host.memory.unwrittenBytes;
    return this.running !== undefined && this.#exceeds(2);
  }

  /** The trees must reflect exactly the log up to these offsets. */
  start(offset: number, commandsOffset: number): void {
    const { clock, timers, meter, logger, crash } = this.#host;
    const log = this.#log;
    const position = { ...endAt(log, offset), commandsOffset, compactedOffset: log.compactedOffset };
    // A truncation below the checkpoint would require a rebuild.
    const untilCommitted = async () => {
      while (log.highWatermark < offset && !this.isClosed) await sleep(timers, COMMIT_POLL_MS);
    };
    const onEnd = (hasFailed: boolean) => {
      this.running = undefined;
      if (this.isClosed) return;
      this.hasFailed = hasFailed;
      this.#lastAtMs = clock.monotonicMs();
      if (!hasFailed) this.stored = position;
      meter.counter(JOB_METRICS.storeEvents, hasFailed ? 'checkpoint_failed' : 'checkpoint').add();
    };
    this.tailBytes = 0;
    this.#first ??= position;
    this.running = this.#trees.checkpoint(position, untilCommitted).then(
      () => onEnd(false),
      (err: unknown) => {
        if (!(err instanceof DiskError)) crash(asError(err));
        if (!this.isClosed)
          logger.warn({ topic: this.#topic, err }, 'Cannot write the checkpoint of a job store; retrying');
        onEnd(true);
      },
    );
  }

  #exceeds(factor: number): boolean {
    const { memory, cache, usage } = this.#host;
    const { dirtyBytes } = this.#trees;
    if (dirtyBytes >= factor * memory.checkpointBytes) return true;
    return (
      cache.unwrittenBytes >= factor * memory.unwrittenBytes &&
      dirtyBytes >= memory.unwrittenBytes / usage.stores
    );
  }
}
