/**
 * Receives a consumer's records through push subscriptions, one per partition, at the partition's leader.
 *
 * A partition uses push once it has caught up, so an idle consumer sends no fetches. It returns to fetching for
 * bulk reads, where one large response serves many partitions, and after any error, so that both paths report
 * errors alike. A consumer with a key filter always uses push, because Fetch has no filter.
 */

import { hasCodec } from '../../protocol/codecs/compression.ts';
import { ERROR_CODE, errorFor, KafkaError } from '../../protocol/errors/errors.ts';
import { FROM, type PushedPartition, Subscribe } from '../../protocol/messages/subscribe.ts';
import { compressionsIn } from '../../protocol/records/record-batch.ts';
import { totalBytes } from '../../transport/websocket/ws-fragments.ts';
import type { Cluster } from '../cluster/cluster.ts';
import type { PushStream } from '../cluster/push-streams.ts';
import { isRetriable, mustRejoin } from '../errors.ts';
import { NO_FILTER } from '../key-filter.ts';
import type { ChangeSignal } from '../waiting.ts';
import type { FetchPositions } from './fetch-positions.ts';
import type { ConsumerSettings } from './options.ts';
import type { PartitionState } from './partition-state.ts';
import { retryOrFail, waitsForCredentials } from './position-retry.ts';
import type { ConsumerTelemetry } from './stats.ts';

/**
 * A consumer that receives this many bytes within one interval fetches for the next two. Deciding per response
 * would make a fast reader switch back and forth, because it often catches up for a moment.
 */
const BULK_BYTES = 1_048_576;
const BULK_INTERVAL_MS = 1_000;
/** The time for which a partition is fetched after its leader could not serve a subscription. */
const UNAVAILABLE_MS = 30_000;
const CREDIT_BYTES_MAX = 2 ** 30;

interface Subscribed {
  readonly generation: number;
  readonly windowBytes: number;
  stream?: PushStream;
  /** The bytes that were received and not yet returned as credit. */
  owedBytes: number;
}

export class PushReceiver {
  readonly #cluster: Cluster;
  readonly #positions: FetchPositions;
  readonly #telemetry: ConsumerTelemetry;
  readonly #settings: ConsumerSettings;
  readonly #onChange: () => void;
  readonly #changes: ChangeSignal;
  readonly #subscribed = new Map<PartitionState, Subscribed>();
  #interval = { endMs: 0, bytes: 0 };
  #bulkUntilMs = 0;

  constructor(
    cluster: Cluster,
    positions: FetchPositions,
    telemetry: ConsumerTelemetry,
    settings: ConsumerSettings,
    onChange: () => void,
    changes: ChangeSignal,
  ) {
    this.#cluster = cluster;
    this.#positions = positions;
    this.#telemetry = telemetry;
    this.#settings = settings;
    this.#onChange = onChange;
    this.#changes = changes;
  }

