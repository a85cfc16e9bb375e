import { ZERO_UUID } from '../../../protocol/bytes/uuid.ts';
import { ERROR_CODE } from '../../../protocol/errors/errors.ts';
import {
  OffsetFetch,
  type OffsetFetchRequest,
  type OffsetFetchResponse,
} from '../../../protocol/messages/offset-fetch.ts';
import type { BrokerContext } from '../context.ts';
import { sendToController } from '../forward.ts';
import { isAtLeast, type RequestContext } from '../request-context.ts';
import { serves } from '../serves.ts';

/**
 * The timeout for forwarding OffsetFetch to the coordinator. The consumer's heartbeats wait behind this
 * request on the same connection, so a wait as long as its session timeout would remove it from the group.
 */
const FORWARD_TIMEOUT_MS = 3_000;

/** From this version on, a request lists its groups (KIP-709). */
const LISTS_GROUPS_SINCE = 8;

/** Fetches committed offsets. Older versions query a single group and return its offsets in top-level fields. */
export const offsetFetch = serves(OffsetFetch, async (context, request, from) => {
  const { groupId, topics, requireStable } = request;
  if (groupId === '' && isAtLeast(from, LISTS_GROUPS_SINCE))
    return await fetchOffsets(context, request, from);
  const group = { groupId, memberId: null, memberEpoch: -1, topics: topics?.map(byName) ?? null };
  const response = await fetchOffsets(context, { groups: [group], requireStable }, from);
  const [found] = response.groups;
  const named = found?.topics.map(({ name = '', partitions }) => ({ name, partitions })) ?? [];
  return { ...response, topics: named, errorCode: found?.errorCode ?? ERROR_CODE.NONE };
});

/**
 * Fetches committed offsets. If the coordinator has moved, a Kafka client's request is forwarded to it
 * instead of failing with NOT_COORDINATOR, because after that error librdkafka never starts consuming the
 * requested partitions.
 */
async function fetchOffsets(
  context: BrokerContext,
  request: OffsetFetchRequest,
  { caller }: RequestContext,
): Promise<OffsetFetchResponse> {
  const response = await context.coordinator.fetchOffsets(request);
  if (caller.encoding !== 'kafka' || !isElsewhere(response)) return response;
  const options = { isIdempotent: true, isMoved: isElsewhere };
  return await sendToController(context, OffsetFetch, request, FORWARD_TIMEOUT_MS, options).catch(
    () => response,
  );
}

const isElsewhere = ({ groups }: OffsetFetchResponse): boolean =>
  groups.some(({ errorCode }) => errorCode === ERROR_CODE.NOT_COORDINATOR);

const byName = <Topic extends object>(topic: Topic) => ({ ...topic, topicId: ZERO_UUID });
