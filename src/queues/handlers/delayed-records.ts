import type { MetadataImage } from '../../core/cluster/metadata/image.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';
import { serves } from '../../core/server/apis/serves.ts';
import { DELAYED_PAGE_ENTRIES_MAX, ListDelayedRecords } from '../protocol/messages/list-delayed-records.ts';
import { PromoteDelayedRecords } from '../protocol/messages/promote-delayed-records.ts';

export const listDelayedRecords = serves(ListDelayedRecords, async ({ image, scheduler }, request) => {
  const { schedules, retries, ids, id, limit } = request;
  const after = { dueMs: request.afterDueMs, offset: request.afterOffset };
  const wanted = schedules ? 'schedules' : ids.length > 0 ? ids : retries ? 'retries' : 'jobs';
  const { records, next } = await scheduler.list(delayTopicId(image(), request.topic), wanted, after, {
    id: id ?? undefined,
    count: limit > 0 ? Math.min(limit, DELAYED_PAGE_ENTRIES_MAX) : undefined,
  });
  return {
    entries: records.map(({ key, value, headers, dueMs, timestamp }) => ({
      key,
      value,
      headers,
      dueMs,
      timestamp,
    })),
    afterDueMs: next?.dueMs ?? -1,
    afterOffset: next?.offset ?? -1,
  };
});

export const promoteDelayedRecords = serves(PromoteDelayedRecords, async ({ image, scheduler }, request) => ({
  promoted: await scheduler.promote(delayTopicId(image(), request.topic), request.id),
}));

function delayTopicId(image: MetadataImage, name: string): string {
  const topic = image.topicByName(name);
  if (!topic) throw new KafkaError('UNKNOWN_TOPIC_OR_PARTITION');
  if (!topic.config.delay)
    throw new KafkaError('INVALID_TOPIC_EXCEPTION', `${name} is not a delay topic: it has no delay.targets`);
  return topic.id;
}
