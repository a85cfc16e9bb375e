import type { MetadataImage } from '../../../cluster/metadata/image.ts';
import { resolveTopic, unknownTopic } from '../../../cluster/metadata/resolve-topic.ts';
import { isWithheld } from '../../../cluster/metadata/sections/freezes.ts';
import { isolate } from '../../../platform/isolation.ts';
import type { Slabs } from '../../../platform/slabs.ts';
import { sleep } from '../../../platform/time/retry.ts';
import { ZERO_UUID } from '../../../protocol/bytes/uuid.ts';
import { COMPRESSION } from '../../../protocol/codecs/compression.ts';
import { ERROR_CODE, KafkaError } from '../../../protocol/errors/errors.ts';
import { Fetch, type FetchRequest, type FetchResponse } from '../../../protocol/messages/fetch.ts';
import { compressionOf } from '../../../protocol/records/record-batch.ts';
import type { Complete } from '../../../protocol/schema.ts';
import { principalText } from '../../../security/principal.ts';
import { fetchRejection } from '../../../storage/replication/rejections.ts';
import { denialOf, guarded } from '../auth/access-control.ts';
import { type BrokerContext, currentLeaderOf, leaderEndpoints } from '../context.ts';
import { forKafkaConsumer, pastRemovedTail } from '../kafka-batches.ts';
import { hasPartition } from '../metadata-catch-up.ts';
import { type Handler, isApplication, isAtLeast, type RequestContext } from '../request-context.ts';
import { serves } from '../serves.ts';
import { fetchWithVirtualTopics } from '../virtual-topics.ts';

type TopicResponse = FetchResponse['responses'][number];
type FetchedPartition = TopicResponse['partitions'][number];

/** The first version of Fetch whose consumers can read zstd (KIP-110). */
const ZSTD_SINCE = 10;
/** The first version of Fetch with KAFKA_STORAGE_ERROR. Older consumers treat it as an unknown, fatal error. */
const STORAGE_ERROR_SINCE = 6;
/** The first WebSocket version of Fetch whose consumers follow `preferredReadReplica` (KIP-392). */
const READ_REPLICA_SINCE = 1;
/** The first version of Fetch that identifies topics by id (KIP-516). */
const TOPIC_IDS_SINCE = 13;
const WITHHELD_WAIT_MS_MAX = 500;

/** Serves fetches from consumers and followers, for the partitions in the request or in its fetch session. */
export const fetch = serves(
  Fetch,
  async (context, request, from) => {
    // Followers replicate over WebSockets, so a replica id on a Kafka listener cannot be legitimate.
    if (from.caller.encoding === 'kafka' && request.replicaState.replicaId >= 0) {
      throw new KafkaError('CLUSTER_AUTHORIZATION_FAILED', 'replicas do not fetch from this listener');
    }
    // Followers have their own fetch sessions, which the replication layer manages.
    if (request.replicaState.replicaId >= 0) return readPermitted(context, request, from);
    const usesTopicIds = isAtLeast(from, TOPIC_IDS_SINCE);
    const { fetchSessions, clock } = context;
    const isolation = { ports: context, state: 'fetch_sessions', discard: fetchSessions.clear } as const;
    const plan = isolate(isolation, () =>
      fetchSessions.begin(request, usesTopicIds, clock.monotonicMs(), principalText(from.caller.principal)),
    );
    if (typeof plan === 'string') return { throttleTimeMs: 0, errorCode: ERROR_CODE[plan], responses: [] };
    const { topics, toResponse } = plan;
    // A fetch without partitions, such as one that closes its session, returns immediately.
    const maxWaitMs = topics.length > 0 ? request.maxWaitMs : 0;
    // Older Odradek clients send their rack but ignore `preferredReadReplica`, so they must not be
    // redirected.
    const rackId = isAtLeast(from, 0, READ_REPLICA_SINCE) ? request.rackId : '';
    const fetched = await readPermitted(context, { ...request, topics, maxWaitMs, rackId }, from);
    return fetched && isolate(isolation, () => toResponse(fetched));
  },
  { authorizesItself: true },
);

/**
 * Wraps `read` with authorization. Permissions are checked for all partitions of a fetch session, not only
 * for those that the request names.
 */
