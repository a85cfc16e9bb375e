/**
 * The client with which a node reads and writes the partitions of its own cluster. It finds leaders in the node's
 * metadata image, and uses the connections between nodes, so neither ACLs nor quotas apply.
 */

import type { Clock, Timers } from '../../platform/ports.ts';
import { backoffMs, retry } from '../../platform/time/retry.ts';
import type { Api } from '../../protocol/api.ts';
import { KafkaError } from '../../protocol/errors/errors.ts';
import { Fetch, type FetchResponse } from '../../protocol/messages/fetch.ts';
import { ListOffsets, type ListOffsetsResponse } from '../../protocol/messages/list-offsets.ts';
import {
  LookupKeys,
  type LookupKeysRequest,
  type LookupKeysResponse,
} from '../../protocol/messages/lookup-keys.ts';
import { Produce, type ProduceResponse } from '../../protocol/messages/produce.ts';
import {
  type FetchOptions,
  fetchRequest,
  listOffsetsRequest,
  type PartitionRead,
} from '../../protocol/reading/read-requests.ts';
import { verifiedLookup } from '../../protocol/reading/verify-fetched.ts';
import type { MetadataImage } from './image.ts';

export type Produced = ProduceResponse['responses'][number]['partitionResponses'][number];
type Listed = ListOffsetsResponse['topics'][number]['partitions'][number];

/** Sends a request with the node's identity to any node, including this one, without retrying. */
export type SendToNode = <Request, Response>(
  nodeId: number,
  api: Api<Request, Response>,
  request: NoInfer<Request>,
  timeoutMs: number,
) => Promise<Response>;

export interface LeaderClientOptions {
  readonly clock: Clock;
  readonly timers: Timers;
  /** The time to wait for a response, in addition to the `maxWaitMs` of a fetch. */
  readonly timeoutMs: number;
  readonly send: SendToNode;
  image(): MetadataImage;
  /** True if an error means that a request got no response. */
  isConnectionError(error: unknown): boolean;
}

export interface RetryOptions {
  /** No further attempt is scheduled after this long. */
  readonly forMs: number;
  /** True if the caller gives up despite a transient error. It is asked again after the backoff. */
  isFinal(error: unknown): boolean;
  onRetry?(error: unknown): void;
  /** Converts the last error when `forMs` has passed. */
  expired?(error: unknown): Error;
}

/** The time for which a leader waits for its followers. */
const REPLICATION_MS_MAX = 3_000;
/** The backoff stays short, because most failures end as soon as this node applies a change of leader. */
const BACKOFF_MS_MIN = 50;
const BACKOFF_MS_MAX = 100;

/** `produce`, `fetch` and `listOffset` make one attempt, and leave a partition's error code to the caller. */
export class LeaderClient {
  readonly #options: LeaderClientOptions;

  constructor(options: LeaderClientOptions) {
    this.#options = options;
  }

  /** Returns the id of a partition's leader, or -1. */
  leaderOf(topicId: string, partition: number): number {
    return this.#options.image().partition(topicId, partition)?.leader ?? -1;
  }

  /** Writes a batch with `acks=all`. The batch is not modified. */
  async produce(
    topicId: string,
    partition: number,
    batch: Uint8Array,
    transactionalId: string | null = null,
  ): Promise<Produced> {
    const { send, timeoutMs } = this.#options;
    const { name, leader } = this.#locate(topicId, partition);
    // A local leader stamps the batch and keeps it, so each attempt gets a copy.
    const partitionData = [{ index: partition, records: [new Uint8Array(batch)], expectedEndOffset: -1 }];
    const topicData = [{ name, topicId, partitionData }];
    const request = { transactionalId, acks: -1, timeoutMs: REPLICATION_MS_MAX, topicData };
    const { responses } = await send(leader, Produce, request, timeoutMs);
    return present(responses[0]?.partitionResponses[0]);
  }

