import { topicAsked } from '../../metadata/topic-asked.ts';
import { ERROR_CODE, type ErrorName } from '../../protocol/errors.ts';
import { DeleteRecords, type DeleteRecordsRequest } from '../../protocol/messages/delete-records.ts';
import { ZERO_UUID } from '../../protocol/uuid.ts';
import type { DeletedRecords } from '../../replication/partition-leader.ts';
import type { BrokerContext } from '../context.ts';
import { serves } from '../serves.ts';

type Asked = DeleteRecordsRequest['topics'][number]['partitions'][number];

/** Deletes the oldest records of partitions that this broker leads. */
export const deleteRecords = serves(DeleteRecords, async (context, { topics, timeoutMs }) => ({
  throttleTimeMs: 0,
  topics: await Promise.all(
    topics.map(async ({ name, partitions }) => ({
      name,
      partitions: await Promise.all(partitions.map((asked) => deleteFrom(context, name, asked, timeoutMs))),
    })),
  ),
}));

async function deleteFrom(
  context: BrokerContext,
  name: string,
  { partitionIndex, offset }: Asked,
  timeoutMs: number,
): Promise<DeletedRecords> {
  const refused = (code: ErrorName) => ({ partitionIndex, lowWatermark: -1, errorCode: ERROR_CODE[code] });
  const topic = topicAsked(context.image(), ZERO_UUID, name);
  if (!topic || partitionIndex < 0 || partitionIndex >= topic.partitions.length)
    return refused('UNKNOWN_TOPIC_OR_PARTITION');
  if (context.virtualTopics.has(topic.id)) return refused('INVALID_TOPIC_EXCEPTION');
  if (topic.configs.get('cleanup.policy') === 'compact') return refused('POLICY_VIOLATION');
  return await context.replicas.deleteRecords(topic.id, partitionIndex, offset, timeoutMs);
}
