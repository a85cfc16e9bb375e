/** Serves the part of a LookupKeys request that concerns this broker's partitions, within one budget. */

import { boundedLogger } from '../../platform/logging/bounded-logger.ts';
import { andThen, isPromise, type MaybePromise } from '../../platform/maybe-promise.ts';
import { silentMeter } from '../../platform/metrics/silent-meter.ts';
import type { Clock, Counter, Logger, Meter, Timers } from '../../platform/ports.ts';
import { sleep } from '../../platform/time/retry.ts';
import { TokenBucket } from '../../platform/time/token-bucket.ts';
import { KafkaError } from '../../protocol/errors/errors.ts';
import type {
  LookupKeysRequest,
  LookupKeysResponse,
  LookupPage,
  LookupPosition,
} from '../../protocol/messages/lookup-keys.ts';
import { type KeyQuery, KeySelection, type LookupBudget, textOf } from '../log/keys/key-query.ts';
import { failedPage, type KeyRead } from './key-reader.ts';
import { REPLICATION_METRICS } from './metrics.ts';
import { consumerWith } from './partition-reader.ts';
import type { ReplicaManager } from './replica-manager.ts';

/** A request ends with the batch that brings its work to this, so that it never blocks the node for long. */
const WORK_BYTES_MAX = 4 * 2 ** 20;
/** A request indexes this much of the records that the background indexer has not reached. */
const CATCH_UP_BYTES_MAX = 16 * 2 ** 20;
/** The work that each partition counts as, however little it holds. */
const PARTITION_COST_BYTES = 256;
/** The partitions of a request that wait for the disk at the same time. */
const OVERLAPPING_PARTITIONS_MAX = 8;
/** The longest wait of a request for replication, transaction markers and the scan rate together. */
const WAIT_MS_MAX = 2000;

export interface LeaderLookupsOptions extends Pick<KeyRead, 'isCommitting'> {
  readonly clock: Clock;
  readonly timers: Timers;
  readonly logger: Logger;
  readonly meter?: Meter | undefined;
  readonly replicas: Pick<ReplicaManager, 'partition'>;
  readonly limits: { readonly filterReplayBytesPerSecMax: number };
}

export class LeaderLookups {
  readonly #options: LeaderLookupsOptions;
  readonly #logger: Logger;
  readonly #scanRate = new TokenBucket();
  readonly #lookups: Counter;
  readonly #scannedBytes: Counter;

  constructor(options: LeaderLookupsOptions) {
    const { logger, clock, meter = silentMeter } = options;
    this.#options = options;
    this.#logger = boundedLogger(logger, clock);
    this.#lookups = meter.counter(REPLICATION_METRICS.keyLookups);
    this.#scannedBytes = meter.counter(REPLICATION_METRICS.keyScannedBytes);
  }

