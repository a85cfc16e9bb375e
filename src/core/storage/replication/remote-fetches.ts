/**
 * Reads tiered records in the background, so that a fetch never holds local records back for the object store.
 * A partition has no records in the response until its read completes. The result outlives the fetch that
 * started the read, because a consumer with a busy local partition would otherwise never receive it.
 */

import type { Clock, Sample, Timers } from '../../platform/ports.ts';
import { ERROR_CODE } from '../../protocol/errors/errors.ts';
import { WITH_ERASED } from '../../protocol/reading/read-requests.ts';
import { readBatchHeader } from '../../protocol/records/record-batch.ts';
import { REPLICATION_METRICS } from './metrics.ts';
import type { Partition } from './partition.ts';
import type { FetchedPartition } from './partition-follower-core.ts';
import type { FetchEntry, PartitionReader, Reader } from './partition-reader.ts';
import type { ReplicationLimits } from './types.ts';

const READ_BYTES_MAX = 8 * 2 ** 20;
/** A read counts as at least this size, which bounds the number of reads too. */
const RESERVED_BYTES_MIN = 256 * 2 ** 10;
const RETRY_MS = 500;
/** How long a result waits for its consumer's next fetch: normally, and while other reads wait for memory. */
const KEPT_MS = 60_000;
const KEPT_UNDER_PRESSURE_MS = 2_000;

interface RemoteRead {
  readonly partition: Partition;
  reservedBytes: number;
  /** The time at which the read ended, or Infinity while it runs. */
  endedAtMs: number;
  /** Undefined while the read runs, and if the store was unavailable. */
  result?: FetchedPartition;
  /** True once the result has its own copy of the batches. */
  isDetached?: boolean;
}

/** One partition of a consumer's fetch. */
interface RemoteFetch {
  readonly partition: Partition;
  readonly source: PartitionReader;
  readonly entry: FetchEntry;
  readonly reader: Reader;
}

interface RemoteFetchesOptions {
  readonly clock: Clock;
  readonly timers: Timers;
  readonly limits: ReplicationLimits;
}

/** Returns true if only tiered storage holds the fetched offset. */
export function isRemote({ log }: Partition, { fetchOffset }: FetchEntry): boolean {
  return log !== undefined && fetchOffset < log.localLogStartOffset && fetchOffset >= log.logStartOffset;
}

export class RemoteFetches {
  readonly #options: RemoteFetchesOptions;
  readonly #reads = new Map<string, RemoteRead>();
  /** The partitions whose reads wait for memory. */
  readonly #blocked = new Set<Partition>();
  #reservedBytes = 0;

  constructor(options: RemoteFetchesOptions) {
    this.#options = options;
  }

  /**
   * Returns the result of a completed read, limited to `bytesMax` except for its first batch. Otherwise starts
   * the read if necessary and returns undefined. The partition's parked fetches are woken when it completes.
   */
  take(fetch: RemoteFetch, bytesMax: number): FetchedPartition | undefined {
    if (bytesMax <= 0) return undefined;
    const { partition, source, entry, reader } = fetch;
    const isMirror = entry.logStartOffset === WITH_ERASED;
    const key = `${partition.topicId} ${entry.partition} ${entry.fetchOffset} ${reader} ${isMirror}`;
    const read = this.#reads.get(key);
    if (!read) this.#start(key, fetch, Math.min(bytesMax, READ_BYTES_MAX));
    if (!read?.result) return undefined;
    this.#reserve(read, 0);
    this.#wakeBlocked();
    // The other fetches that were woken for this offset share the result.
    this.#options.timers.soon(() => {
      if (this.#reads.get(key) === read) this.#reads.delete(key);
    });
    let bytes = 0;
    const records = read.result.records.filter((batch, index) => {
      bytes += batch.length;
      return index === 0 || bytes <= bytesMax;
    });
    return { ...read.result, ...source.offsets(), records };
  }

  /** Drops the results that no fetch has taken, and lets failed reads start again. */
  tick(nowMs: number): void {
    const keptMs = this.#blocked.size > 0 ? KEPT_UNDER_PRESSURE_MS : KEPT_MS;
    for (const [key, read] of this.#reads) {
      // A waiting result would keep the whole downloaded range in memory after the cache has evicted it.
      detach(read);
      if (nowMs - read.endedAtMs < (read.result ? keptMs : RETRY_MS)) continue;
      this.#reads.delete(key);
      this.#reserve(read, 0);
      read.partition.waiters.wakeConsumers();
    }
    this.#wakeBlocked();
  }

  sample(sample: Sample): void {
    sample(REPLICATION_METRICS.remoteFetchBytes, this.#reservedBytes);
  }

  #start(key: string, { partition, source, entry, reader }: RemoteFetch, bytesMax: number): void {
    if (this.#reservedBytes >= this.#options.limits.remoteFetchBytesMax) {
      this.#blocked.add(partition);
      return;
    }
    const read: RemoteRead = { partition, reservedBytes: 0, endedAtMs: Number.POSITIVE_INFINITY };
    this.#reads.set(key, read);
    this.#reserve(read, Math.max(bytesMax, RESERVED_BYTES_MIN));
    const localStart = partition.log?.localLogStartOffset ?? 0;
    void Promise.resolve(source.read(entry, reader, bytesMax)).then((result) => {
      const { errorCode, records } = result;
      read.endedAtMs = this.#options.clock.monotonicMs();
      const bytes = records.reduce((sum, batch) => sum + batch.length, 0);
      this.#reserve(read, Math.max(bytes, RESERVED_BYTES_MIN));
      // Consumers see an outage as latency. An error would make some clients back off from all partitions.
      if (errorCode === ERROR_CODE.REPLICA_NOT_AVAILABLE) return;
      if (errorCode === ERROR_CODE.NONE && bytes === 0) return;
      // A read that skipped empty batches may have reached the disk, whose buffers the first response recycles.
      const isLocal = records[0] !== undefined && readBatchHeader(records[0]).baseOffset >= localStart;
      read.result = result;
      if (isLocal) detach(read);
      partition.waiters.wakeConsumers();
    });
  }

  #reserve(read: RemoteRead, bytes: number): void {
    this.#reservedBytes += bytes - read.reservedBytes;
    read.reservedBytes = bytes;
  }

  #wakeBlocked(): void {
    for (const { waiters } of this.#blocked) waiters.wakeConsumers();
    this.#blocked.clear();
  }
}

function detach(read: RemoteRead): void {
  if (!read.result || read.isDetached) return;
  read.result = { ...read.result, records: read.result.records.map((batch) => new Uint8Array(batch)) };
  read.isDetached = true;
}
