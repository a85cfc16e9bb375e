/** ShareFetch and ShareAcknowledge (KIP-932), which use the same share session. */

import type { MetadataImage } from '../../core/cluster/metadata/image.ts';
import { sleep } from '../../core/platform/time/retry.ts';
import { ERROR_CODE, KafkaError } from '../../core/protocol/errors/errors.ts';
import { FEATURE_LEVEL, requireLevel } from '../../core/protocol/feature-levels.ts';
import type { Complete } from '../../core/protocol/schema.ts';
import { principalText } from '../../core/security/principal.ts';
import { guarded, type Revocation, revocationOf } from '../../core/server/apis/auth/access-control.ts';
import { transactionHolderError } from '../../core/server/apis/auth/producer-access.ts';
import { type BrokerContext, currentLeaderOf, leaderEndpoints } from '../../core/server/apis/context.ts';
import { withoutErasedAttribute } from '../../core/server/apis/kafka-batches.ts';
import { closeCallbacks, type RequestContext } from '../../core/server/apis/request-context.ts';
import { serves } from '../../core/server/apis/serves.ts';
import { sharePartitionOf } from '../metadata/sections/share-state.ts';
import { ShareAcknowledge, type ShareAcknowledgeResponse } from '../protocol/messages/share-acknowledge.ts';
import {
  SHARE_ACQUIRE_MODE,
  ShareFetch,
  type ShareFetchRequest,
  type ShareFetchResponse,
} from '../protocol/messages/share-fetch.ts';
import type { ShareCaller, ShareSession } from '../share/sessions.ts';

type Request = Complete<ShareFetchRequest>;

/** Kafka clients retry a rejected session at once, so the rejection is delayed by up to this long. */
const SESSION_LIMIT_DELAY_MS_MAX = 500;

/** The group is authorized before the session changes, and the topics afterwards, for the whole session. */
const groupOnly: typeof ShareFetch = {
  ...ShareFetch,
  access: [{ operation: 'read', on: 'group', named: 'groupId' }],
};

/** Acquires records for a member of a share group. */
export const shareFetch = serves(ShareFetch, guarded(groupOnly, fetchInSession), { authorizesItself: true });

/** Applies a member's acknowledgements, and responds once they are durable. */
export const shareAcknowledge = serves(ShareAcknowledge, async (context, request, from) => {
  const { shares, clock } = context;
  const level = request.isReport ? FEATURE_LEVEL.jobLeases : FEATURE_LEVEL.shareGroups;
  // A node that is starting does not know the feature level yet.
  if (context.image().featureLevel < level) await context.catchUp.confirm();
  if (request.isReport) {
    requireLevel(context.image(), FEATURE_LEVEL.jobLeases, 'leases require');
    if (from.caller.closed) return undefined;
  }
  const caller = callerOf(context, from);
  const session = request.isReport
    ? shares.sessions.forReport(request, caller, clock.monotonicMs())
    : shares.sessions.continued(request, caller, clock.monotonicMs());
  const { transactionalId, producerId, producerEpoch } = request;
  const error =
    transactionalId && transactionHolderError(context, from, transactionalId, producerId, producerEpoch);
  if (error) throw error;
  return withLeaders(context, from, await shares.acknowledge(session, request));
});

async function fetchInSession(context: BrokerContext, request: Request, from: RequestContext) {
  const { shares, clock, timers } = context;
  const { arrivedAtMs = clock.monotonicMs() } = from;
  checkLimits(request);
  if (context.image().featureLevel < FEATURE_LEVEL.shareGroups) await context.catchUp.confirm();
  // A request can be delayed by a quota. Its session would never end if the connection closed meanwhile.
  if (from.caller.closed) return undefined;
  let session: ShareSession;
  try {
    session = shares.sessions.forFetch(request, callerOf(context, from), clock.monotonicMs());
  } catch (error) {
    const delayMs = Math.min(request.maxWaitMs, SESSION_LIMIT_DELAY_MS_MAX);
    if (error instanceof KafkaError && error.code === 'SHARE_SESSION_LIMIT_REACHED' && delayMs > 0)
      await sleep(timers, delayMs);
    throw error;
  }
  const { fetchNumber, groupId } = session;
  // A member can learn of its assignment before this node learns of the partition's share state.
  const isKnown = (image: MetadataImage) =>
    request.topics.every(({ topicId, partitions }) =>
      partitions.every(({ partitionIndex }) => sharePartitionOf(image, groupId, topicId, partitionIndex)),
    );
  if (!isKnown(context.image())) await context.catchUp.confirm({ until: isKnown }).catch(() => {});
  const reserve = (bytesMax: number) => from.reserveResponse(bytesMax);
  const stamp = context.access.stampOf(from);
  let revocation: Revocation | undefined;
  const fetchPermitted = guarded(ShareFetch, (_: BrokerContext, permitted) => {
    const isRevoked = () => {
      revocation = revocationOf(ShareFetch, context, permitted, from, stamp);
      return revocation !== undefined;
    };
    return shares.fetch({ session, fetchNumber, request: permitted, reserve, arrivedAtMs, isRevoked });
  });
  const response = await fetchPermitted(context, { ...request, topics: topicsOf(session, request) }, from);
  if (response && revocation) {
    context.audit.denied(ShareFetch.name, from, revocation.actions);
    addErrors(response, revocation);
  }
  if (response && from.caller.encoding === 'kafka')
    for (const { partitions } of response.responses)
      for (const partition of partitions) partition.records = partition.records.map(withoutErasedAttribute);
  return response && withLeaders(context, from, response);
}

