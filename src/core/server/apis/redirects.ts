/**
 * Sends clients to the cluster that has taken over in a planned switch. Metadata and FindCoordinator name its nodes,
 * and any other request closes the connection, upon which a client asks for metadata. librdkafka does that only if it
 * has a second connection, so Kafka's clients first get NOT_LEADER_OR_FOLLOWER where the request allows it.
 */

import { type FreezeImage, movedReason, redirectOf } from '../../cluster/metadata/sections/freezes.ts';
import { ZERO_UUID } from '../../protocol/bytes/uuid.ts';
import { ERROR_CODE, KafkaError } from '../../protocol/errors/errors.ts';
import { ApiVersions } from '../../protocol/messages/api-versions.ts';
import { DeleteGroups } from '../../protocol/messages/delete-groups.ts';
import { DeleteRecords } from '../../protocol/messages/delete-records.ts';
import { EndTxn } from '../../protocol/messages/end-txn.ts';
import { Fetch, type FetchRequest } from '../../protocol/messages/fetch.ts';
import { FindCoordinator, type FindCoordinatorResponse } from '../../protocol/messages/find-coordinator.ts';
import { ListOffsets } from '../../protocol/messages/list-offsets.ts';
import { Metadata, type MetadataRequest, type MetadataResponse } from '../../protocol/messages/metadata.ts';
import { OffsetCommit } from '../../protocol/messages/offset-commit.ts';
import { OffsetDelete } from '../../protocol/messages/offset-delete.ts';
import { OffsetForLeaderEpoch } from '../../protocol/messages/offset-for-leader-epoch.ts';
import { Produce, type ProduceResponse } from '../../protocol/messages/produce.ts';
import { ProxyConnection } from '../../protocol/messages/proxy-connection.ts';
import { SaslAuthenticate } from '../../protocol/messages/sasl-authenticate.ts';
import { SaslHandshake } from '../../protocol/messages/sasl-handshake.ts';
import { isKafkajsMetadata } from './cluster-view.ts';
import type { BrokerContext } from './context.ts';
import { isApplication, isPeer, type RequestContext } from './request-context.ts';
import type { ServedApi } from './serves.ts';

const HANDSHAKES: ReadonlySet<number> = new Set(
  [ApiVersions, SaslHandshake, SaslAuthenticate, ProxyConnection].map(({ key }) => key),
);

/** These would succeed without effect on the other cluster, or be retried in vain. The controller rejects the rest. */
const PROGRESS_CHANGES: ReadonlySet<number> = new Set(
  [OffsetCommit, OffsetDelete, DeleteGroups, DeleteRecords].map(({ key }) => key),
);

const LEADER_READS: ReadonlySet<number> = new Set(
  [Fetch, ListOffsets, OffsetForLeaderEpoch].map(({ key }) => key),
);

/** Leaves time for the retries and the Metadata request that follow a rejection. */
const CLOSE_DELAY_MS = 300;
/** librdkafka asks for metadata 250 ms after NOT_LEADER_OR_FOLLOWER, and only on a connection that is open then. */
const KAFKA_CLOSE_DELAY_MS = 2_000;

const UNSURE = 'this node cannot confirm that its cluster is still redirected; use another node';

/**
 * Returns the cluster that a client's handshake announces as the successor. The client then confirms it with a Metadata
 * request. A fenced node is starting or cut off, so it closes the connection instead of delaying that request.
 */
export function successorIdFor({ image, isFenced }: BrokerContext, from: RequestContext): string | undefined {
  const freeze = redirectOf(image());
  if (!freeze || !isApplication(from)) return undefined;
  if (isFenced()) from.caller.close(UNSURE);
  return freeze.clusterId;
}