const readPermitted: Handler<BrokerContext, Complete<FetchRequest>, FetchResponse> = guarded(Fetch, read);

/**
 * Reads the requested partitions. The replica manager enforces the size limits and waits for `minBytes`. This
 * function adds information from the cluster metadata, such as topic names and current leaders.
 */
async function read(
  context: BrokerContext,
  request: Complete<FetchRequest>,
  from: RequestContext,
): Promise<FetchResponse | undefined> {
  const { access } = context;
  const stamp = access.stampOf(from);
  const admitted = context.image();
  const isKnown = (image: MetadataImage): boolean =>
    request.topics.every(({ topicId, topic, partitions }) =>
      partitions.every(({ partition }) => hasPartition(image, topicId, topic, partition)),
    );
  if (request.replicaState.replicaId < 0 && !isKnown(admitted))
    await context.catchUp.confirm({ until: isKnown }).catch(() => {});
  const { requested, names, unknown } = byId(context, request);
  const { replicas, virtualTopics } = context;
  const reserve = (bytesMax: number) => from.reserveResponse(bytesMax);
  const hasVirtual = requested.topics.some(({ topicId }) => virtualTopics.has(topicId));
  const first = await (hasVirtual
    ? fetchWithVirtualTopics(context, requested, reserve)
    : replicas.fetch(requested, reserve));
  const skipping =
    from.caller.encoding === 'kafka' &&
    !hasVirtual &&
    pastRemovedTail(first, requested, from.apiVersion, (next) => {
      release(context.slabs, first);
      return replicas.fetch(next, reserve);
    });
  const fetched = skipping ? await skipping : first;
  // A promotion ends the access of a mirror to its copy without changing an ACL.
  const mayBeRevoked =
    access.isOutdated(from, stamp) || (admitted !== context.image() && admitted.rules.hasCopies(admitted));
  if (mayBeRevoked && denialOf(Fetch, context, request, from, access.authorizerIn(Fetch, request, from))) {
    release(context.slabs, fetched);
    return readPermitted(context, { ...request, maxWaitMs: 0 }, from);
  }
  from.afterSent?.(() => release(context.slabs, fetched));
  const arriving = from.caller.encoding === 'kafka' ? context.arrivals.topicIds() : undefined;
  const mayWithhold = (context.image().freezes.size > 0 || Boolean(arriving?.size)) && isApplication(from);
  const delivered = mayWithhold ? withoutWithheld(context, fetched.responses, arriving) : fetched.responses;
  const shown =
    from.caller.encoding === 'kafka' ? forKafkaConsumer(delivered, requested, from.apiVersion) : delivered;
  // The consumer would fetch the same records again at once.
  if (shown !== fetched.responses && fetched.responses.some(hasRecords) && !shown.some(hasRecords))
    await sleep(context.timers, Math.min(request.maxWaitMs, WITHHELD_WAIT_MS_MAX));
  const found = isAtLeast(from, ZSTD_SINCE) ? shown : shown.map(upToZstd);
  const leaders = new Set<number>();
  const explained = found.map((topic): TopicResponse => {
    const name = names?.get(topic.topicId);
    if (name === undefined && topic.partitions.every(isFetched)) return topic;
    const partitions = topic.partitions.map((partition) => {
      if (isFetched(partition)) return partition;
      const rejected = explain(context, from, topic.topicId, partition, name);
      leaders.add(rejected.currentLeader.leaderId);
      return rejected;
    });
    return { topic: name ?? '', topicId: topic.topicId, partitions };
  });
  const responses = unknown.length > 0 ? [...explained, ...unknown] : explained;
  const { throttleTimeMs, errorCode, sessionId = 0 } = fetched;
  const nodeEndpoints = leaderEndpoints(context, leaders, from);
  return { throttleTimeMs, errorCode, sessionId, responses, nodeEndpoints };
}

const hasRecords = ({ partitions }: TopicResponse): boolean =>
  partitions.some(({ records }) => records.length > 0);

