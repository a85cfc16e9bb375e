/** Reads feeds from their partition leaders, and tracks which nodes have stopped responding. */

import type { MetadataImage } from '../../core/cluster/metadata/image.ts';
import type { LeaderClient } from '../../core/cluster/metadata/leader-client.ts';
import { asError } from '../../core/platform/as-error.ts';
import { boundedLogger } from '../../core/platform/logging/bounded-logger.ts';
import { silentMeter } from '../../core/platform/metrics/silent-meter.ts';
import type { Clock, Counter, Logger, Meter, Timers } from '../../core/platform/ports.ts';
import type { Slabs } from '../../core/platform/slabs.ts';
import { hasCodec, loadCodec } from '../../core/protocol/codecs/compression.ts';
import { ERROR_CODE, errorDefinition } from '../../core/protocol/errors/errors.ts';
import type { LookupKeysRequest, LookupPage } from '../../core/protocol/messages/lookup-keys.ts';
import { compressionsIn } from '../../core/protocol/records/record-batch.ts';
import type { FetchedPartition } from '../../core/storage/replication/partition-follower-core.ts';
import { type ListedOffset, LOW_WATERMARK } from '../../core/storage/replication/partition-reader.ts';
import { CHUNK_BYTES } from './chunk.ts';
import type { Position } from './delivery.ts';
import type { Feed } from './feed.ts';
import { SUBSCRIPTION_METRICS } from './metrics.ts';
import { publicPage } from './status-feed.ts';

/** The services of the node that subscriptions use. */
export interface SubscriptionHost {
  readonly clock: Clock;
  readonly timers: Timers;
  readonly logger: Logger;
  readonly meter?: Meter | undefined;
  readonly slabs: Slabs;
  readonly leaders: LeaderClient;
  readonly limits: { readonly filterReplayBytesPerSecMax: number };
  crash(error: Error): never;
  image(): MetadataImage;
  /** True while the node is starting or stopping, or is cut off from the controller or from other nodes. */
  isFenced(): boolean;
}

type LookupQuery = Pick<
  LookupKeysRequest,
  'keys' | 'keyPrefixes' | 'isBackward' | 'newestOnly' | 'maxRecords' | 'maxBytes'
>;

interface Listing {
  readonly partitions: Set<number>;
  readonly results: Promise<readonly ListedOffset[] | undefined>;
}

export const RETRY_MS = 100;
const RESPONSE_BYTES_MAX = 8 * CHUNK_BYTES;
/** A node is unreachable once all requests to it have failed for this long. */
const UNREACHABLE_MS = 10_000;

/** True if repeating the read cannot help, because the position is not in the leader's log. */
export const isOutOfRange = ({ errorCode, divergingEpoch }: FetchedPartition): boolean =>
  errorCode === ERROR_CODE.OFFSET_OUT_OF_RANGE || divergingEpoch.endOffset >= 0;

/** True if a read has reached a gap of corrupt records. Its readers get an error, because a gap lasts. */
export const isCorrupt = ({ errorCode }: { readonly errorCode: number }): boolean =>
  errorCode === ERROR_CODE.CORRUPT_MESSAGE;

export class Leaders {
  readonly #host: SubscriptionHost;
  readonly #logger: Logger;
  readonly #retries: Counter;
  /** The times of the first and the latest of each node's consecutive failures to respond. */
  readonly #failing = new Map<number, { readonly firstMs: number; readonly lastMs: number }>();
  /** The ListOffsets requests that are about to be sent. */
  readonly #listings = new Map<string, Listing>();

  constructor(host: SubscriptionHost) {
    this.#host = host;
    this.#logger = boundedLogger(host.logger, host.clock);
    this.#retries = (host.meter ?? silentMeter).counter(SUBSCRIPTION_METRICS.retries);
  }

  /** Returns the id of a partition's leader, or -1. */
  of({ topic, partition }: Feed): number {
    return this.#host.leaders.leaderOf(topic.id, partition);
  }

