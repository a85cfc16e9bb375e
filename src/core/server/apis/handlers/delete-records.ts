import { isHeld } from '../../../cluster/metadata/frozen-changes.ts';
import { resolveTopic } from '../../../cluster/metadata/resolve-topic.ts';
import { ZERO_UUID } from '../../../protocol/bytes/uuid.ts';
import { ERROR_CODE, type ErrorName } from '../../../protocol/errors/errors.ts';
import { DeleteRecords, type DeleteRecordsRequest } from '../../../protocol/messages/delete-records.ts';
import type { DeletedRecords } from '../../../storage/replication/partition-leader.ts';
import type { BrokerContext } from '../context.ts';
import { serves } from '../serves.ts';

type Requested = DeleteRecordsRequest['topics'][number]['partitions'][number];

/** Deletes the oldest records of partitions that this broker leads. */
export const deleteRecords = serves(DeleteRecords, async (context, { topics, timeoutMs }) => ({
  throttleTimeMs: 0,
  topics: await Promise.all(
    topics.map(async ({ name, partitions }) => ({
      name,
      partitions: await Promise.all(
        partitions.map((requested) => deleteFrom(context, name, requested, timeoutMs)),
      ),
    })),
  ),
}));

async function deleteFrom(
  context: BrokerContext,
  name: string,
  { partitionIndex, offset }: Requested,
  timeoutMs: number,
): Promise<DeletedRecords> {
  const rejected = (code: ErrorName) => ({ partitionIndex, lowWatermark: -1, errorCode: ERROR_CODE[code] });
  const topic = resolveTopic(context.image(), ZERO_UUID, name);
  if (!topic || partitionIndex < 0 || partitionIndex >= topic.partitions.length)
    return rejected('UNKNOWN_TOPIC_OR_PARTITION');
  if (context.virtualTopics.has(topic.id)) return rejected('INVALID_TOPIC_EXCEPTION');
  if (topic.isMirrored || topic.config.isOnlyCompacted) return rejected('POLICY_VIOLATION');
  // Clients retry this error. A disk that is almost full takes precedence over the backup.
  if (
    isHeld(context.image(), topic.id) &&
    !context.replicas.partition(topic.id, partitionIndex)?.log?.overridesHolds
  )
    return rejected('THROTTLING_QUOTA_EXCEEDED');
  return await context.replicas.deleteRecords(topic.id, partitionIndex, offset, timeoutMs);
}
