/**
 * Prefetches records, up to `prefetchBytesMax`, from partition leaders or from followers in the consumer's
 * rack. Partitions that have caught up are handed to `push-receiver.ts`.
 */

import { errorIn } from '../../protocol/access/denials.ts';
import { hasCodec, loadCodec } from '../../protocol/codecs/compression.ts';
import { ERROR_CODE, errorFor } from '../../protocol/errors/errors.ts';
import { Fetch, type FetchRequest, type FetchResponse } from '../../protocol/messages/fetch.ts';
import { AbortedBatches } from '../../protocol/reading/aborted-batches.ts';
import { fetchRequest } from '../../protocol/reading/read-requests.ts';
import { compressionsIn } from '../../protocol/records/record-batch.ts';
import { totalBytes } from '../../transport/websocket/ws-fragments.ts';
import type { Cluster } from '../cluster/cluster.ts';
import type { PartitionMetadata } from '../cluster/metadata-cache.ts';
import { ResponseLimitError } from '../cluster/rpc-link.ts';
import { addTo } from '../grouping.ts';
import type { ChangeSignal } from '../waiting.ts';
import type { FetchPositions } from './fetch-positions.ts';
import { type ConsumerSettings, ISOLATION } from './options.ts';
import type { PartitionState } from './partition-state.ts';
import { retryOrFail } from './position-retry.ts';
import { PushReceiver } from './push-receiver.ts';
import type { ConsumerTelemetry } from './stats.ts';

/**
 * A partition in an in-flight fetch. If its `generation` changes, for example on a seek, the response is
 * ignored.
 */
interface RequestedPartition {
  readonly state: PartitionState;
  readonly generation: number;
}

type PartitionResponse = FetchResponse['responses'][number]['partitions'][number];

/**
 * The maximum number of concurrent fetches per broker. A second fetch lets a newly fetchable partition
 * proceed while the first fetch is still long polling.
 */
const FETCHES_PER_NODE_MAX = 2;

export class Fetcher {
  readonly push: PushReceiver;
  readonly #cluster: Cluster;
  readonly #positions: FetchPositions;
  readonly #telemetry: ConsumerTelemetry;
  readonly #settings: ConsumerSettings;
  /** Called after each fetch completes or fails, to wake the consumer. */
  readonly #onChange: () => void;
  readonly #inFlight = new Map<number, number>();
  #reservedBytes = 0;

  constructor(
    cluster: Cluster,
    positions: FetchPositions,
    telemetry: ConsumerTelemetry,
    settings: ConsumerSettings,
    onChange: () => void,
    changes: ChangeSignal,
  ) {
    this.push = new PushReceiver(cluster, positions, telemetry, settings, onChange, changes);
    this.#cluster = cluster;
    this.#positions = positions;
    this.#telemetry = telemetry;
    this.#settings = settings;
    this.#onChange = onChange;
  }

  /**
   * Starts all fetches that are possible now. Returns the time (monotonic) at which the next backoff expires.
   */
  pump(nowMs: number): number {
    this.push.pump();
    let wakeAtMs = Number.POSITIVE_INFINITY;
    const byNode = new Map<number, PartitionState[]>();
    for (const state of this.#positions.all()) {
      if (state.phase !== 'fetching' || !this.#isFetchable(state)) continue;
      const partition = this.#cluster.metadata.partitionById(state);
      if (partition?.leaderId === undefined) {
        this.#cluster.requestUpdate();
        continue;
      }
      this.#positions.onLeaderEpoch(state, partition.leaderEpoch);
      if (nowMs < state.retryAtMs) wakeAtMs = Math.min(wakeAtMs, state.retryAtMs);
      else if (state.phase !== 'fetching') continue;
      else if (this.push.wants(state, nowMs))
        this.push.subscribe(state, partition.leaderId, partition.leaderEpoch);
      else {
        if (!this.#hasReadReplica(state, partition, nowMs)) state.follower = undefined;
        addTo(byNode, state.follower?.id ?? partition.leaderId, state);
      }
    }
    for (const [nodeId, states] of byNode) this.#fetchFrom(nodeId, states);
    return wakeAtMs;
  }

  /**
   * Returns true if the partition has a preferred read replica that is still in sync and has not expired
   * (KIP-392).
   */
  #hasReadReplica(
    { follower }: PartitionState,
    { leaderEpoch, isr }: PartitionMetadata,
    nowMs: number,
  ): boolean {
    if (follower === undefined || follower.leaderEpoch !== leaderEpoch) return false;
    return nowMs < follower.untilMs && isr.includes(follower.id);
  }

  /**
   * Abandons in-flight requests to former leaders and out-of-sync followers, so that they can be sent to the
   * current leader.
   */
  onLeadersChanged(): void {
    for (const state of this.#positions.all()) {
      const partition = this.#cluster.metadata.partitionById(state);
      if (partition?.leaderId === undefined || !state.busy) continue;
      const isOutOfSync = state.follower !== undefined && !partition.isr.includes(state.follower.id);
      if (partition.leaderEpoch > state.requestEpoch || isOutOfSync) {
        state.generation++;
        state.busy = false;
        state.follower = undefined;
      }
    }
  }

  #isFetchable(state: PartitionState): boolean {
    const { maxPartitionFetchBytes, prefetchBytesMax } = this.#settings.limits;
    if (state.busy || state.paused || state.suspended || state.bufferedBytes >= maxPartitionFetchBytes)
      return false;
    // Partitions whose handlers are behind leave half of the buffer to the others.
    return this.#positions.bufferedBytes < prefetchBytesMax / 2 || !state.inProgress?.isFull;
  }

