/**
 * Plans the dead letters of queues at a point in time. Pure: no I/O.
 *
 * A redrive or a purge deletes dead letters at once, so no backup has those that came and went between two backups.
 * It also deletes the earlier states in the topic `dlq.<queue>.removed`, whose last record lists the removed offsets.
 */

import type { MetadataImage } from '../../../core/cluster/metadata/image.ts';
import { queueOf } from '../../../queues/metadata/queue-topics.ts';
import type { Horizon } from './group-plan.ts';
import { emptyPartition, type PartitionPlan } from './survey.ts';
import type { TopicPlan } from './topic-plan.ts';

/** Returns the plan of a topic, corrected for the effects of redrives and purges. */
export function allowForRemovals(
  topic: TopicPlan,
  planned: ReadonlyMap<string, TopicPlan>,
  image: MetadataImage,
  horizon: Horizon,
): TopicPlan {
  const { name, queue, partitions } = topic;
  if (queue === undefined || !partitions.some(({ missing }) => missing)) return topic;
  if (name === `dlq.${queue}.removed`) return { ...topic, partitions: partitions.map(withEarlierState) };
  if (name !== `dlq.${queue}`) return topic;
  const wereRemoved = wereRemovedBefore(topic, planned.get(`${name}.removed`));
  const runAgain = horizon.rewinds && runsJobsAgain(queue, planned, image);
  return {
    ...topic,
    partitions: partitions.map((plan) => {
      const { missing, selection, endsInMissing } = plan;
      if (!missing) return plan;
      return {
        ...plan,
        // A new dead letter must not get an offset that counts as removed.
        selection: { ...selection, endOffset: Math.max(selection.endOffset, missing.endOffset) },
        endsInMissing: endsInMissing && !wereRemoved && !(runAgain && beganAfterEarlierBackup(plan)),
      };
    }),
  };
}

/** An earlier state only lists removed dead letters again. Without any state, the log must start at 0 to be readable. */
const withEarlierState = (plan: PartitionPlan): PartitionPlan =>
  plan.records === 0 ? emptyPartition(plan.partition) : { ...plan, endsInMissing: false };

/** True if the last redrive or purge happened between the earlier backup and the point in time. */
function wereRemovedBefore({ source: { config } }: TopicPlan, removals: TopicPlan | undefined): boolean {
  const [plan] = removals?.partitions ?? [];
  if (!plan || config.retentionMs >= 0 || config.retentionBytes >= 0) return false;
  const [first, second] = plan.ranges;
  const earlierEndOffset = first && second ? first.endOffset : 0;
  return plan.earliestOmittedMs === Number.POSITIVE_INFINITY && plan.selection.endOffset > earlierEndOffset;
}

/**
 * True if a rewound queue delivers every job again that failed after the earlier backup. A tracked job may not be
 * delivered: the parent in a flow can fail without ever entering its queue, and a reused id hides the earlier job.
 */
function runsJobsAgain(
  queue: string,
  planned: ReadonlyMap<string, TopicPlan>,
  image: MetadataImage,
): boolean {
  if (planned.get(queue)?.source.config.queueGroup !== queue) return false;
  return [...image.topics.values()].every(
    (topic) =>
      !topic.config.jobs?.targets.includes(`dlq.${queue}`) &&
      (queueOf(image, topic) !== queue || planned.has(topic.name)),
  );
}

/** A job whose move was under way during the earlier backup may be finished in that backup's state. */
function beganAfterEarlierBackup({ ranges: [first, second] }: PartitionPlan): boolean {
  return !first || !second || first.backup.stableOffset === first.backup.endOffset;
}
