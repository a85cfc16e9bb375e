import { KafkaError } from '../../../protocol/errors.ts';
import { ListDelayedRecords } from '../../../protocol/messages/list-delayed-records.ts';
import { serves } from '../serves.ts';

export const listDelayedRecords = serves(ListDelayedRecords, async ({ image, scheduler }, request) => {
  const topic = image().topicByName(request.topic);
  if (!topic) throw new KafkaError('UNKNOWN_TOPIC_OR_PARTITION');
  if (!topic.config.delay)
    throw new KafkaError(
      'INVALID_TOPIC_EXCEPTION',
      `${topic.name} is not a delay topic: it has no delay.targets`,
    );
  const after = { dueMs: request.afterDueMs, offset: request.afterOffset };
  const { records, next } = await scheduler.list(topic.id, request.schedules ? 'schedule' : 'job', after);
  return {
    entries: records.map(({ key, value, headers, dueMs }) => ({ key, value, headers, dueMs })),
    afterDueMs: next?.dueMs ?? -1,
    afterOffset: next?.offset ?? -1,
  };
});