  get #freeBytes(): number {
    return this.#settings.limits.prefetchBytesMax - this.#positions.bufferedBytes - this.#reservedBytes;
  }

  #fetchFrom(nodeId: number, states: PartitionState[]): void {
    const inFlight = this.#inFlight.get(nodeId) ?? 0;
    if (inFlight >= FETCHES_PER_NODE_MAX) return;
    if (this.#freeBytes <= 0) this.#positions.dropPaused();
    if (this.#freeBytes <= 0) return;
    // A fetch reserves `maxBytes` of the prefetch buffer until its response arrives. Use at most half of the
    // free space, so that a long poll to an idle broker does not block fetches from other brokers.
    const maxBytes = Math.min(this.#settings.limits.fetchBytesMax, Math.ceil(this.#freeBytes / 2));
    // List the least recently served partition first, because a broker fills its response in request order.
    states.sort((a, b) => a.fetchedAt - b.fetchedAt);
    const requested = states.map((state) => ({ state, generation: state.generation }));
    for (const { state } of requested) {
      state.busy = true;
      state.requestEpoch = this.#cluster.metadata.partitionById(state)?.leaderEpoch ?? -1;
    }
    this.#inFlight.set(nodeId, inFlight + 1);
    this.#reservedBytes += maxBytes;
    void this.#fetch(nodeId, requested, this.#requestOf(states, maxBytes)).finally(() => {
      this.#reservedBytes -= maxBytes;
      this.#inFlight.set(nodeId, (this.#inFlight.get(nodeId) ?? 1) - 1);
      this.#onChange();
    });
  }

  async #fetch(
    nodeId: number,
    requested: readonly RequestedPartition[],
    request: FetchRequest,
  ): Promise<void> {
    const { fetchWaitMs, requestTimeoutMs } = this.#settings.limits;
    const { clock } = this.#cluster.runtime;
    const { stats } = this.#telemetry;
    const sentAtMs = clock.monotonicMs();
    stats.fetches++;
    stats.fetchesInFlight++;
    try {
      const response = await this.#cluster.send(nodeId, Fetch, request, {
        timeoutMs: requestTimeoutMs + fetchWaitMs,
        slowMs: this.#cluster.limits.slowRequestMs + fetchWaitMs,
      });
      stats.fetchLatencyMs.observe(clock.monotonicMs() - sentAtMs);
      if (response.errorCode !== ERROR_CODE.NONE) throw errorFor(response.errorCode);
      const results = new Map<string, PartitionResponse>();
      for (const { topicId, partitions } of response.responses) {
        for (const result of partitions) results.set(`${topicId}:${result.partitionIndex}`, result);
      }
      const missing = missingCodecs([...results.values()]);
      // Load the compression codecs that the fetched batches need. A failure is ignored here, because `poll`
      // reports it when it reaches a batch that uses the codec.
      if (missing.length > 0) await Promise.allSettled(missing.map(loadCodec));
      for (const { state, generation } of requested) {
        if (state.generation !== generation) continue;
        state.busy = false;
        const result = results.get(`${state.topicId}:${state.partition}`);
        if (result !== undefined) this.#onResponse(state, result);
      }
    } catch (error) {
      // A response above `responseBytesMax` fails every fetch on the connection, which all consumers of this
      // client share. This fetch may not be the cause, so it is retried. If it is the cause, the retries may
      // never succeed, so the application gets the error too.
      if (error instanceof ResponseLimitError) this.#positions.report(error);
      for (const { state, generation } of requested) {
        if (state.generation === generation) this.#onFailure(state, error as Error);
      }
    } finally {
      stats.fetchesInFlight--;
    }
  }

  #onResponse(state: PartitionState, result: PartitionResponse): void {
    const { errorCode, divergingEpoch, currentLeader, logStartOffset, preferredReadReplica } = result;
    if (errorCode === ERROR_CODE.NONE && preferredReadReplica >= 0) {
      const { clock } = this.#cluster.runtime;
      const untilMs = clock.monotonicMs() + this.#cluster.limits.metadataMaxAgeMs;
      state.follower = { id: preferredReadReplica, leaderEpoch: state.requestEpoch, untilMs };
      return;
    }
    if (errorCode === ERROR_CODE.OFFSET_OUT_OF_RANGE) {
      this.#positions.onOutOfRange(state, logStartOffset);
      return;
    }
    if (errorCode !== ERROR_CODE.NONE) {
      // Corrupt records stay so until an operator acts, so the application learns of them once it is there.
      const { topic, partition, fetch, next, failures } = state;
      if (errorCode === ERROR_CODE.CORRUPT_MESSAGE && failures > 1 && fetch.offset === next.offset)
        this.#positions.report(
          errorFor(errorCode, `${topic}-${partition} is corrupt at offset ${next.offset}`),
        );
      this.#onFailure(state, errorIn(result));
      // The error response may name the new leader (KIP-951). Apply that hint only after `#onFailure`: the
      // hint may start a fetch from the new leader, and `#onFailure` would then treat that fetch as the
      // failed one.
      const { leaderId, leaderEpoch } = currentLeader;
      if (leaderId >= 0) this.#cluster.leaderHint(state.topicId, state.partition, leaderId, leaderEpoch);
      return;
    }
    const { epoch, endOffset } = divergingEpoch;
    if (epoch >= 0 && endOffset >= 0) {
      this.#positions.onDiverged(state, { offset: endOffset, leaderEpoch: epoch });
      return;
    }
    const bytes = totalBytes(result.records);
    this.#telemetry.stats.bytesFetched += bytes;
    state.fetchedWallMs = this.#cluster.runtime.clock.wallMs();
    const { highWatermark, lastStableOffset, abortedTransactions, records } = result;
    state.endOffset =
      this.#settings.isolationLevel === ISOLATION.read_committed ? lastStableOffset : highWatermark;
    state.gaps = result.gaps ?? state.gaps;
    this.#positions.onFetched(state, records, new AbortedBatches(abortedTransactions ?? []));
    this.push.onFetched(state, bytes);
  }

  #onFailure(state: PartitionState, error: Error): void {
    // Fall back to the leader, which may select another read replica.
    state.follower = undefined;
    retryOrFail(this.#cluster, this.#settings, this.#positions, this.#telemetry, state, error);
  }

  #requestOf(states: readonly PartitionState[], maxBytes: number): FetchRequest {
    const { fetchWaitMs, fetchBytesMin, maxPartitionFetchBytes } = this.#settings.limits;
    const reads = states.map(({ topicId, partition, fetch }) => ({
      topicId,
      partition,
      offset: fetch.offset,
      lastFetchedEpoch: fetch.leaderEpoch,
    }));
    const { metadata } = this.#cluster;
    return fetchRequest(reads, (read) => (metadata.partitionById(read) as PartitionMetadata).leaderEpoch, {
      maxWaitMs: fetchWaitMs,
      minBytes: fetchBytesMin,
      maxBytes,
      partitionMaxBytes: Math.min(maxPartitionFetchBytes, maxBytes),
      isolationLevel: this.#settings.isolationLevel,
      rackId: this.#settings.rackId ?? '',
    });
  }
}

/** Returns the ids of the compression codecs that these responses use and that are not loaded yet. */
function missingCodecs(results: readonly PartitionResponse[]): number[] {
  const missing = new Set<number>();
  for (const { records } of results) {
    for (const run of records) for (const id of compressionsIn(run)) if (!hasCodec(id)) missing.add(id);
  }
  return [...missing];
}