/** The acknowledgements keep their results, because they were applied before the revocation. */
function addErrors(response: ShareFetchResponse, { rejected }: Revocation): void {
  for (const { request, error } of rejected) {
    const failure = { errorCode: error.errorCode, errorMessage: error.message };
    if (error.code === 'GROUP_AUTHORIZATION_FAILED') Object.assign(response, failure);
    const topicIds = new Set((request as Request).topics.map(({ topicId }) => topicId));
    for (const { topicId, partitions } of response.responses)
      if (topicIds.has(topicId)) for (const partition of partitions) Object.assign(partition, failure);
  }
}

function checkLimits({
  isRenewAck,
  maxBytes,
  minBytes,
  maxRecords,
  maxWaitMs,
  shareAcquireMode,
}: Request): void {
  if (isRenewAck && [maxBytes, minBytes, maxRecords, maxWaitMs].some((limit) => limit !== 0))
    throw new KafkaError(
      'INVALID_REQUEST',
      'with IsRenewAck, MaxBytes, MinBytes, MaxRecords and MaxWaitMs must be 0',
    );
  if (shareAcquireMode < 0 || shareAcquireMode > SHARE_ACQUIRE_MODE.recordLimit)
    throw new KafkaError('INVALID_REQUEST', `${shareAcquireMode} is not a share acquire mode`);
}

function callerOf(context: BrokerContext, { caller }: RequestContext): ShareCaller {
  requireLevel(context.image(), FEATURE_LEVEL.shareGroups, 'share groups require');
  return {
    principal: principalText(caller.principal),
    isKafka: caller.encoding === 'kafka',
    connectionId: caller.connectionId,
    closeCallbacks: closeCallbacks(caller),
    isTimedOut: () => caller.timedOut === true,
  };
}

/** Lists each partition of the session or the request once, in the session's order. */
function topicsOf(session: ShareSession, request: Request): Request['topics'] {
  type Requested = Request['topics'][number]['partitions'][number];
  const topics = new Map<string, Map<number, Requested>>();
  const add = (topicId: string, partition: Requested) =>
    topics.set(topicId, (topics.get(topicId) ?? new Map()).set(partition.partitionIndex, partition));
  for (const [topicId, { partitions }] of session.topics)
    for (const partitionIndex of partitions) add(topicId, { partitionIndex, acknowledgementBatches: [] });
  for (const { topicId, partitions } of request.topics)
    for (const partition of partitions) add(topicId, partition);
  return Array.from(topics, ([topicId, partitions]) => ({
    topicId,
    partitions: [...partitions.values()],
    priority: 0,
  }));
}

/** Names the current leader of each partition that this node does not lead (KIP-951). */
function withLeaders<Response extends ShareAcknowledgeResponse>(
  context: BrokerContext,
  from: RequestContext,
  response: Response,
): Response {
  const leaders = new Set<number>();
  for (const { topicId, partitions } of response.responses) {
    for (const partition of partitions) {
      if (partition.errorCode !== ERROR_CODE.NOT_LEADER_OR_FOLLOWER) continue;
      const leader = currentLeaderOf(context, topicId, partition.partitionIndex);
      if (leader.leaderId === context.nodeId) continue;
      partition.currentLeader = leader;
      leaders.add(leader.leaderId);
    }
  }
  return Object.assign(response, { nodeEndpoints: leaderEndpoints(context, leaders, from) });
}
