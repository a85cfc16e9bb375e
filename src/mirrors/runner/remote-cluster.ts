/**
 * The source or the target of a mirror. Unlike the client's `Cluster`, it assumes nothing that Apache Kafka lacks,
 * knows all topics, and never adopts another cluster that appears at the same address.
 */

import { ConnectorError } from '../../connectors/runtime/errors.ts';
import { NodeDirectory } from '../../core/client/cluster/node-directory.ts';
import { retryUntil } from '../../core/client/cluster/retry.ts';
import type { ClientRuntime, NodeLink } from '../../core/client/cluster/rpc.ts';
import { isRetriable } from '../../core/client/errors.ts';
import { registerTwin } from '../../core/platform/process/twin-classes.ts';
import type { Api } from '../../core/protocol/api.ts';
import { ZERO_UUID } from '../../core/protocol/bytes/uuid.ts';
import { ERROR_CODE, errorFor, KafkaError } from '../../core/protocol/errors/errors.ts';
import { Fetch, type FetchResponse } from '../../core/protocol/messages/fetch.ts';
import { ListOffsets } from '../../core/protocol/messages/list-offsets.ts';
import { Metadata, type MetadataResponse } from '../../core/protocol/messages/metadata.ts';
import { listOffsetsRequest, WITH_ERASED } from '../../core/protocol/reading/read-requests.ts';
import { FetchSession } from './fetch-session.ts';
import { NEAR_PARTITION_BYTES } from './fetch-size.ts';

/** A mirror cannot do what was asked. The message has the cause and the remedy. */
export class MirrorError extends ConnectorError<'MIRROR_FAILED'> {
  override readonly name = 'MirrorError';

  constructor(message: string, options?: ErrorOptions) {
    super('MIRROR_FAILED', message, '"odradek mirror status" shows the state of each topic.', options);
  }
}
registerTwin('MirrorError', MirrorError);

/** A topic, with its partitions in order. */
export type RemoteTopic = MetadataResponse['topics'][number] & { readonly name: string };
export type Fetched = FetchResponse['responses'][number]['partitions'][number];

export interface PartitionName {
  readonly topic: string;
  readonly topicId: string;
  readonly partition: number;
}

export interface FetchPosition extends PartitionName {
  readonly offset: number;
  /** The leader epoch of the record before `offset`, or -1 to skip the check for divergence. */
  readonly lastEpoch: number;
}

interface FetchOptions {
  readonly waitMs?: number;
  readonly bytesMax?: number;
  readonly partitionBytesMax?: number;
  readonly isCommitted?: boolean;
  readonly channel?: string;
  readonly session?: FetchSession | undefined;
}

/** Short enough for a heartbeat to try another node before the lease ends. */
const CONTROL_TIMEOUT_MS = 4_000;
/** A source that enforces a quota delays its responses. */
const DATA_TIMEOUT_MS = 30_000;
const WITHOUT_SESSION = -1;
const RETRY_MS = 60_000;
const BACKOFF = { retryBackoffMs: 50, retryBackoffMaxMs: 1_000 };
/** `poll` lists all topics less often in a larger cluster, which bounds the cost for both sides. */
const LISTING_MS_PER_PARTITION = 10;
const LISTING_MS_MAX = 30_000;
/**
 * The wait of a fetch for records that are known to exist. Local ones come at once, but before KIP-1018 the wait is
 * also the timeout of a read from tiered storage.
 */
export const STORED_WAIT_MS = 10_000;

export class RemoteCluster {
  readonly runtime: ClientRuntime;
  readonly #nodes: NodeDirectory;
  readonly #links = new Map<string, NodeLink>();
  #refreshing: Promise<void> | undefined;
  #nextListingMs = 0;
  #isClosed = false;
  clusterId = '';
  /** The topics by name, as of the last `refresh`. */
  topics: ReadonlyMap<string, RemoteTopic> = new Map();

  constructor(bootstrap: readonly string[], runtime: ClientRuntime) {
    this.#nodes = new NodeDirectory(bootstrap, runtime);
    this.runtime = runtime;
  }

  /** The bootstrap addresses, without any credentials or query. */
  get address(): string {
    return this.#nodes.bootstrap.map((url) => new URL(url).host).join(',');
  }