  /** Reads the listed partitions, and returns their errors as codes. */
  serve(topicId: string, request: LookupKeysRequest): MaybePromise<LookupKeysResponse> {
    const { clock, isCommitting } = this.#options;
    const deadlineMs = clock.monotonicMs() + WAIT_MS_MAX;
    let scannedBytes = 0;
    const budget: LookupBudget = {
      responseBytes: request.maxBytes,
      workBytes: WORK_BYTES_MAX,
      catchUpBytesMax: CATCH_UP_BYTES_MAX,
      catchUpBytes: 0,
      paceScan: (bytes) => {
        const waiting = this.#paceScan(bytes, request.topic, deadlineMs);
        scannedBytes += bytes;
        return waiting;
      },
      chargeScan: (bytes) => {
        this.#takeScanRate(bytes);
        scannedBytes += bytes;
      },
    };
    const read = { query: queryOf(request), budget, deadlineMs, isCommitting };
    return andThen(this.#readFrom(0, topicId, request, read), (partitions) => {
      this.#lookups.add();
      if (scannedBytes !== 0) this.#scannedBytes.add(scannedBytes);
      if (scannedBytes >= WORK_BYTES_MAX / 2) this.#adviseIndex(topicId, request);
      const costBytes = WORK_BYTES_MAX - budget.workBytes + partitions.length * PARTITION_COST_BYTES;
      return { topicId, costBytes, partitions };
    });
  }

  /** Reads the partitions from the one at `first` on, and appends their pages to `pages`. */
  #readFrom(
    first: number,
    topicId: string,
    request: LookupKeysRequest,
    read: KeyRead,
    pages: LookupPage[] = [],
  ): MaybePromise<LookupPage[]> {
    const { isBackward, filter } = read.query;
    const waiting: Promise<void>[] = [];
    let next = first;
    while (next < request.partitions.length) {
      const index = next++;
      const position = request.partitions[index] as LookupPosition;
      const replica = this.#options.replicas.partition(topicId, position.partition);
      const page = replica?.opening
        ? replica.opening.then(() => pageOf(replica, position, read))
        : pageOf(replica, position, read);
      if (!isPromise(page)) {
        pages[index] = page;
        continue;
      }
      waiting.push(
        page.then((found) => {
          pages[index] = found;
        }),
      );
      // Only lookups of exact keys in an index overlap. Others use up the budget one partition after the other.
      const mayOverlap = isBackward && filter?.prefixes.size === 0 && replica?.log?.config.hasKeyIndex;
      if (!mayOverlap || waiting.length === OVERLAPPING_PARTITIONS_MAX) break;
    }
    if (waiting.length === 0) return pages;
    return Promise.all(waiting).then(() => this.#readFrom(next, topicId, request, read, pages));
  }

  #paceScan(bytes: number, topic: string, deadlineMs: number): Promise<void> | undefined {
    const { clock, timers, limits } = this.#options;
    const waitMs = Math.ceil(this.#takeScanRate(0));
    if (waitMs > 0) {
      const configKey = 'limits.filterReplayBytesPerSecMax';
      this.#logger.info({ topic, configKey }, 'Throttling lookups by key that scan the log');
      if (clock.monotonicMs() + waitMs > deadlineMs)
        throw new KafkaError(
          'THROTTLING_QUOTA_EXCEEDED',
          `the lookup must scan the log, and scans have reached ${configKey} (${limits.filterReplayBytesPerSecMax})`,
        );
    }
    this.#takeScanRate(bytes);
    return waitMs > 0 ? sleep(timers, waitMs) : undefined;
  }

  #takeScanRate(bytes: number): number {
    const { clock, limits } = this.#options;
    return this.#scanRate.take(bytes, limits.filterReplayBytesPerSecMax, clock.monotonicMs());
  }

  #adviseIndex(topicId: string, { topic, partitions, keys, keyPrefixes }: LookupKeysRequest): void {
    const config = this.#options.replicas.partition(topicId, partitions[0]?.partition ?? 0)?.log?.config;
    if (config && !config.hasKeyIndex && keys.length + keyPrefixes.length > 0)
      this.#logger.info(
        { topic, topicConfig: 'key.index.enable' },
        'Lookups by key scan this topic; set key.index.enable=true on it',
      );
  }
}

function pageOf(
  replica: ReturnType<ReplicaManager['partition']>,
  position: LookupPosition,
  read: KeyRead,
): MaybePromise<LookupPage> {
  const led = replica?.ledFor(position.currentLeaderEpoch, -1) ?? 'NOT_LEADER_OR_FOLLOWER';
  if (typeof led !== 'object') return failedPage(position.partition, led);
  try {
    const page = led.keys.read(position, read);
    return isPromise(page) ? page.catch((error) => pageAfter(error, position)) : page;
  } catch (error) {
    return pageAfter(error, position);
  }
}

function pageAfter(error: unknown, { partition }: LookupPosition): LookupPage {
  if (!(error instanceof KafkaError)) throw error;
  return failedPage(partition, error.code, error.message);
}

function queryOf(request: LookupKeysRequest): KeyQuery {
  const { keys, keyPrefixes, isBackward, newestOnly, skipsOpenTransactions, maxRecords } = request;
  const filter =
    keys.length + keyPrefixes.length === 0
      ? undefined
      : new KeySelection({ keys: keys.map(textOf), prefixes: keyPrefixes.map(textOf) });
  const isReadCommitted = consumerWith(request.isolationLevel) === 'read_committed';
  return { filter, isBackward, newestOnly, isReadCommitted, skipsOpenTransactions, maxRecords };
}