  get #isFiltered(): boolean {
    return this.#settings.filter !== NO_FILTER;
  }

  /** Notes whether a fetch has brought the partition to the end of its log. */
  onFetched(state: PartitionState, bytes: number): void {
    const isBulk = this.#measure(bytes);
    const isCaughtUp = !isBulk && state.fetch.offset >= state.endOffset;
    state.caughtUpGeneration = isCaughtUp ? state.generation : -1;
  }

  /** Returns true if the partition should use push instead of its next fetch. */
  wants(state: PartitionState, nowMs: number): boolean {
    if (this.#isFiltered) return true;
    const { rackId, limits } = this.#settings;
    // Subscriptions neither read from followers nor wait for a minimum size.
    if (rackId !== null || limits.fetchBytesMin > 1) return false;
    return state.caughtUpGeneration === state.generation && nowMs >= state.pushRetryAtMs;
  }

  /** Subscribes at the partition's fetch position, unless the prefetch buffer is full. */
  subscribe(state: PartitionState, leaderId: number, leaderEpoch: number): void {
    if (!this.#makeRoom()) return;
    const { limits, isolationLevel, filter } = this.#settings;
    const { topic, topicId, partition, generation, fetch } = state;
    const shareBytes = Math.ceil(limits.prefetchBytesMax / 2 / this.#positions.size);
    const windowBytes = Math.min(
      limits.maxPartitionFetchBytes,
      limits.fetchBytesMax,
      shareBytes,
      CREDIT_BYTES_MAX,
    );
    const subscribed: Subscribed = { generation, windowBytes, owedBytes: 0 };
    this.#close(state);
    this.#subscribed.set(state, subscribed);
    state.busy = true;
    state.requestEpoch = leaderEpoch;

    const isCurrent = () => this.#subscribed.get(state) === subscribed && state.generation === generation;
    const onEnd = (error: Error) => {
      if (isCurrent()) this.#onError(state, error);
      this.#onChange();
    };
    const push = {
      onEnd,
      onPartition: (entry: PushedPartition) => {
        if (isCurrent() && !state.suspended) this.#onPartition(state, subscribed, entry);
        // While the subscription stays open and no credit is due, there is nothing to send.
        if (isCurrent() && !state.suspended && subscribed.owedBytes < windowBytes / 2) this.#changes.wake();
        else this.#onChange();
      },
      onOpen: (stream: PushStream) => {
        subscribed.stream = stream;
        if (!isCurrent()) stream.close();
      },
    };
    const request = {
      ...filter,
      subscriptionId: 0,
      topic,
      topicId,
      partitions: [{ partition, offset: fetch.offset, leaderEpoch: fetch.leaderEpoch }],
      from: FROM.listedOnly,
      isolationLevel,
      creditBytes: windowBytes,
    };
    this.#cluster
      .send(leaderId, Subscribe, request, { timeoutMs: limits.requestTimeoutMs, push })
      .then(this.#onChange, onEnd);
  }

  /** Closes the subscriptions that a seek, pause or revocation has outdated, and returns credit to the others. */
  pump(): void {
    for (const [state, subscribed] of this.#subscribed) {
      const { generation, owedBytes, windowBytes, stream } = subscribed;
      if (state.generation !== generation || state.paused || state.suspended) this.#close(state);
      else if (stream && owedBytes >= windowBytes / 2 && state.bufferedBytes < windowBytes) {
        subscribed.owedBytes = 0;
        stream.grant(owedBytes);
      }
    }
  }

  #onPartition(state: PartitionState, subscribed: Subscribed, entry: PushedPartition): void {
    const { errorCode, records, nextOffset, leaderEpoch, endOffset } = entry;
    if (errorCode !== ERROR_CODE.NONE) {
      this.#onPartitionError(state, entry);
      return;
    }
    // Each subscription may exceed its credit by one batch, so credit alone does not bound the buffer. A
    // missing codec is loaded by the fetch that follows.
    const isReadable = records.every((run) => [...compressionsIn(run)].every(hasCodec));
    if (!isReadable || state.paused || !this.#makeRoom()) {
      this.#close(state);
      return;
    }
    const bytes = totalBytes(records);
    subscribed.owedBytes += bytes;
    this.#telemetry.stats.bytesFetched += bytes;
    state.fetchedWallMs = this.#cluster.runtime.clock.wallMs();
    state.endOffset = endOffset;
    this.#positions.onPushed(state, records, { offset: nextOffset, leaderEpoch });
    if (!this.#isFiltered && this.#measure(bytes)) this.#close(state);
  }

  /** Counts received bytes, and returns true while the consumer is reading in bulk. */
  #measure(bytes: number): boolean {
    const nowMs = this.#cluster.runtime.clock.monotonicMs();
    if (nowMs >= this.#interval.endMs) this.#interval = { endMs: nowMs + BULK_INTERVAL_MS, bytes: 0 };
    this.#interval.bytes += bytes;
    if (this.#interval.bytes >= BULK_BYTES) this.#bulkUntilMs = nowMs + 2 * BULK_INTERVAL_MS;
    return nowMs < this.#bulkUntilMs;
  }

  #onPartitionError(state: PartitionState, entry: PushedPartition): void {
    const { errorCode, divergingEpoch: diverging, logStartOffset } = entry;
    if (!this.#isFiltered) {
      this.#onError(state, errorFor(errorCode));
      return;
    }
    this.#close(state);
    if (diverging)
      this.#positions.onDiverged(state, { offset: diverging.endOffset, leaderEpoch: diverging.epoch });
    else if (errorCode === ERROR_CODE.OFFSET_OUT_OF_RANGE)
      this.#positions.onOutOfRange(state, logStartOffset);
    else {
      // As with a fetched batch that is corrupt, `poll` throws the error and the consumer reads the batch again.
      this.#positions.report(errorFor(errorCode));
      this.#onError(state, errorFor(errorCode));
    }
  }

  #onError(state: PartitionState, error: Error): void {
    this.#close(state);
    const { runtime, limits } = this.#cluster;
    const code = error instanceof KafkaError ? error.code : undefined;
    // A node that has reached its limit of subscriptions still serves fetches.
    if (!this.#isFiltered && code === 'BROKER_NOT_AVAILABLE')
      state.pushRetryAtMs = runtime.clock.monotonicMs() + UNAVAILABLE_MS;
    else if (
      this.#isFiltered ||
      isRetriable(error) ||
      mustRejoin(error) ||
      waitsForCredentials(this.#cluster, this.#settings, error)
    )
      retryOrFail(this.#cluster, this.#settings, this.#positions, this.#telemetry, state, error);
    else if (code !== 'OFFSET_OUT_OF_RANGE') {
      // The node is too old or rejects this subscription. That may change, for example with an upgrade.
      state.pushRetryAtMs = runtime.clock.monotonicMs() + limits.metadataMaxAgeMs;
      const { topic, partition } = state;
      runtime.logger.debug({ topic, partition, err: error }, 'Push is unavailable, so the consumer fetches');
    }
  }

  /** Returns whether the prefetch buffer has room, after dropping the records of paused partitions if necessary. */
  #makeRoom(): boolean {
    const { prefetchBytesMax } = this.#settings.limits;
    if (this.#positions.bufferedBytes >= prefetchBytesMax) this.#positions.dropPaused();
    return this.#positions.bufferedBytes < prefetchBytesMax;
  }

  #close(state: PartitionState): void {
    const subscribed = this.#subscribed.get(state);
    if (subscribed === undefined) return;
    this.#subscribed.delete(state);
    subscribed.stream?.close();
    state.caughtUpGeneration = -1;
    if (state.generation === subscribed.generation) state.busy = false;
  }
}