  /** Returns and forgets the nodes that have not responded for longer than a failover takes. */
  takeUnreachable(): number[] {
    const ids = [...this.#failing]
      .filter(([, { firstMs, lastMs }]) => lastMs - firstMs >= UNREACHABLE_MS)
      .map(([id]) => id);
    for (const id of ids) this.#failing.delete(id);
    return ids;
  }

  /**
   * Reads feeds of one isolation level. The result omits the feeds whose read must be retried. A successful read has
   * the low watermark as its log start offset, because a table cannot get back the rows that it has dropped.
   */
  async fetch(
    leaderId: number,
    positions: ReadonlyMap<Feed, Position>,
    partitionMaxBytes: number,
    maxWaitMs: number,
  ): Promise<Map<Feed, FetchedPartition>> {
    const topics = new Map<string, Map<number, Feed>>();
    let isolationLevel = 0;
    for (const feed of positions.keys()) {
      topics.set(feed.topic.id, (topics.get(feed.topic.id) ?? new Map()).set(feed.partition, feed));
      isolationLevel = feed.topic.isolationLevel;
    }
    const reads = Array.from(positions, ([{ topic, partition }, { offset, leaderEpoch }]) => ({
      topicId: topic.id,
      partition,
      offset,
      lastFetchedEpoch: leaderEpoch,
    }));
    const maxBytes = Math.min(RESPONSE_BYTES_MAX, positions.size * partitionMaxBytes);
    const response = await this.#call(leaderId, () =>
      this.#host.leaders.fetch(leaderId, reads, {
        isolationLevel,
        maxWaitMs,
        maxBytes,
        partitionMaxBytes,
        logStartOffset: LOW_WATERMARK,
      }),
    );
    const results = new Map<Feed, FetchedPartition>();
    for (const { topicId, partitions } of response?.responses ?? []) {
      for (const fetched of partitions) {
        const feed = topics.get(topicId)?.get(fetched.partitionIndex);
        if (feed && (fetched.errorCode === ERROR_CODE.NONE || isOutOfRange(fetched) || isCorrupt(fetched)))
          results.set(feed, fetched);
        else this.#retrying(leaderId, errorDefinition(fetched.errorCode).name);
      }
    }
    const missing = missingCodecs(results.values());
    // A codec that fails to load makes its batches unreadable for filters, which report that.
    if (missing.length > 0) await Promise.allSettled(missing.map(loadCodec));
    return results;
  }

  /**
   * Looks up a ListOffsets timestamp. Simultaneous calls for one topic and leader share a request. Returns undefined if
   * the lookup must be retried.
   */
  async listOffset(feed: Feed, timestamp: number): Promise<ListedOffset | undefined> {
    const { id, isolationLevel } = feed.topic;
    const leaderId = this.of(feed);
    const key = `${leaderId} ${id} ${isolationLevel} ${timestamp}`;
    let listing = this.#listings.get(key);
    if (!listing) {
      const partitions = new Set<number>();
      const results = Promise.resolve().then(() => {
        this.#listings.delete(key);
        return this.#call(leaderId, () =>
          this.#host.leaders.listOffsets(id, [...partitions], timestamp, isolationLevel),
        );
      });
      listing = { partitions, results };
      // A search by time may have to download a segment, for which other partitions must not wait.
      if (timestamp < 0) this.#listings.set(key, listing);
    }
    listing.partitions.add(feed.partition);
    const listed = (await listing.results)?.find(({ partitionIndex }) => partitionIndex === feed.partition);
    if (listed === undefined || listed.errorCode === ERROR_CODE.NONE) return listed;
    this.#retrying(leaderId, errorDefinition(listed.errorCode).name);
    return undefined;
  }

  /** Reads one page of feeds of one topic by key. The result omits the feeds whose lookup must be retried. */
  async lookUp(
    leaderId: number,
    cursors: ReadonlyMap<Feed, { readonly position: Position }>,
    query: LookupQuery,
  ): Promise<{ readonly pages: Map<Feed, LookupPage>; readonly costBytes: number }> {
    const [{ topic }] = [...cursors.keys()] as [Feed];
    const image = this.#host.image();
    const request = {
      ...query,
      topic: topic.name,
      topicId: topic.id,
      isolationLevel: topic.isolationLevel,
      skipsOpenTransactions: false,
      partitions: Array.from(cursors, ([{ partition }, { position }]) => ({
        partition,
        currentLeaderEpoch: image.partition(topic.id, partition)?.leaderEpoch ?? -1,
        offset: position.offset,
        leaderEpoch: position.leaderEpoch,
      })),
    };
    const response = await this.#call(leaderId, async () => {
      const found = await this.#host.leaders.lookupKeys(leaderId, request);
      return topic.hasStatuses
        ? { ...found, partitions: found.partitions.map((page) => publicPage(page)) }
        : found;
    });
    const pages = new Map<Feed, LookupPage>();
    for (const page of response?.partitions ?? []) {
      const { name, retriable } = errorDefinition(page.errorCode);
      if (retriable && !isCorrupt(page)) this.#retrying(leaderId, name);
      else pages.set(topic.feed(page.partition), page);
    }
    return { pages, costBytes: response?.costBytes ?? 0 };
  }

  async #call<Response>(leaderId: number, send: () => Promise<Response>): Promise<Response | undefined> {
    if (leaderId < 0) return undefined;
    try {
      const response = await send();
      this.#failing.delete(leaderId);
      return response;
    } catch (error) {
      const lastMs = this.#host.clock.monotonicMs();
      const known = this.#failing.get(leaderId);
      const firstMs = known && lastMs - known.lastMs < UNREACHABLE_MS ? known.firstMs : lastMs;
      this.#failing.set(leaderId, { firstMs, lastMs });
      this.#retrying(leaderId, asError(error).message);
      return undefined;
    }
  }

  #retrying(leaderId: number, reason: string): void {
    this.#retries.add();
    this.#logger.info({ leaderId, reason }, 'Retrying a read for subscriptions');
  }
}

function missingCodecs(results: Iterable<FetchedPartition>): number[] {
  const missing = new Set<number>();
  for (const { records } of results)
    for (const run of records) for (const id of compressionsIn(run)) if (!hasCodec(id)) missing.add(id);
  return [...missing];
}
