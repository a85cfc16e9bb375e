import type { MetadataImage } from '../../../cluster/metadata/image.ts';
import { resolveTopic } from '../../../cluster/metadata/resolve-topic.ts';
import { allOf, andThen, type MaybePromise } from '../../../platform/maybe-promise.ts';
import { ZERO_UUID } from '../../../protocol/bytes/uuid.ts';
import { ERROR_CODE, type ErrorName } from '../../../protocol/errors/errors.ts';
import { ListOffsets, type ListOffsetsRequest } from '../../../protocol/messages/list-offsets.ts';
import type { ListedOffset } from '../../../storage/replication/partition-reader.ts';
import type { BrokerContext } from '../context.ts';
import { hasPartition } from '../metadata-catch-up.ts';
import { isAtLeast, type RequestContext } from '../request-context.ts';
import { serves } from '../serves.ts';

type Requested = ListOffsetsRequest['topics'][number]['partitions'][number];

/**
 * Maps each special ListOffsets timestamp, such as -1 (latest) and -2 (earliest), to the API version that
 * introduced it.
 */
const POSITION_SINCE: ReadonlyMap<number, number> = new Map([
  [-1, 0],
  [-2, 0],
  [-3, 7],
  [-4, 8],
  [-5, 9],
  [-6, 11],
]);
const OFFSET_NOT_AVAILABLE_SINCE = 5;

/** Finds offsets by timestamp in the partitions that this broker leads. */
export const listOffsets = serves(ListOffsets, (context, request, from) => {
  const until = (image: MetadataImage) =>
    request.topics.every(({ name, partitions }) =>
      partitions.every(({ partitionIndex }) => hasPartition(image, ZERO_UUID, name, partitionIndex)),
    );
  const caughtUp = until(context.image()) ? undefined : context.catchUp.confirm({ until }).catch(() => {});
  const inTopic = ({ name, partitions }: ListOffsetsRequest['topics'][number]) =>
    andThen(allOf(partitions.map((requested) => find(context, from, name, requested, request))), (found) => ({
      name,
      partitions: found.map((listed) => forVersion(from, listed)),
    }));
  return andThen(caughtUp, () =>
    andThen(allOf(request.topics.map(inTopic)), (topics) => ({ throttleTimeMs: 0, topics })),
  );
});

function find(
  context: BrokerContext,
  from: RequestContext,
  name: string,
  requested: Requested,
  { isolationLevel, timeoutMs }: ListOffsetsRequest,
): MaybePromise<ListedOffset> {
  const { partitionIndex, currentLeaderEpoch, timestamp } = requested;
  const rejected = (code: ErrorName): ListedOffset => ({
    partitionIndex,
    errorCode: ERROR_CODE[code],
    timestamp: -1,
    offset: -1,
    leaderEpoch: -1,
  });
  const topic = resolveTopic(context.image(), ZERO_UUID, name);
  if (!topic || partitionIndex < 0 || partitionIndex >= topic.partitions.length)
    return rejected('UNKNOWN_TOPIC_OR_PARTITION');
  if (timestamp < 0 && !isKnownPosition(from, timestamp)) return rejected('UNSUPPORTED_VERSION');
  const virtual = context.virtualTopics.get(topic.id);
  if (virtual) return virtual.listOffset(partitionIndex, timestamp);
  const { replicas } = context;
  return replicas.listOffset(
    topic.id,
    partitionIndex,
    timestamp,
    currentLeaderEpoch,
    isolationLevel,
    timeoutMs,
  );
}

/** True if this special (negative) timestamp is defined in the request's version. */
function isKnownPosition(from: RequestContext, timestamp: number): boolean {
  const since = POSITION_SINCE.get(timestamp);
  return since !== undefined && isAtLeast(from, since);
}

/** OFFSET_NOT_AVAILABLE came with version 5 (KIP-207). Older callers get another retriable error. */
function forVersion(from: RequestContext, listed: ListedOffset): ListedOffset {
  if (listed.errorCode !== ERROR_CODE.OFFSET_NOT_AVAILABLE || isAtLeast(from, OFFSET_NOT_AVAILABLE_SINCE))
    return listed;
  return { ...listed, errorCode: ERROR_CODE.LEADER_NOT_AVAILABLE };
}
