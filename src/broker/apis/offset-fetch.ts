import { ERROR_CODE } from '../../protocol/errors.ts';
import {
  OffsetFetch,
  type OffsetFetchRequest,
  type OffsetFetchResponse,
} from '../../protocol/messages/offset-fetch.ts';
import { ZERO_UUID } from '../../protocol/uuid.ts';
import type { BrokerContext } from '../context.ts';
import { askController } from '../forward.ts';
import type { RequestContext } from '../request-context.ts';
import { serves } from '../serves.ts';

/** The forwarding timeout. It is below the session timeout, because heartbeats queue on the same connection. */
const PASSED_ON_MS_MAX = 3_000;

/** Fetches committed offsets. Older versions query a single group and return its offsets in top-level fields. */
export const offsetFetch = serves(OffsetFetch, async (context, request, from) => {
  const { groupId, topics, requireStable } = request;
  if (groupId === '') return await fetchOffsets(context, request, from);
  const group = { groupId, memberId: null, memberEpoch: -1, topics: topics?.map(byName) ?? null };
  const answer = await fetchOffsets(context, { groups: [group], requireStable }, from);
  const [found] = answer.groups;
  const named = found?.topics.map(({ name = '', partitions }) => ({ name, partitions })) ?? [];
  return { ...answer, topics: named, errorCode: found?.errorCode ?? ERROR_CODE.NONE };
});

/**
 * Fetches offsets, and forwards a Kafka client's request if the coordinator has moved. After a
 * NOT_COORDINATOR response, librdkafka would never start consuming the requested partitions.
 */
async function fetchOffsets(
  context: BrokerContext,
  request: OffsetFetchRequest,
  { caller }: RequestContext,
): Promise<OffsetFetchResponse> {
  const answer = await context.coordinator.fetchOffsets(request);
  if (caller.encoding !== 'kafka' || !isElsewhere(answer)) return answer;
  const options = { isRepeatable: true, isMoved: isElsewhere };
  return await askController(context, OffsetFetch, request, PASSED_ON_MS_MAX, options).catch(() => answer);
}

const isElsewhere = ({ groups }: OffsetFetchResponse): boolean =>
  groups.some(({ errorCode }) => errorCode === ERROR_CODE.NOT_COORDINATOR);

const byName = <Topic extends object>(topic: Topic) => ({ ...topic, topicId: ZERO_UUID });