  /** The first bootstrap address as a command takes it, without any credentials or query. */
  get url(): string {
    const { protocol, host, pathname } = new URL(this.#nodes.bootstrap[0] as string);
    return `${protocol}//${host}${pathname === '/' ? '' : pathname}`;
  }

  /** True if the cluster is reached with Kafka's protocol. */
  get isKafka(): boolean {
    return this.#nodes.bootstrap.some((url) => url.startsWith('kafka:'));
  }

  get nodeIds(): number[] {
    return this.#nodes.nodeIds;
  }

  /** Reads the brokers and all topics. Concurrent calls share one request. */
  refresh(): Promise<void> {
    this.#refreshing ??= this.#refresh().finally(() => {
      this.#refreshing = undefined;
    });
    return this.#refreshing;
  }

  /** Reads the brokers and the named topics, or all topics if that is due. */
  async poll(names: readonly string[]): Promise<void> {
    if (this.runtime.clock.monotonicMs() >= this.#nextListingMs) return this.refresh();
    const named = new Set(names);
    const topics = [...named].map((name) => ({ name, topicId: ZERO_UUID }));
    const found = this.#learn(await this.sendAny(Metadata, { topics, allowAutoTopicCreation: false }));
    if (named.size > 0)
      this.topics = new Map([...[...this.topics].filter(([name]) => !named.has(name)), ...found]);
  }

  /** Returns the leader of a partition. @throws KafkaError if it has none */
  leaderOf({ topic, topicId, partition }: PartitionName): RemoteTopic['partitions'][number] {
    const found = this.topics.get(topic);
    if (found?.topicId !== topicId)
      throw new KafkaError(
        'UNKNOWN_TOPIC_ID',
        `${this.address} does not list the topic ${topic}; it was deleted or recreated, or an ACL hides it`,
      );
    const led = found.partitions[partition];
    if (led && this.#nodes.urlOf(led.leaderId)) return led;
    throw new KafkaError('LEADER_NOT_AVAILABLE', `${topic}-${partition} has no leader at ${this.address}`);
  }

  /** Sends a request to one node. Each channel has its own connection, because Kafka responds in order. */
  async send<Request, Response>(
    nodeId: number,
    api: Api<Request, Response>,
    request: NoInfer<Request>,
    channel = 'requests',
  ): Promise<Response> {
    const url = this.#nodes.urlOf(nodeId);
    if (url === undefined) throw new KafkaError('BROKER_NOT_AVAILABLE', `node ${nodeId} is not known`);
    return await this.#send(url, api, request, channel, DATA_TIMEOUT_MS);
  }

  /** Sends an idempotent request to one node after another, until one responds. */
  sendAny<Request, Response>(api: Api<Request, Response>, request: NoInfer<Request>): Promise<Response> {
    return this.#atAnyNode((url) => this.#send(url, api, request, 'control', CONTROL_TIMEOUT_MS));
  }

  /** Repeats `step` with fresh metadata while it fails retriably, by default for up to a minute. */
  retry<T>(step: () => Promise<T>, timeoutMs = RETRY_MS): Promise<T> {
    const { runtime } = this;
    return retryUntil(
      { runtime, limits: BACKOFF, closed: false },
      runtime.clock.monotonicMs() + timeoutMs,
      async (attempt) => {
        if (attempt.number > 0) await this.refresh();
        return step();
      },
    );
  }

  /** Fetches partitions from their leader. The results are in the order of `positions`, and a quota can omit some. */
  async fetch(
    nodeId: number,
    positions: readonly FetchPosition[],
    options: FetchOptions = {},
  ): Promise<(Fetched | undefined)[]> {
    const { waitMs = 0, bytesMax = NEAR_PARTITION_BYTES, partitionBytesMax = bytesMax } = options;
    const session = options.session ?? new FetchSession();
    const wasOpen = session.isOpen;
    try {
      const request = session.request(positions, (position) => this.leaderOf(position).leaderEpoch, {
        maxWaitMs: waitMs,
        maxBytes: bytesMax,
        partitionMaxBytes: partitionBytesMax,
        isolationLevel: Number(options.isCommitted ?? false),
      });
      for (const { partitions } of request.topics)
        for (const entry of partitions) entry.logStartOffset = WITH_ERASED;
      const sent = options.session ? request : { ...request, sessionEpoch: WITHOUT_SESSION };
      return session.results(succeeded(await this.send(nodeId, Fetch, sent, options.channel)));
    } catch (error) {
      session.reset();
      // A broker may evict a session at any time, which is no failure of the partitions.
      if (!(wasOpen && error instanceof KafkaError && error.code.includes('FETCH_SESSION'))) throw error;
      return this.fetch(nodeId, positions, options);
    }
  }

  /** Fetches one partition, by default without waiting. The caller checks the error code. */
  async fetchOne(position: FetchPosition, options?: FetchOptions): Promise<Fetched> {
    const [fetched] = await this.fetch(this.leaderOf(position).leaderId, [position], options);
    if (fetched) return fetched;
    throw new KafkaError('THROTTLING_QUOTA_EXCEEDED', `${this.address} throttles the fetches`);
  }

  /** Returns the log start offset, the high watermark or the last stable offset of a partition. */
  async offsetOf(at: PartitionName, which: 'start' | 'end' | 'stable'): Promise<number> {
    const { leaderId, leaderEpoch } = this.leaderOf(at);
    const partitions = [{ partition: at.partition, leaderEpoch }];
    const timestamp = which === 'start' ? -2 : -1;
    const request = listOffsetsRequest(at.topic, partitions, timestamp, Number(which === 'stable'));
    const { topics } = await this.send(leaderId, ListOffsets, request);
    const result = topics[0]?.partitions[0];
    if (result && succeeded(result).offset >= 0) return result.offset;
    throw new KafkaError(
      'OFFSET_NOT_AVAILABLE',
      `${this.address} returned no offset for ${at.topic}-${at.partition}`,
    );
  }

  close(): void {
    this.#isClosed = true;
    for (const link of this.#links.values()) link.close();
  }

  async #refresh(): Promise<void> {
    const startMs = this.runtime.clock.monotonicMs();
    const listing = await this.#atAnyNode(async (url) => {
      const read = (topics: [] | null, timeoutMs: number) =>
        this.#send(url, Metadata, { topics, allowAutoTopicCreation: false }, 'listing', timeoutMs);
      // The listing of a large cluster takes long, so a small request first shows that the node is alive.
      await read([], CONTROL_TIMEOUT_MS);
      return read(null, DATA_TIMEOUT_MS);
    });
    this.topics = this.#learn(listing);
    const partitions = listing.topics.reduce((sum, topic) => sum + topic.partitions.length, 0);
    this.#nextListingMs = startMs + Math.min(partitions * LISTING_MS_PER_PARTITION, LISTING_MS_MAX);
  }

  /** Returns the topics of a response. */
  #learn(response: MetadataResponse): Map<string, RemoteTopic> {
    const { brokers, clusterId, topics } = succeeded(response);
    if (!clusterId || brokers.length === 0)
      throw new KafkaError('BROKER_NOT_AVAILABLE', `${this.address} is starting`);
    this.#checkCluster(clusterId);
    this.clusterId = clusterId;
    for (const { partitions } of topics) partitions.sort((a, b) => a.partitionIndex - b.partitionIndex);
    return new Map(
      topics
        .filter((topic): topic is RemoteTopic => topic.name !== null && topic.partitions.length > 0)
        .map((topic) => [topic.name, topic]),
    );
  }

  #checkCluster(found = this.clusterId): void {
    if (this.clusterId !== '' && found !== this.clusterId)
      throw new MirrorError(`${this.address} is now the cluster ${found}, and no longer ${this.clusterId}`);
  }

  async #atAnyNode<T>(step: (url: string) => Promise<T>): Promise<T> {
    // The order is random, so that an isolated node with stale metadata is not asked forever.
    const urls = this.#nodes.candidates(false);
    let failure: unknown;
    for (const url of urls) {
      try {
        return await step(url);
      } catch (error) {
        if (!isRetriable(error)) throw error;
        failure = error;
      }
    }
    throw failure;
  }

  async #send<Request, Response>(
    url: string,
    api: Api<Request, Response>,
    request: Request,
    channel: string,
    timeoutMs: number,
  ): Promise<Response> {
    if (this.#isClosed) throw new MirrorError('the mirror is shutting down');
    if (api.key !== Metadata.key) this.#checkCluster(this.#nodes.clusterId);
    const key = `${url} ${channel}`;
    const link =
      this.#links.get(key) ??
      this.runtime.openLink(
        url,
        () => {},
        () => false,
        this.#nodes,
      );
    this.#links.set(key, link);
    try {
      const response = await link.send(api, request, { timeoutMs });
      // A link with Kafka's protocol does not report to the directory itself.
      const error =
        api.key === Metadata.key && this.isKafka && this.#nodes.learn(url, response as MetadataResponse);
      if (error) throw error;
      this.#nodes.noteSuccess(url);
      return response;
    } catch (error) {
      this.#nodes.noteFailure(url);
      throw error;
    }
  }
}

/** Returns a response, or a part of one, that has no error. @throws KafkaError */
export function succeeded<T extends { readonly errorCode: number; readonly errorMessage?: string | null }>(
  result: T,
): T {
  if (result.errorCode !== ERROR_CODE.NONE) throw errorFor(result.errorCode, result.errorMessage);
  return result;
}