  /** Reads partitions of one leader as a consumer without a fetch session. The caller must verify the batches. */
  async fetch(
    leaderId: number,
    reads: readonly PartitionRead[],
    options: FetchOptions & { readonly logStartOffset?: number },
  ): Promise<FetchResponse> {
    if (leaderId < 0) throw new KafkaError('LEADER_NOT_AVAILABLE');
    const request = fetchRequest(reads, (read) => this.#epochOf(read.topicId, read.partition), options);
    for (const { partitions } of request.topics)
      for (const entry of partitions) entry.logStartOffset = options.logStartOffset ?? -1;
    return await this.#options.send(leaderId, Fetch, request, options.maxWaitMs + this.#options.timeoutMs);
  }

  /** Looks up a timestamp, or a special value of ListOffsets such as -1 (latest). */
  async listOffset(
    topicId: string,
    partition: number,
    timestamp: number,
    isolationLevel: number,
  ): Promise<Listed> {
    return present((await this.listOffsets(topicId, [partition], timestamp, isolationLevel))[0]);
  }

  /** Looks up one timestamp in several partitions, at the leader of the first. */
  async listOffsets(
    topicId: string,
    indexes: readonly number[],
    timestamp: number,
    isolationLevel: number,
  ): Promise<readonly Listed[]> {
    const { send, timeoutMs } = this.#options;
    const { name, leader } = this.#locate(topicId, indexes[0] ?? 0);
    const partitions = indexes.map((partition) => ({
      partition,
      leaderEpoch: this.#epochOf(topicId, partition),
    }));
    const request = listOffsetsRequest(name, partitions, timestamp, isolationLevel);
    const { topics } = await send(leader, ListOffsets, request, timeoutMs);
    return topics[0]?.partitions ?? [];
  }

  /** Reads partitions of one leader by key. Each partition must name the leader epoch that this node knows. */
  async lookupKeys(leaderId: number, request: LookupKeysRequest): Promise<LookupKeysResponse> {
    if (leaderId < 0) throw new KafkaError('LEADER_NOT_AVAILABLE');
    const response = await this.#options.send(leaderId, LookupKeys, request, this.#options.timeoutMs);
    return verifiedLookup(request.topic, response);
  }

  /** Repeats `attempt` while it fails with an error that a failover or a reconnection can resolve. */
  retry<T>(attempt: () => Promise<T>, { forMs, isFinal, onRetry, expired }: RetryOptions): Promise<T> {
    const { clock, timers } = this.#options;
    const deadlineMs = clock.monotonicMs() + forMs;
    let last: unknown;
    return retry(
      timers,
      (failures) => (failures > 0 && isFinal(last) ? Promise.reject(last) : attempt()),
      (error, failures) => {
        if (isFinal(error) || !this.#isTransient(error)) throw error;
        if (clock.monotonicMs() >= deadlineMs) throw expired?.(error) ?? error;
        last = error;
        onRetry?.(error);
        return backoffMs(failures, BACKOFF_MS_MIN, BACKOFF_MS_MAX);
      },
    );
  }

  #isTransient(error: unknown): boolean {
    if (!(error instanceof KafkaError)) return this.#options.isConnectionError(error);
    // A node has no address until its registration is applied.
    return error.retriable || error.code === 'BROKER_NOT_AVAILABLE';
  }

  #epochOf(topicId: string, partition: number): number {
    return this.#options.image().partition(topicId, partition)?.leaderEpoch ?? -1;
  }

  #locate(topicId: string, partition: number): { name: string; leader: number } {
    const topic = this.#options.image().topics.get(topicId);
    if (!topic) throw new KafkaError('UNKNOWN_TOPIC_ID', 'the topic was deleted');
    const { leader = -1 } = topic.partitions[partition] ?? {};
    if (leader < 0) throw new KafkaError('LEADER_NOT_AVAILABLE');
    return { name: topic.name, leader };
  }
}

function present<Result>(result: Result | undefined): Result {
  if (result === undefined) throw new KafkaError('UNKNOWN_SERVER_ERROR', 'the response omits the partition');
  return result;
}