/** Wraps the handler of an API, including its authorization. */
export function redirected(served: ServedApi, handler: ServedApi['handler']): ServedApi['handler'] {
  const { api, changesProgress = PROGRESS_CHANGES.has(api.key) } = served;
  if (HANDSHAKES.has(api.key)) return handler;
  const isLookup = api.key === Metadata.key || api.key === FindCoordinator.key;
  const redirect = async (freeze: FreezeImage, ...[context, request, from]: Parameters<typeof handler>) => {
    const close = () => from.caller.close(movedReason(freeze));
    const isKafka = from.caller.encoding === 'kafka';
    const closeLater = () => context.timers.set(isKafka ? KAFKA_CLOSE_DELAY_MS : CLOSE_DELAY_MS, close);
    // Java's consumer, which uses fetch sessions, would repeat a rejected fetch at once, and needs only the close.
    const hasSession = api.key === Fetch.key && ((request as FetchRequest).sessionEpoch ?? -1) >= 0;
    if (isKafka && LEADER_READS.has(api.key) && !hasSession) {
      closeLater();
      throw new KafkaError('NOT_LEADER_OR_FOLLOWER', movedReason(freeze));
    }
    // A retry learns here whether its first attempt succeeded, which the other cluster cannot know.
    const isRetry = api.key === Produce.key || api.key === EndTxn.key;
    const response = isRetry || isLookup ? await handler(context, request, from) : undefined;
    if (response === undefined) {
      context.rejections.thrown(
        api.name,
        request,
        new KafkaError('BROKER_NOT_AVAILABLE', movedReason(freeze)),
        from,
      );
      return close();
    }
    // Kafka's clients keep using a connection for its node id, even if that node has a new address.
    if (isLookup && isKafka) from.afterSent?.(close);
    if (isRetry) closeLater();
    if (isKafka && api.key === Produce.key) return withoutLeaders(response as ProduceResponse);
    if (api.key === Metadata.key) {
      const moved = movedMetadata(freeze, response as MetadataResponse, from);
      return isKafkajsMetadata(from)
        ? withoutErrors(moved, request as MetadataRequest, response as MetadataResponse)
        : moved;
    }
    return isLookup ? movedCoordinators(freeze, response as FindCoordinatorResponse, from) : response;
  };
  // This node may have missed a failback. After a forced one, a client that it sent to the standby would stay there.
  const redirectIfConfirmed = async (...[context, request, from]: Parameters<typeof handler>) => {
    try {
      await context.catchUp.confirm();
    } catch (error) {
      if (!(error instanceof KafkaError)) throw error;
      context.rejections.thrown(api.name, request, new KafkaError('BROKER_NOT_AVAILABLE', UNSURE), from);
      return from.caller.close(UNSURE);
    }
    const freeze = redirectOf(context.image());
    return await (freeze ? redirect(freeze, context, request, from) : handler(context, request, from));
  };
  const lookUp = async (...[context, request, from]: Parameters<typeof handler>) => {
    const response = (await handler(context, request, from)) as FindCoordinatorResponse | undefined;
    return response && context.arrivals.isFirstLookup(from.caller) ? withoutCoordinators(response) : response;
  };
  return (context, request, from) => {
    const freeze = redirectOf(context.image());
    if (freeze && isApplication(from))
      return isLookup
        ? redirectIfConfirmed(context, request, from)
        : redirect(freeze, context, request, from);
    // A reversal takes the topics out of the freeze, and the groups are then those of a standby.
    if (freeze && freeze.topics.size > 0 && changesProgress && !isPeer(from))
      throw new KafkaError('POLICY_VIOLATION', `${movedReason(freeze)}; make the change there`);
    const isKafkaLookup = api.key === FindCoordinator.key && from.caller.encoding === 'kafka';
    return (isKafkaLookup ? lookUp : handler)(context, request, from);
  };
}

/** Replaces the error of a frozen partition, which Kafka's clients retry without refreshing their metadata. */
function withoutLeaders(own: ProduceResponse): ProduceResponse {
  const responses = own.responses.map((topic) => ({
    ...topic,
    partitionResponses: topic.partitionResponses.map((each) =>
      each.errorCode === ERROR_CODE.NOT_ENOUGH_REPLICAS
        ? { ...each, errorCode: ERROR_CODE.NOT_LEADER_OR_FOLLOWER }
        : each,
    ),
  }));
  return { ...own, responses };
}

function withoutCoordinators(own: FindCoordinatorResponse): FindCoordinatorResponse {
  const failed = <Found extends { readonly errorCode?: number }>(found: Found): Found =>
    found.errorCode === ERROR_CODE.NONE
      ? { ...found, errorCode: ERROR_CODE.COORDINATOR_NOT_AVAILABLE, nodeId: -1, host: '', port: -1 }
      : found;
  return { ...failed(own), coordinators: own.coordinators.map(failed) };
}

/** Returns the other cluster's nodes, at the listener with the name of the caller's. */
const brokersOf = ({ endpoints }: FreezeImage, { caller }: RequestContext) =>
  endpoints.flatMap(({ listener, ...broker }) => (listener === caller.listener ? [broker] : []));

/** The offset and the controller id make Odradek's client prefer any response of the other cluster. */
function movedMetadata(freeze: FreezeImage, own: MetadataResponse, from: RequestContext): MetadataResponse {
  const topics = own.topics.map(({ name, topicId }) => ({
    errorCode: ERROR_CODE.LEADER_NOT_AVAILABLE,
    name,
    topicId: name === null ? topicId : ZERO_UUID,
    isInternal: false,
    partitions: [],
  }));
  return {
    throttleTimeMs: 0,
    errorCode: ERROR_CODE.NONE,
    brokers: brokersOf(freeze, from),
    clusterId: freeze.clusterId,
    controllerId: -1,
    metadataOffset: 0,
    registrations: [],
    topics,
  };
}

/**
 * kafkajs discards a response with any error, including its brokers. It asks again for a topic that is merely omitted,
 * and then at a new node. librdkafka would take that topic for deleted. A listing of all topics is not requested again,
 * so it keeps this cluster's topics.
 */
function withoutErrors(
  moved: MetadataResponse,
  request: MetadataRequest,
  own: MetadataResponse,
): MetadataResponse {
  const topics = (request.topics === null ? own.topics : []).map((topic) => ({
    ...topic,
    partitions: topic.partitions.map((partition) => ({
      ...partition,
      errorCode: ERROR_CODE.NONE,
      leaderId: -1,
    })),
  }));
  // Every node forwards requests to the controller.
  return { ...moved, controllerId: moved.brokers[0]?.nodeId ?? -1, topics };
}

/** Names any node of the other cluster. Unless it is the coordinator, the client asks again. */
function movedCoordinators(
  freeze: FreezeImage,
  own: FindCoordinatorResponse,
  from: RequestContext,
): FindCoordinatorResponse {
  const [broker] = brokersOf(freeze, from);
  if (!broker) return own;
  const { nodeId, host, port } = broker;
  const moved = <Found extends { readonly errorCode?: number }>(found: Found): Found =>
    found.errorCode === ERROR_CODE.NONE ? { ...found, nodeId, host, port } : found;
  return { ...moved(own), coordinators: own.coordinators.map(moved) };
}
