import { inOrder } from '../../../cluster/metadata/in-order.ts';
import {
  AlterMissedDeletions,
  DescribeMissedDeletions,
} from '../../../protocol/messages/missed-deletions.ts';
import { deferredPermission } from '../auth/access-control.ts';
import { forwardedToController } from '../forward.ts';
import { serves } from '../serves.ts';

export const alterMissedDeletions = forwardedToController(AlterMissedDeletions);

export const describeMissedDeletions = serves(DescribeMissedDeletions, (context, { groupId }, from) => {
  const { missedDeletions, topics } = context.image();
  const entries = missedDeletions.get(groupId);
  if (!entries) return { partitions: [] };
  const mayDescribe = deferredPermission(DescribeMissedDeletions, 'describe', context, from);
  const partitions = inOrder(entries).flatMap(([, { topicId, partition, offset, timeMs }]) => {
    const topic = topics.get(topicId)?.name;
    return topic === undefined || mayDescribe?.(topic) === false
      ? []
      : [{ topic, partition, offset, timeMs }];
  });
  return { partitions };
});