/** Removes the records that a planned switch withholds. */
function withoutWithheld(
  { image }: BrokerContext,
  responses: TopicResponse[],
  arriving: ReadonlySet<string> | undefined,
): TopicResponse[] {
  return responses.map((topic) =>
    isWithheld(image(), topic.topicId) || arriving?.has(topic.topicId)
      ? { ...topic, partitions: topic.partitions.map((partition) => ({ ...partition, records: [] })) }
      : topic,
  );
}

/** Releases the slabs of a fetch's batches, whether they were read from the disk or the tail cache. */
function release(slabs: Slabs, { responses }: FetchResponse): void {
  for (const { partitions } of responses) for (const { records } of partitions) slabs.releaseAll(records);
}

interface Resolved {
  readonly requested: FetchRequest;
  /** The names of the topics that were requested by name, keyed by topic id. */
  readonly names: ReadonlyMap<string, string> | undefined;
  /** Error responses for unknown topic names, which are not passed to the replica manager. */
  readonly unknown: readonly TopicResponse[];
}

function byId(context: BrokerContext, request: Complete<FetchRequest>): Resolved {
  if (!request.topics.some(({ topicId }) => topicId === ZERO_UUID))
    return { requested: request, names: undefined, unknown: [] };
  const names = new Map<string, string>();
  const unknown: TopicResponse[] = [];
  const topics = request.topics.flatMap((requested) => {
    const topicId = resolveTopic(context.image(), requested.topicId, requested.topic)?.id;
    if (topicId === undefined && requested.topicId === ZERO_UUID) {
      const partitions = requested.partitions.map((entry) =>
        fetchRejection(undefined, entry, 'UNKNOWN_TOPIC_OR_PARTITION'),
      );
      unknown.push({ topic: requested.topic, topicId: ZERO_UUID, partitions });
      return [];
    }
    if (requested.topicId !== ZERO_UUID || topicId === undefined) return [requested];
    names.set(topicId, requested.topic);
    return [{ ...requested, topicId }];
  });
  // If a topic is unknown, the fetch returns the error immediately instead of waiting for records.
  const maxWaitMs = unknown.length > 0 ? 0 : request.maxWaitMs;
  return { requested: { ...request, topics, maxWaitMs }, names, unknown };
}

/**
 * Truncates each partition's records before the first zstd batch. If no batch remains, the partition gets an
 * error.
 */
function upToZstd(topic: TopicResponse): TopicResponse {
  const partitions = topic.partitions.map((partition) => {
    // Each item of `records` is one batch.
    const at = partition.records.findIndex((batch) => compressionOf(batch) === COMPRESSION.zstd);
    if (at < 0) return partition;
    const errorCode = at > 0 ? partition.errorCode : ERROR_CODE.UNSUPPORTED_COMPRESSION_TYPE;
    return { ...partition, errorCode, records: partition.records.slice(0, at) };
  });
  return { ...topic, partitions };
}

const isFetched = ({ errorCode }: FetchedPartition) => errorCode === ERROR_CODE.NONE;

/**
 * Corrects the error code of a partition that this broker does not lead, and adds the current leader
 * (KIP-951).
 */
function explain(
  context: BrokerContext,
  from: RequestContext,
  topicId: string,
  fetched: FetchedPartition,
  name: string | undefined,
): FetchedPartition {
  const { errorCode, partitionIndex } = fetched;
  const isElsewhere =
    errorCode === ERROR_CODE.NOT_LEADER_OR_FOLLOWER ||
    errorCode === ERROR_CODE.UNKNOWN_TOPIC_OR_PARTITION ||
    (errorCode === ERROR_CODE.KAFKA_STORAGE_ERROR && !isAtLeast(from, STORAGE_ERROR_SINCE));
  if (!isElsewhere) return fetched;
  const topic = resolveTopic(context.image(), topicId, '');
  if (!topic)
    return { ...fetched, errorCode: ERROR_CODE[unknownTopic(name === undefined ? topicId : ZERO_UUID)] };
  if (partitionIndex < 0 || partitionIndex >= topic.partitions.length)
    return { ...fetched, errorCode: ERROR_CODE.UNKNOWN_TOPIC_OR_PARTITION };
  return {
    ...fetched,
    errorCode: ERROR_CODE.NOT_LEADER_OR_FOLLOWER,
    currentLeader: currentLeaderOf(context, topicId, partitionIndex),
  };
}
